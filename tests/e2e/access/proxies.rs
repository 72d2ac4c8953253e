//! Clients behind a proxy, which share its address and its connections.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn an_instance_with_an_old_password_throttles_no_other() {
    let secured = Secured::start(1, &[]);
    secured.user("ann", &[]).await;
    let outdated = secured.basic(0, "ann", "old password");

    for _ in 0..2 {
        for _ in 0..8 {
            assert_eq!(outdated.refusal().await, "NOT_AUTHENTICATED");
        }
        assert_eq!(secured.basic(0, "ann", PASSWORD).refusal().await, "");
    }

    // It is still checked each time.
    secured.alter("ann", password("old password", 0)).await;
    assert_eq!(outdated.refusal().await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn users_on_one_connection_stay_logged_in_while_guesses_are_throttled() {
    let secured = Secured::start(1, &[]);
    let proxy = secured.anonymous(0);
    let as_user = |name: &str, password: &str| proxy.clone().with("authorization", &basic(name, password));
    for name in ["ann", "bob"] {
        secured.user(name, &[]).await;
        assert_eq!(as_user(name, PASSWORD).refusal().await, "");
    }

    let mut guesses = 0;
    wait::until_async("guesses are throttled", async || {
        guesses += 1;
        wait::equal(as_user("ann", &format!("guess {guesses}")).refusal().await, "THROTTLED")
    })
    .await;

    // A new login of ann would be throttled too.
    for name in ["ann", "bob", "ann"] {
        assert_eq!(as_user(name, PASSWORD).refusal().await, "");
    }

    secured.alter("bob", password("another password", 0)).await;
    assert_eq!(as_user("bob", PASSWORD).refusal().await, "NOT_AUTHENTICATED");
}
