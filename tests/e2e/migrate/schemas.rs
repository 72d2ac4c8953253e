//! `--from-registry` and `--schemas`.

use caudal_harness::cluster_key::KeyFile;

use super::*;
use crate::schema_tools::{FIRST, ORDER, contents, order_with, populate, register};

const LISTEN: &str = "registry.listen=127.0.0.1:0";

fn registry_of(broker: &Broker) -> &str {
    broker.ready("registry").unwrap().rsplit("//").next().unwrap()
}

#[tokio::test]
async fn a_registry_keeps_its_ids_and_accepts_new_schemas_after_the_last_topic() {
    let sites = Sites::start_with(&[LISTEN]);
    let Sites { source, target, .. } = &sites;
    let flag = format!("--from-registry http://{}/", registry_of(source));
    populate(source);
    run(source, "topic create last");
    assert!(sites.migrate("--dry-run").success().contains("schema.validation.value=full is omitted"));
    assert_eq!(sites.migrate(&format!("--dry-run --json {flag}")).json()["schemas"], 4);
    assert!(contents(target).await.schemas.is_empty());
    sites.migrate(&format!("--once {flag}")).success();
    assert_eq!(run(target, "consume orders -e --decode"), FIRST);

    register(source, "orders-value", &order_with("late"));
    sites.finish("").assert_fails(1, "pass --from-registry");
    sites.finish(&format!("{flag} --topic orders")).assert_fails(0, "until topic last");
    assert_eq!(contents(target).await, contents(source).await);
    attempt(target, "produce orders", FIRST).assert_fails(1, "schema");
    attempt(target, "schema register new -", r#""float""#).assert_fails(1, "migrat");
    sites.finish(&format!("{flag} --topic last")).success();
    assert!(register(target, "new", r#""float""#) > 100_000);

    run(source, "topic create later");
    register(source, "new", r#""double""#);
    sites.migrate(&format!("--once {flag} --topic later")).assert_fails(1, "cannot copy schemas");
    assert!(bounds(target, "later").is_empty());
}

#[test]
fn a_standby_keeps_deleted_schemas_and_reuses_no_id_after_a_failover() {
    let sites = Sites::start();
    let Sites { source, target, .. } = &sites;
    run(source, "topic create t");
    register(source, "t-value", ORDER);
    attempt(source, "produce t --encode", FIRST).success();
    let flag = format!("--source-brokers {}", source.address());
    sites.migrate(&format!("--once {flag}")).assert_fails(0, "pass --schemas");
    let standby = sites.spawn(&format!("{flag} --schemas"));
    standby.wait_for("copied 1 schema");
    run(source, "schema delete t-value --yes");
    run(source, "schema delete t-value --yes --permanent");
    register(source, "later", r#""int""#);
    wait_until("the changes are copied", || run(target, "schema list") == run(source, "schema list"));
    drop(standby);
    let lost = register(source, "lost", r#""long""#);
    attempt(target, "migrate finish --force --yes --topic typo", "").assert_fails(1, "no selected topic");
    run(target, "migrate finish --force --yes");
    assert_eq!(run(target, "consume t -e --decode"), FIRST);
    assert!(register(target, "new", r#""float""#) > lost);
}

#[test]
fn a_secured_registry_is_read_with_credentials_that_no_error_repeats() {
    let sites = Sites::start();
    let (key, path) =
        (KeyFile::create(sites.directory.path()).unwrap(), |name| sites.directory.path().join(name));
    let secured = Broker::start(&path("secured"), &[LISTEN, &key.setting()]).unwrap();
    let operator = |line, input| {
        attempt(&secured, &format!("{line} --cluster-key {}", key.path.display()), input).success()
    };
    operator("user create reader --admin --password-stdin", "the-secret-password");
    operator("schema register t-value -", ORDER);
    fs::write(path("ca.pem"), operator("security authority --pem", "")).unwrap();
    run(&sites.source, "topic create t");
    let migrate = |url: &str, password: &str, more: &str| {
        let properties =
            format!("security.protocol=PLAINTEXT\nbasic.auth.user.info=reader:{password}\n{more}");
        fs::write(path("properties"), properties).unwrap();
        let outcome = sites.migrate(&format!(
            "-v --once --from-registry {url} --source-config {}",
            path("properties").display()
        ));
        assert!(!format!("{outcome:?}").contains("secret"), "{outcome:?}");
        outcome
    };
    let url = format!("https://{}", registry_of(&secured));
    let trust = format!("schema.registry.ssl.truststore.location={}", path("ca.pem").display());
    migrate(&url.replace("//", "//reader:secret@"), "", "").assert_fails(1, "must not contain credentials");
    migrate(&url, "the-secret-password", "").assert_fails(3, "cannot read https://");
    migrate(&format!("{url}/wrong"), "the-secret-password", &trust).assert_fails(1, "check --from-registry");
    migrate(&url, "another-secret", &trust).assert_fails(1, "denied");
    migrate(&url, "the-secret-password", &trust).assert_fails(0, "copied 1 schema");

    // An abandoned migration must not block the registry for ever.
    run(&sites.target, "topic delete t --yes");
    run(&sites.target, "migrate finish --force --yes");
    register(&sites.target, "new", r#""float""#);
}
