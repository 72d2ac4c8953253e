//! What each permission allows.

use super::*;

fn with_user(allowed: &[Operation]) -> Registry {
    let mut registry = Registry::default();
    registry.settings.has_private_subjects = false;
    for (subject, fields) in [("t-value", "a"), ("secret-value", "b"), ("shared", "c")] {
        registry.register(subject, record(fields)).unwrap();
    }
    Registry { user: Some([allowed, &[Operation::Describe]].concat()), ..registry }
}

#[test]
fn the_schemas_of_other_topics_are_hidden() {
    let mut registry = with_user(&[Operation::Write]);
    assert_eq!([1, 2, 3].map(|id| registry.get(id)), [Ok(()), Err(403), Ok(())]);
    assert!(!registry.view().schema(SchemaId::Number(2)).err().unwrap().to_string().contains("secret"));
    assert_eq!(Vec::from_iter(registry.view().subject_names(true)), ["shared", "t-value"]);
    assert_eq!(registry.view().list(&Default::default()).unwrap().hidden, 1);
    assert_eq!(Vec::from_iter(registry.export().schemas.iter().map(|it| it.id)), [1, 3]);
    assert_eq!(registry.register("t-key", array_of("secret-value", 1)), Err(403));
}

#[test]
fn a_producer_creates_shared_subjects_but_does_not_change_them() {
    assert_eq!(with_user(&[]).register("new", record("a")), Err(403));
    let mut registry = with_user(&[Operation::Write, Operation::Delete, Operation::AlterConfigs]);
    assert_eq!(registry.register("new", record("a")), Ok((1, 1)));
    assert_eq!(["c", "cd"].map(|it| registry.register("shared", record(it))), [Ok((3, 1)), Err(403)]);
    assert_eq!(registry.delete("shared", None, false), Err(403));
    assert_eq!(
        ["", "shared", "t-key"].map(|it| registry.set_level(it, "NONE")),
        [Err(403), Err(403), Ok(())]
    );
    assert_eq!(registry.set_mode("t-key", "IMPORT"), Err(403));
}

#[test]
fn requests_that_change_nothing_need_no_administrator() {
    let mut registry = with_user(&[Operation::Write]);
    assert_eq!(["BACKWARD", "NONE"].map(|it| registry.set_level("t-value", it)), [Ok(()), Err(403)]);
    let export = registry.export();
    assert_eq!(registry.import(&export), Ok([0; 3]));
    assert_eq!(registry.import(&v1::ImportSchemasRequest { highest_id: 9, ..export }), Err(403));
    assert_eq!(registry.log.len(), 3);
}
