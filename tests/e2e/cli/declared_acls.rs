//! The ACLs of a file for `topic apply`.

use caudal_harness::{Broker, Fixture, wait};
use caudal_tests::login::as_user;

const PASSWORD: &str = "the-password-of-both";

const FILE: &str = r#"[[acl]]
user = "shop"
allow = ["produce", "consume"]
topics = ["orders*"]
groups = ["billing"]

[[acl]]
user = "shop"
deny = ["all"]
topics = ["orders-secret"]
host = "::ffff:127.0.0.1"

[[acl]]
user = "*"
allow = ["describe"]
transactional-ids = ["a,b"]
"#;

fn with_users() -> Broker {
    let broker = Fixture::new().secured().topic("orders orders-secret").broker();
    for user in ["shop", "other"] {
        broker.input(PASSWORD).ok(["user", "create", user, "--password-stdin"]);
    }
    broker
}

#[test]
fn a_user_has_exactly_the_declared_acls_and_others_keep_theirs() {
    let broker = with_users();
    broker.ok("access allow other describe --cluster");
    let file = broker.input(FILE);
    assert!(file.fails("topic apply - --check", 1).contains("in the ACLs of 2 users"));

    let shop = as_user(&broker, "shop", PASSWORD).input("x\n");
    shop.fails("produce orders", 1);
    file.ok("topic apply -");
    file.ok("topic apply - --check");
    shop.ok("produce orders");
    shop.fails("produce orders-secret", 1);

    let declared = broker.ok("access list");
    assert!(declared.contains("other") && declared.contains("a,b"), "{declared}");
    broker.ok("access allow shop delete orders");
    assert!(
        file.fails("topic apply -", 2).contains("loses the ACL `caudal access allow shop delete orders`")
    );
    assert_ne!(broker.ok("access list"), declared);
    assert_eq!(file.json("topic apply - --yes")["acls"][1]["steps"][0]["action"], "remove");
    assert_eq!(broker.ok("access list"), declared);
}

#[test]
fn an_export_has_the_acls_and_no_secret() {
    let source = with_users();
    source.input(FILE).ok("topic apply -");
    source.ok("access allow other describe-configs,describe orders,orders-secret");
    source.ok(r"access allow other read --group a\*b");
    source.ok("access allow shop describe --cluster");

    wait::until("the audit log exists", || wait::contains(source.ok("topic list"), "__audit"));
    let exported = source.ok("topic export");
    assert!(!exported.contains(PASSWORD) && !exported.contains("__audit"), "{exported}");
    assert!(
        source
            .input("[[topic]]\nname = '__audit'")
            .fails("topic apply -", 1)
            .contains("belongs to the brokers")
    );

    let target = with_users();
    target.input(&exported).ok("topic apply -");
    assert_eq!(target.ok("access list"), source.ok("access list"));

    let partial = as_user(&source, "other", PASSWORD).run("topic export");
    assert!(partial.code == 0 && partial.stderr.contains("the ACLs are omitted"), "{partial:?}");
}

#[test]
fn an_acl_that_could_not_take_effect_stops_the_whole_file() {
    let broker = with_users();
    broker.ok("user alter other --admin=true");
    let file = |acl: &str| format!("topic = [{{ name = 'new' }}]\n[[acl]]\ntopics = 'orders'\n{acl}");
    for (acl, says) in [
        ("user = 'shpo'\nallow = 'read'", "stdin:4: user shpo: it does not exist"),
        ("user = 'other'\ndeny = 'read'", "it is an admin"),
        ("user = 'shop'", "it has no operations"),
        ("user = 'shop'\nallow = 'read'\ndeny = 'write'", "stdin:6: user shop: deny needs its own"),
        ("user = 'shop'\nallow = 'read'\ngroups = ''", "no group can have the name"),
        ("user = 'shop'\nallow = 'read'\npassword = 'x'", "does not belong in this file"),
    ] {
        let error = broker.input(file(acl)).fails("topic apply - --yes", 1);
        assert!(error.contains(says), "{acl}: {error}");
    }
    assert!(!broker.ok("topic list").contains("new"));

    let open = Fixture::new().broker();
    assert!(
        open.input(file("user = '*'\nallow = 'read'")).fails("topic apply -", 1).contains("stdin:4: ACLs: ")
    );
    assert!(!open.ok("topic list").contains("new"));
}

#[test]
fn a_rejected_change_of_acls_is_reported_after_the_topics_are_created() {
    let broker = with_users();
    broker.ok("access allow other all new");
    broker.ok("access allow other describe --cluster");

    let file = format!("[[topic]]\nname = 'new'\n{FILE}");
    let ran = as_user(&broker, "other", PASSWORD).input(&file).run("topic apply -");
    assert!(ran.code == 4 && ran.stdout.ends_with("applied the plan to 1 topic\n"), "{ran:?}");
    assert!(ran.stderr.contains("error: user * and 1 more: "), "{ran:?}");
    assert!(broker.input(file).ok("topic apply -").ends_with("applied the plan to the ACLs of 2 users\n"));
}
