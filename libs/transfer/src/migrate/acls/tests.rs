//! Which ACLs are converted, and for which users.

use super::*;

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;

fn allow(principal: &str, resource_type: i8, name: &str) -> Acl {
    let (principal, resource_name, host) = (principal.to_owned(), name.to_owned(), "*".to_owned());
    Acl { principal, resource_type, resource_name, pattern_type: 3, operation: 2, permission_type: 3, host }
}

fn deny(acl: &Acl) -> Acl {
    Acl { permission_type: 2, ..acl.clone() }
}

fn user(name: &str, is_admin: bool, subjects: &[&str]) -> Existing {
    Existing {
        name: name.to_owned(),
        is_admin,
        subjects: subjects.iter().map(|it| (*it).to_owned()).collect(),
    }
}

fn parse(subject: &str) -> Option<String> {
    subject.starts_with("CN=").then(|| subject.replace(", ", ","))
}

#[test]
fn a_grant_is_never_widened_and_a_denial_never_narrowed() {
    use Loss::{Denial, Grant, Nothing};
    let from = |host: &str| Acl { host: host.to_owned(), ..allow("User:ann", TOPIC, "t") };
    for (acl, as_grant, as_denial) in [
        (allow("User:*", TOPIC, "*"), None, None),
        (allow("User:ann", CLUSTER, "kafka-cluster"), None, None),
        (from("0:0:0:0:0:0:0:1"), None, None),
        (from("::1"), Some(Grant), None),
        (from("10.0.0.0/8"), Some(Grant), Some(Denial)),
        (allow("Group:ops", TOPIC, "t"), Some(Grant), Some(Denial)),
        (allow("User:spiffe://shop/ann", TOPIC, "t"), Some(Grant), Some(Denial)),
        (allow("User:ANONYMOUS", TOPIC, "t"), Some(Grant), Some(Nothing)),
        (allow("User:ann", TOPIC, "__audit"), Some(Grant), None),
        (allow("User:ann", TOPIC, "orders*"), Some(Nothing), Some(Nothing)),
        (Acl { pattern_type: 4, ..allow("User:ann", TOPIC, "*") }, Some(Nothing), Some(Nothing)),
        (Acl { pattern_type: 4, ..allow("User:ann", GROUP, "*") }, Some(Grant), Some(Denial)),
        (Acl { pattern_type: 9, ..allow("User:ann", GROUP, "g") }, Some(Grant), Some(Denial)),
        (allow("User:ann", 6, "token"), Some(Nothing), Some(Nothing)),
    ] {
        for (acl, loss) in [(deny(&acl), as_denial), (acl, as_grant)] {
            let plan = AclPlan::new(std::slice::from_ref(&acl), &[], &BTreeSet::new(), parse);
            assert_eq!(plan.skipped.first().map(|it| it.loss), loss, "{acl:?}");
            let added: Vec<bool> = plan.added.iter().map(|rule| rule.deny).collect();
            assert_eq!(added, Vec::from_iter(loss.is_none().then_some(acl.permission_type == 2)), "{acl:?}");
            assert_eq!(plan.check().is_err(), loss == Some(Denial), "{acl:?}");
        }
    }
}

#[test]
fn a_certificate_keeps_its_user_and_never_becomes_an_admin() {
    let users = [
        user("shipping", false, &["CN=shipping, O=Shop"]),
        user("CN=root", true, &[]),
        user("CN=half", false, &[]),
    ];
    let principals = [
        "User:CN=shipping,O=Shop",
        "User:CN=root",
        "User:CN=half",
        "User:CN=new,O=Shop",
        "User:a=b",
        "User:CN=dead, O=Shop",
    ];
    let plan = AclPlan::new(&principals.map(|it| allow(it, TOPIC, "t")), &users, &BTreeSet::new(), parse);
    assert_eq!(Vec::from_iter(&plan.new_users), ["CN=dead, O=Shop", "CN=new,O=Shop", "a=b"]);
    assert_eq!(Vec::from_iter(&plan.new_subjects), ["CN=half", "CN=new,O=Shop"]);
    assert_eq!(
        plan.warnings,
        [
            r#"existing users who gain permissions: ["shipping", "CN=half"]"#,
            r#"existing admins, to whom ACLs do not apply: ["CN=root"]"#
        ]
    );
}

#[test]
fn principals_that_share_a_user_get_the_denials_of_both_and_the_grants_of_neither() {
    let (a, b) = (allow("User:CN=a", TOPIC, "a"), allow("User:CN=b", TOPIC, "b"));
    let plan =
        AclPlan::new(&[deny(&a), a, b], &[user("both", false, &["CN=a", "CN=b"])], &BTreeSet::new(), parse);
    assert_eq!(plan.count(Loss::Grant), 2);
    assert_eq!(Vec::from_iter(plan.added), [Rule::deny("both", Operation::All, Resource::Topic, "a")]);
}

#[test]
fn the_limits_count_what_the_target_has_and_what_is_new_to_it() {
    let users: Vec<_> = (1..CLUSTER_USERS).map(|n| user(&format!("u{n}"), false, &[])).collect();
    let acls = ["User:u1", "User:*", "User:last", "User:excess"].map(|it| allow(it, TOPIC, "t"));
    let check = |acls: &[Acl]| AclPlan::new(acls, &users, &BTreeSet::new(), parse).check();
    check(&acls[..3]).unwrap();
    assert!(matches!(check(&acls), Err(Error::TooManyUsers { count: 10_001, .. })));

    let rule = |n| Rule::allow("u1", Operation::All, Resource::Topic, format!("t{n}").as_str());
    let present: BTreeSet<Rule> = (1..CLUSTER_ACLS).map(rule).collect();
    let acls = ["t1", "last", "last", "excess"].map(|it| allow("User:u1", TOPIC, it));
    let check = |acls: &[Acl]| AclPlan::new(acls, &users[..1], &present, parse).check();
    check(&acls[..3]).unwrap();
    assert!(matches!(check(&acls), Err(Error::TooManyAcls { count: 50_001, .. })));
}

#[test]
fn only_the_spelling_of_java_names_a_certificate() {
    for subject in [r"CN=a b,O=Shop\, Inc", "1.2.840.113549.1.9.1=#160161,CN=a+UID=b"] {
        assert!(convert::is_java_subject(subject), "{subject}");
    }
    for subject in ["CN=a, O=b", "cn=a", "/O=b/CN=a", "CN = a", "EMAIL=a,CN=b", r#"O="Shop""#, "ann"] {
        assert!(!convert::is_java_subject(subject), "{subject}");
    }
}
