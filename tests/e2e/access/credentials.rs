//! The export of SCRAM keys, for backups.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn exported_credentials_restore_a_password_and_the_export_is_audited() {
    let secured = Secured::start(1, &[]);
    secured.user("ann", &[]).await;
    let admin = caudal_tests::sdk::connect(&secured).await.admin();
    let credentials = admin.export_credentials().await.unwrap();
    assert_eq!(credentials.iter().map(|it| &*it.user).collect::<Vec<_>>(), ["ann", "ann"]);
    admin.delete_user("ann").await.unwrap();
    let restored = credentials.iter().fold(admin.user("ann"), |user, credential| user.credential(credential));
    assert_eq!(restored.create().await.unwrap().mechanisms, ["SCRAM-SHA-256", "SCRAM-SHA-512"]);
    assert_eq!(secured.basic(0, "ann", PASSWORD).refusal().await, "");
    secured.wait_for_audit_event(&["exported the credentials of all users"]).await;
}
