//! Tests of users and rules.

use caudal_proto::scram::{ITERATIONS, Keys, Mechanism};
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::{Catalog, Command, Reply};

/// Applies a change as a replica does, from its bytes; the snapshot after it must hold everything.
fn apply(catalog: &mut Catalog, change: AccessChange) -> Result<AccessChanged, Refusal> {
    let (command, before) = (Command::Access(Box::new(change)), catalog.clone());
    assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
    let Reply::Access(changed) = catalog.apply(command).0 else { panic!("another reply") };
    assert_eq!(Catalog::restore(&catalog.snapshot()).as_ref(), Ok(&*catalog));
    assert!(changed.is_ok() || *catalog == before, "a refusal changes nothing");
    changed.map(|(changed, _)| changed)
}

fn create(name: &str, id: u64, change: UserChange) -> AccessChange {
    AccessChange::CreateUser { name: name.into(), id: UserId(id), salt_key: SaltKey([id as u8; 32]), change }
}

fn add(rule: Rule) -> AccessChange {
    AccessChange::AlterRules { remove: Vec::new(), add: vec![rule] }
}

pub(super) fn two_users() -> Catalog {
    let mut catalog = Catalog::default();
    apply(&mut catalog, create("ann", 1, UserChange::default())).unwrap();
    apply(&mut catalog, create("bob", 2, UserChange::default())).unwrap();
    catalog
}

fn may(catalog: &Catalog, user: &str, right: Right<'_>) -> bool {
    catalog.access().decide(catalog.access().named(user).unwrap(), None, right).allows()
}

const HOSTS: [Option<IpAddr>; 3] = [
    None,
    Some(IpAddr::V4(core::net::Ipv4Addr::LOCALHOST)),
    Some(IpAddr::V6(core::net::Ipv6Addr::LOCALHOST)),
];

fn rule() -> impl Strategy<Value = Rule> {
    let names = (select(&["ann", "bob", "*"][..]), select(&["a", "ab", "abc", "b", "*"][..]));
    let right = (select(&ResourceType::CASES[..3]), select(Operation::CASES));
    (names, right, any::<[bool; 2]>(), select(HOSTS.to_vec())).prop_map(
        |((user, name), (resource, operation), [prefixed, deny], host)| {
            let name = if resource == ResourceType::Cluster { "" } else { name };
            let prefixed = prefixed && !["", "*"].contains(&name);
            Rule { prefixed, deny, host, ..Rule::allowing(user, Right { operation, resource, name }) }
        },
    )
}

/// Kafka's documentation, sentence by sentence, with its numbers.
fn naive(rules: &[Rule], host: Option<IpAddr>, right: Right<'_>) -> bool {
    let exists = |deny: bool, operations: &[i32]| {
        rules.iter().any(|rule| {
            let name = &*rule.name;
            *rule.user != *"bob"
                && (rule.deny, rule.resource) == (deny, right.resource)
                && (name == "*" || name == right.name || (rule.prefixed && right.name.starts_with(name)))
                && [None, host].contains(&rule.host)
                && operations.contains(&(rule.operation as i32))
        })
    };
    let asked = right.operation as i32;
    let allowed = match (asked, right.resource) {
        (8, _) => exists(false, &[2, 3, 4, 6, 7, 8]),
        (10, _) => exists(false, &[2, 10, 11]),
        (5, ResourceType::Topic) => {
            exists(false, &[2, 5]) || naive(rules, host, Right::cluster(Operation::Create))
        }
        _ => exists(false, &[2, asked]),
    };
    allowed && !exists(true, &[2, asked])
}

proptest! {
    #[test]
    fn rules_decide_as_a_naive_model_does(
        mut rules in prop::collection::vec(rule(), 0..40),
        removed in 0..10_usize,
        host in select(HOSTS.to_vec()),
    ) {
        let mut catalog = two_users();
        apply(&mut catalog, AccessChange::AlterRules { remove: Vec::new(), add: rules.clone() }).unwrap();
        let remove: Vec<Rule> = rules.iter().take(removed).cloned().collect();
        rules.retain(|rule| !remove.contains(rule));
        apply(&mut catalog, AccessChange::AlterRules { remove, add: Vec::new() }).unwrap();
        let (access, names) = (catalog.access(), ["a", "ab", "abc", "abcd", "abx", "aé", "b", "ba", "é"]);
        let ann = access.named("ann").unwrap();
        for &operation in &Operation::CASES[1..] {
            let named = names.iter().flat_map(|name| [Right::topic(operation, name), Right::group(operation, name)]);
            for right in named.chain([Right::cluster(operation)]) {
                prop_assert_eq!(access.decide(ann, host, right).allows(), naive(&rules, host, right), "{}", right);
            }
        }
        let writes = names.map(|name| Right::topic(Operation::Write, name)).into_iter();
        let some = writes.chain([Right::cluster(Operation::IdempotentWrite)]).any(|right| naive(&rules, host, right));
        prop_assert_eq!(access.writes_some_topic(ann, host), some);
    }
}

