//! Commands that would lose data or expose it, unless they are told to.

use caudal_harness::broker_bin::serve;
use caudal_harness::{Broker, Cli, Fixture};

#[test]
fn a_packaged_broker_needs_an_explicit_first_start_unless_it_has_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let with = |flag: &str| [serve(&data, &[]), vec![flag.to_owned()]].concat();
    let error = Cli::offline().fails(with("--require-data"), 1);
    assert!(error.contains("--init") && !data.exists(), "{error}");

    assert!(Cli::offline().ok(with("--init")).starts_with("ready "));
    let packaged = Cli::offline().wrapped(["sh", "-c", r#"exec "$@" --require-data"#, "sh"]);
    let first = Broker::start_through(&packaged, &data, &[]).unwrap();

    let seeds = format!("cluster.seeds={}", first.ready("peer").unwrap());
    let second = Broker::start_through(&packaged, &folder.path().join("second"), &[&seeds]).unwrap();
    assert_eq!(second.ready("cluster"), first.ready("cluster"));
}

#[test]
fn a_secret_of_a_bucket_is_rejected_on_the_command_line() {
    let check = |options: &str| {
        Cli::offline().run(["serve", "--check", "--set", &format!("remote.options={options}")])
    };
    for name in [
        "AWS_SECRET_ACCESS_KEY",
        "aws_session_token",
        "AZURE_STORAGE_ACCOUNT_KEY",
        "AZURE_STORAGE_ACCESS_KEY",
    ] {
        let output = check(&format!("AWS_REGION=eu-west-1, {name}=Dummy"));
        assert!(
            output.code == 2 && output.stderr.contains("process list") && !output.stderr.contains("Dummy"),
            "{output:?}"
        );
    }
    assert_eq!(check("AWS_REGION=eu-west-1,AWS_ACCESS_KEY_ID=dummy").code, 0);
}

#[test]
fn a_repeated_key_needs_a_flag_only_in_a_compacted_topic() {
    let broker = Fixture::new().topic("latest -c cleanup.policy=compact").topic("plain").broker();
    let rows = broker.input("id,price\n1,10\n2,11\n1,12\n");
    let error = rows.fails("produce latest --input csv --key-column id", 1);
    assert!(
        error.contains("line 4 repeats the key of line 2") && error.contains("--allow-repeated-keys"),
        "{error}"
    );
    assert_eq!(broker.ok("consume latest -e"), "");

    rows.ok("produce latest --input csv --key-column id --allow-repeated-keys");
    rows.ok("produce latest --input csv --key-column price");
    rows.ok("produce plain --input csv --key-column id");
}

/// A secured broker, and the commands of its operator and of its users, who are chosen with `--profile`.
fn with_users(fixture: Fixture, users: &[&str]) -> (Broker, Cli, Cli) {
    let broker = fixture.secured().broker();
    let operator = broker.env("XDG_CONFIG_HOME", broker.path("home"));
    for user in users {
        operator.ok(["user", "create", user, "--save"]);
    }
    let user = operator.without_key();
    (broker, operator, user)
}

#[test]
fn a_backup_that_acls_would_narrow_must_name_its_topics() {
    let (broker, operator, user) = with_users(Fixture::new().topic("orders").topic("wages"), &["clerk"]);
    operator.ok("access allow clerk all orders --group *");
    let create = format!("--profile clerk backup create {} --no-users", broker.path("backup").display());
    assert!(user.fails(&create, 2).contains("--topic"));
    user.ok(format!("{create} --topic orders"));

    operator.ok("access allow clerk describe --cluster");
    assert!(user.fails(format!("{create} --exclude __audit"), 2).contains(r#"topic "wages""#));
    user.ok(format!("{create} --exclude wages,__audit"));
}

#[test]
fn a_producer_cannot_loosen_a_validated_subject_or_read_that_of_another_team() {
    let (broker, operator, user) = with_users(Fixture::new().topic("orders").topic("clicks"), &["producer"]);
    operator.ok("access allow producer produce orders clicks");
    let (strict, loose) = (broker.path("strict.json"), broker.path("loose.json"));
    std::fs::write(&strict, r#"{"type":"object","properties":{"amount":{"type":"number"}}}"#).unwrap();
    std::fs::write(&loose, "{}").unwrap();
    let register = |subject: &str, file: &std::path::Path| {
        format!("schema register {subject} {} --type json", file.display())
    };
    for subject in ["orders-value", "clicks-value", "hr.salaries-com.acme.Salary"] {
        operator.ok(register(subject, &strict));
    }
    operator.ok("topic alter orders --set schema.validation.value=full --yes");

    let error = user.fails(format!("--profile producer {}", register("orders-value", &loose)), 1);
    assert!(error.contains("alter-configs"), "{error}");
    user.fails("--profile producer schema show hr.salaries-com.acme.Salary", 1);
    user.ok(format!("--profile producer {}", register("orders-value", &strict)));
    user.ok(format!("--profile producer {}", register("clicks-value", &loose)));
}
