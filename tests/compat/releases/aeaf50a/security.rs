//! A tool that manages users and ACLs, and programs that log in, in every way that the SDK offers.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use caudal_client::{
    Client, ClientBuilder, Error, ErrorKind, Operation, Profile, Quota, Reason, Resource, Rule,
};
use caudal_harness::broker_bin::Broker;
use caudal_harness::cluster_key::KeyFile;

pub(crate) const PASSWORD: &str = "only for tests";

/// A broker with a new cluster key.
pub(crate) fn begin() -> (tempfile::TempDir, KeyFile, Broker) {
    let directory = tempfile::tempdir().unwrap();
    let key = KeyFile::create(directory.path()).unwrap();
    let broker = Broker::start(&directory.path().join("data"), &["shards=1", &key.setting()]).unwrap();
    (directory, key, broker)
}

/// The user that the broker takes a client for.
async fn caller(client: ClientBuilder) -> Result<String, Error> {
    Ok(client.connect().await?.admin().describe_security(None).await?.caller.unwrap())
}

#[tokio::test]
async fn users_and_acls_are_created_changed_and_deleted() -> Result<(), Error> {
    let (_directory, key, broker) = begin();
    let admin = Client::builder(broker.address()).cluster_key_file(&key.path).connect().await?.admin();
    let user = admin.user("billing").admin(false).password("the first one");
    let user =
        user.certificate_subjects(vec!["CN=billing".to_owned()]).oidc_subjects(vec!["billing".to_owned()]);
    let quotas = [Quota::ProduceBytes, Quota::FetchBytes, Quota::Requests, Quota::Connections];
    let user = quotas.into_iter().fold(user, |user, quota| user.quota(quota, 1000));
    assert_eq!(user.clone().create().await?.quotas, quotas.map(|quota| (quota, 1000)));
    assert_eq!(user.create().await.unwrap_err().reason(), Some(Reason::UserExists));
    let hour = Duration::from_secs(3600);
    let altered = admin.user("billing").password(PASSWORD).keep_old_password(hour).alter().await?;
    assert!(altered.old_password_until_ms.is_some());
    assert_eq!(admin.list_users().await?, [altered]);

    let allow = Rule::allow("billing", Operation::Create, Resource::Topic, "orders-").prefixed();
    let deny = Rule::deny("*", Operation::All, Resource::Topic, "orders-secret");
    assert_eq!(admin.alter_rules(&[], &[allow.clone(), deny.clone()]).await?.added, 2);
    assert_eq!(admin.list_rules(Some("billing")).await?.len(), 2);
    let wanted = Rule::allow("billing", Operation::Create, Resource::Topic, "orders-eu");
    let explanation = admin.explain_access(&wanted).await?;
    assert_eq!((explanation.allowed, explanation.rule), (true, Some(allow)));

    let security = admin.describe_security(Some(broker.address())).await?;
    assert!(security.required && admin.authority_certificate().is_some());
    let billing = Client::builder(broker.address()).authority(&security.authorities[0]);
    let billing = billing.password("billing", "the first one").connect().await?.admin();
    billing.new_topic("orders-eu").create().await?;
    let denied = billing.new_topic("orders-secret").create().await.unwrap_err();
    assert_eq!((denied.kind(), denied.reason()), (ErrorKind::Denied, Some(Reason::NotAllowed)));

    assert_eq!(admin.alter_rules(&[deny], &[]).await?.removed, 1);
    admin.delete_user("billing").await?;
    assert_eq!(admin.delete_user("billing").await.unwrap_err().reason(), Some(Reason::UnknownUser));
    Ok(())
}

#[tokio::test]
async fn programs_log_in() -> Result<(), Error> {
    let (directory, key, broker) = begin();
    let file = |name: &str, text: &str| {
        fs::write(directory.path().join(name), text).unwrap();
        directory.path().join(name)
    };
    let caudal = |arguments: &[&str]| {
        let output = key.caudal(broker.address(), arguments, b"").unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let builder = || Client::builder(broker.address());
    let operator = builder().cluster_key(fs::read_to_string(&key.path).unwrap());
    assert_eq!(caller(operator.clone()).await?, "(operator)");
    operator.connect().await?.admin().user("alice").admin(true).password(PASSWORD).create().await?;

    let authority = file("authority.pem", &caudal(&["security", "authority", "--pem"]));
    let trusting = || builder().authority_file(&authority);
    assert_eq!(caller(trusting().password_file("alice", file("password", PASSWORD))).await?, "alice");
    let pem = directory.path().join("alice.pem");
    caudal(&["user", "certificate", "alice", "--file", pem.to_str().unwrap()]);
    assert_eq!(caller(trusting().certificate_files(&pem, &pem)).await?, "alice");
    let unknown_token = caller(trusting().token_file(file("token", "not.a.token"))).await;
    assert_eq!(unknown_token.unwrap_err().kind(), ErrorKind::Denied);
    assert!(caller(builder().system_roots().password("alice", PASSWORD)).await.is_err());

    let login = "authority_file = 'authority.pem'\nuser = 'alice'\npassword_file = 'password'";
    let text = format!("[profile.alice]\nbrokers = '{}'\ntimeout = '30s'\n{login}\n", broker.address());
    let profile = Profile::in_file(file("config.toml", &text), "alice")?;
    assert_eq!((profile.brokers(), profile.timeout()), (Some(broker.address()), Some("30s")));
    assert_eq!((profile.authority(), profile.authority_file()), (None::<&str>, Some(authority.as_path())));
    assert_eq!((profile.cluster_key(), profile.cluster_key_file()), (None::<&str>, None::<&Path>));
    assert!(profile.has_login());
    assert_eq!(caller(Client::from_profile(profile.clone())).await?, "alice");
    assert_eq!(caller(builder().profile(profile)).await?, "alice");
    Ok(())
}

// These read the environment and the files of whoever runs the tests, so only their types are checked.
const _: fn() -> Result<PathBuf, Error> = Profile::default_file;
const _: fn(&str) -> Result<Profile, Error> = Profile::named;
const _: fn() -> Result<Profile, Error> = Profile::from_env;