#[test]
fn a_new_user_of_an_old_name_inherits_nothing() {
    let (mut catalog, right) = (two_users(), Right::topic(Operation::Read, "t"));
    let change =
        UserChange { subjects: [(SubjectKind::Oidc, vec!["s".into()])].into(), ..UserChange::default() };
    apply(&mut catalog, AccessChange::AlterUser { name: "ann".into(), change: change.clone() }).unwrap();
    let taken = apply(&mut catalog, AccessChange::AlterUser { name: "bob".into(), change }).unwrap_err();
    assert!(taken.to_string().contains("already mapped to user \"ann\""), "{taken}");
    apply(&mut catalog, add(Rule::allowing("ann", right))).unwrap();
    assert!(may(&catalog, "ann", right));
    assert_eq!(catalog.access().of_subject(SubjectKind::Certificate, &"s".into()), None);
    apply(&mut catalog, AccessChange::DeleteUser { name: "ann".into() }).unwrap();
    apply(&mut catalog, create("ann", 3, UserChange::default())).unwrap();
    assert!(!may(&catalog, "ann", right) && catalog.access().user(UserId(1)).is_none());
    assert_eq!(catalog.access().of_subject(SubjectKind::Oidc, &"s".into()), None);
    assert_eq!(catalog.access().salt_key(), SaltKey([1; 32]), "the salts of unknown users stay");
}

#[test]
fn rules_that_could_never_apply_are_refused() {
    let mut catalog = two_users();
    let read = |user, name| Rule::allowing(user, Right::topic(Operation::Read, name));
    for (rule, says) in [
        (Rule { prefixed: true, ..read("ann", "*") }, "the literal name"),
        (read("ann", "orders-*"), "a topic name cannot contain '*'"),
        (read("ann", ""), "0 bytes"),
        (read("eve", "t"), "user \"eve\" does not exist"),
    ] {
        let both = AccessChange::AlterRules { remove: Vec::new(), add: vec![read("bob", "t"), rule] };
        let refusal = apply(&mut catalog, both).unwrap_err();
        assert!(refusal.to_string().contains(says), "{refusal}");
    }
    for name in ["", "*", "a:b", "(operator)", " ann", "a\nb", "ann"] {
        assert!(apply(&mut catalog, create(name, 9, UserChange::default())).is_err(), "{name:?}");
    }
}

#[test]
fn the_audit_trail_is_read_by_name_and_never_changed() {
    let mut catalog = two_users();
    apply(&mut catalog, create("root", 3, UserChange { admin: Some(true), ..UserChange::default() }))
        .unwrap();
    apply(&mut catalog, add(Rule::allowing("ann", Right::topic(Operation::All, "*")))).unwrap();
    apply(&mut catalog, add(Rule::allowing("bob", Right::topic(Operation::All, AUDIT_TOPIC)))).unwrap();
    let who = |operation| {
        ["ann", "bob", "root"].map(|user| may(&catalog, user, Right::topic(operation, AUDIT_TOPIC)))
    };
    assert_eq!(who(Operation::Read), [false, true, true]);
    assert_eq!([Operation::Write, Operation::Delete, Operation::AlterConfigs].map(who), [[false; 3]; 3]);
}

#[test]
fn an_old_password_stays_only_when_asked_for() {
    let mut catalog = two_users();
    let mut set = |salt: u8, key: u8, old_until_ms| {
        let keys = Keys { stored: vec![key; 32], server: vec![0; 32] };
        let new = NewCredential { salt: vec![salt], iterations: ITERATIONS, keys };
        let credentials = [(Mechanism::Sha256, Some(new))].into();
        let change = UserChange {
            credentials,
            old_until_ms,
            quotas: [(Quota::Requests, 7)].into(),
            ..UserChange::default()
        };
        let user = apply(&mut catalog, AccessChange::AlterUser { name: "ann".into(), change }).ok()?.user?;
        Some(
            user.passwords()
                .map(|one| (one.keys.stored[0], one.generation, one.until_ms))
                .collect::<Vec<_>>(),
        )
    };
    assert_eq!(set(1, 10, None), Some(vec![(10, 1, None)]));
    assert_eq!(set(2, 20, Some(500)), None, "SCRAM could not try both");
    assert_eq!(set(1, 20, Some(500)), Some(vec![(20, 2, None), (10, 1, Some(500))]));
    assert_eq!(set(1, 20, Some(600)), Some(vec![(20, 2, None), (10, 1, Some(500))]), "sent twice");
    assert_eq!(set(2, 30, None), Some(vec![(30, 4, None)]));
}

#[test]
fn a_rebuilt_catalog_gives_no_right_that_may_have_ended() {
    let mut catalog = two_users();
    catalog.rebuild(crate::FIRST_NODE, &BTreeMap::new(), 0);
    assert_eq!(**catalog.access(), Access::default());
}

#[test]
fn a_replaced_password_ends_under_both_mechanisms() {
    let mut catalog = two_users();
    let mut set = |mechanisms: &[Mechanism]| {
        let new = |mechanism: &Mechanism| {
            (
                *mechanism,
                Some(NewCredential {
                    salt: vec![1],
                    iterations: ITERATIONS,
                    keys: Keys::of_salted(*mechanism, b"x"),
                }),
            )
        };
        let change =
            UserChange { credentials: mechanisms.iter().map(new).collect(), ..UserChange::default() };
        let changed = apply(&mut catalog, AccessChange::AlterUser { name: "ann".into(), change }).unwrap();
        Vec::from_iter(changed.user.unwrap().credentials.keys().copied())
    };
    assert_eq!(set(&Mechanism::ALL), Mechanism::ALL);
    assert_eq!(set(&[Mechanism::Sha512]), [Mechanism::Sha512]);
    assert_eq!(set(&[Mechanism::Sha256]), Mechanism::ALL, "set apart, they are two passwords");
}
