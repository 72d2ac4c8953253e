//! `--from-registry` and `--schemas`.

use caudal_tests::schema_tools::{FIRST, ORDER, contents, order_with, populate, register};

use super::*;

fn registry_of(broker: &Broker) -> &str {
    broker.ready("registry").unwrap().rsplit("//").next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_keeps_its_ids_and_accepts_new_schemas_after_the_last_topic() {
    let sites = Sites::with_source(Fixture::new().listener("registry"));
    let Sites { source, target, .. } = &sites;
    let flag = format!("--from-registry http://{}/", registry_of(source));
    populate(source);
    source.ok("topic create last");
    assert!(
        sites.migrate("--dry-run").success().unwrap().contains("schema.validation.value=full is omitted")
    );
    assert_eq!(sites.migrate(&format!("--dry-run --json {flag}")).json()["schemas"], 4);
    assert!(contents(target).await.schemas.is_empty());
    sites.migrate(&format!("--once {flag}")).success().unwrap();
    assert_eq!(target.ok("consume orders -e --decode"), FIRST);

    register(source, "orders-value", &order_with("late"));
    sites.finish("").assert_fails(1, "pass --from-registry");
    sites.finish(&format!("{flag} --topic orders")).assert_fails(0, "until topic last");
    assert_eq!(contents(target).await, contents(source).await);
    target.input(FIRST).run("produce orders").assert_fails(1, "schema");
    target.input(r#""float""#).run("schema register new -").assert_fails(1, "migrat");
    sites.finish(&format!("{flag} --topic last")).success().unwrap();
    assert!(register(target, "new", r#""float""#) > 100_000);

    source.ok("topic create later");
    register(source, "new", r#""double""#);
    sites.migrate(&format!("--once {flag} --topic later")).assert_fails(1, "cannot copy schemas");
    assert!(bounds(target, "later").is_empty());
}

#[test]
fn a_standby_keeps_deleted_schemas_and_reuses_no_id_after_a_failover() {
    let sites = Sites::start();
    let Sites { source, target, .. } = &sites;
    source.ok("topic create t");
    register(source, "t-value", ORDER);
    source.input(FIRST).ok("produce t --encode");
    let flag = format!("--source-brokers {}", source.address());
    sites.migrate(&format!("--once {flag}")).assert_fails(0, "pass --schemas");
    let standby = sites.spawn(&format!("{flag} --schemas"));
    standby.wait_for("copied 1 schema");
    source.ok("schema delete t-value --yes");
    source.ok("schema delete t-value --yes --permanent");
    register(source, "later", r#""int""#);
    wait::until("the changes are copied", || wait::equal(target.ok("schema list"), source.ok("schema list")));
    drop(standby);
    let lost = register(source, "lost", r#""long""#);
    target.run("migrate finish --force --yes --topic typo").assert_fails(1, "no selected topic");
    target.ok("migrate finish --force --yes");
    assert_eq!(target.ok("consume t -e --decode"), FIRST);
    assert!(register(target, "new", r#""float""#) > lost);
}

#[test]
fn a_secured_registry_is_read_with_credentials_that_no_error_repeats() {
    let sites = Sites::start();
    let secured = Fixture::new().secured().listener("registry").broker();
    let path = |name| secured.path(name);
    secured.input("the-secret-password").ok("user create reader --admin --password-stdin");
    secured.input(ORDER).ok("schema register t-value -");
    fs::write(path("ca.pem"), secured.ok("security authority --pem")).unwrap();
    sites.source.ok("topic create t");
    let migrate = |url: &str, password: &str, more: &str| {
        let properties =
            format!("security.protocol=PLAINTEXT\nbasic.auth.user.info=reader:{password}\n{more}");
        fs::write(path("properties"), properties).unwrap();
        let outcome = sites.migrate(&format!(
            "-v --once --from-registry {url} --source-config {}",
            path("properties").display()
        ));
        assert!(
            ![&outcome.stdout, &outcome.stderr].iter().any(|text| text.contains("secret")),
            "{outcome:?}"
        );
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
    sites.target.ok("topic delete t --yes");
    sites.target.ok("migrate finish --force --yes");
    register(&sites.target, "new", r#""float""#);
}
