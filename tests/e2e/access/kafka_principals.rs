//! Subjects and rules give the same principals as in Kafka. `kafka_principals.tsv` has the results of Kafka's own mapper, and
//! `.ci/long migration-acls` checks them against it.

use caudal_broker::api::access::SubjectName;
use caudal_broker::config::UserRules;
use caudal_broker::runtime::net::tls::java_subject;
use caudal_tests::repository::in_repository;
use x509_cert::der::Decode;
use x509_cert::name::Name;

/// The columns after the first, of each row of one kind.
fn rows<const COLUMNS: usize>(kind: &str) -> Vec<[String; COLUMNS]> {
    let table = std::fs::read_to_string(in_repository("tests/e2e/access/kafka_principals.tsv")).unwrap();
    let mut rows = Vec::new();
    for line in table.lines() {
        let columns: Vec<String> = line.split('\t').map(str::to_owned).collect();
        if columns[0] == kind {
            rows.push(columns[1..].to_vec().try_into().unwrap());
        }
    }
    assert!(!rows.is_empty(), "the table has no {kind}");
    rows
}

fn decode(hexadecimal: &str) -> Name {
    Name::from_der(&hex::decode(hexadecimal).unwrap()).unwrap()
}

#[test]
fn subjects_are_spelled_as_java_spells_them() {
    for [der, expected] in rows::<2>("subject") {
        let name = decode(&der);
        assert_eq!(java_subject(&name).as_ref(), Some(&expected));
        // Without rules, `migrate acls` maps this spelling to the user.
        let mapped = SubjectName::parse(&expected).unwrap();
        assert_eq!(SubjectName::parse(&name.to_string()), Some(mapped), "{expected}");
    }
}

#[test]
fn rules_give_the_principals_that_kafka_gives() {
    for [rules, subject, expected] in rows::<3>("rules") {
        let principal = UserRules::parse(&rules).unwrap().kafka_user(&subject);
        assert_eq!(principal.as_deref().unwrap_or("(no match)"), expected, "{rules} for {subject}");
    }
}

#[test]
fn a_rule_without_an_equivalent_is_rejected_and_not_misread() {
    for [rules, _] in rows::<2>("unsupported") {
        let error = UserRules::parse(&rules).expect_err(&rules);
        assert!(error.contains("not supported"), "{error}");
    }
}

#[test]
fn no_encoding_gives_a_subject_the_spelling_of_another() {
    for (common_name, expected) in [
        // A BMPString of two Chinese characters, whose bytes are `root` in ASCII.
        ("#1e04726f6f74", Some("CN=\u{726f}\u{6f74}")),
        // A TeletexString with a character beyond ASCII, invalid UTF-8, and a line break.
        ("#14024afc", Some("CN=Jü")),
        ("#0c024afc", None),
        ("#0c02610a", None),
    ] {
        let name: Name = format!("CN={common_name}").parse().unwrap();
        assert_eq!(java_subject(&name).as_deref(), expected, "{common_name}");
    }
}
