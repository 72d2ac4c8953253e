//! Subjects that teams own, read without ids, or fill.

use super::*;

fn become_producer(registry: &mut Registry) {
    registry.user = Some(vec![Operation::Describe, Operation::Write]);
}

#[test]
fn a_topic_owns_the_subjects_of_its_record_names_but_not_its_prefix() {
    let mut registry = Registry::default();
    registry.settings.has_private_subjects = false;
    let subjects = ["t-R", "t-contract", "other-R"];
    subjects.iter().for_each(|subject| _ = registry.register(subject, record("a")).unwrap());
    become_producer(&mut registry);
    assert_eq!(subjects.map(|it| registry.register(it, record("ab"))), [Ok((2, 2)), Err(403), Err(403)]);
}

#[test]
fn private_subjects_have_the_acls_of_a_topic_but_references_stay_readable() {
    let mut registry = Registry::default();
    for (subject, definition) in
        [("library", record("a")), ("library", record("ab")), ("other-R", array_of("library", 1))]
    {
        registry.register(subject, definition).unwrap();
    }
    let references = vec![v1::SchemaReference { name: "list".into(), subject: "other-R".into(), version: 1 }];
    registry
        .register("t-contract", v1::SchemaDefinition { references, ..definition(r#"["null", "R"]"#) })
        .unwrap();
    become_producer(&mut registry);
    assert_eq!([1, 2, 3, 4].map(|id| registry.get(id)), [Ok(()), Err(403), Ok(()), Ok(())]);
    let version = |number| registry.view().version("library", number, false).map(drop).map_err(code);
    assert_eq!([1, 2, crate::LATEST].map(version), [Ok(()), Err(403), Err(403)]);
    assert_eq!(Vec::from_iter(registry.view().subject_names(true)), ["t-contract"]);
    assert_eq!(["t", "new"].map(|it| registry.register(it, record("c"))), [Ok((5, 1)), Err(403)]);
    assert_eq!(registry.register("t", record("cd")), Ok((6, 2)));
}

#[test]
fn one_prefix_covers_the_record_names_and_the_imports_of_a_team() {
    let mut registry = Registry::default();
    become_producer(&mut registry);
    let subjects = ["com.acme.Order", "com/acme/order.proto", "com/other/order.proto"];
    assert_eq!(subjects.map(|it| registry.register(it, record("a"))), [Ok((1, 1)), Ok((1, 1)), Err(403)]);
}

#[test]
fn a_subject_that_is_read_without_ids_can_only_append() {
    let mut registry = Registry { bound: "s", ..Registry::default() };
    let results =
        ["ab", "ba", "ac", "a", "ac", "abc"].map(|fields| registry.register("s", record(fields)).is_ok());
    assert_eq!(results, [true, false, false, true, false, true]);
    registry.set_level("s", "NONE").unwrap();
    registry.register("s", record("bac")).unwrap();
    registry.set_level("s", "BACKWARD").unwrap();
    assert_eq!(["bacd", "bcad"].map(|it| registry.register("s", record(it)).is_ok()), [true, false]);
}

#[test]
fn a_full_registry_lets_small_subjects_evolve() {
    let mut registry = Registry::default();
    registry.settings.bytes = 2 << 20;
    registry.register("small", record("a")).unwrap();
    let large = |n: usize| definition(&format!(r#"{{"type": "int", "doc": "{}"}}"#, "x".repeat(n)));
    let added = (0..30).take_while(|n| registry.register("large", large(100_000 + n)).is_ok()).count();
    assert_eq!(added, 20);
    registry.settings.bytes = registry.state.bytes();
    assert_eq!(["small", "new"].map(|it| registry.register(it, record("ab")).is_ok()), [true, false]);
    registry.settings.bytes /= 2;
    assert_eq!(registry.register("small", record("abc")), Err(42205), "the reserve is bounded too");
}

#[test]
fn a_comparison_ends_when_its_caller_has_gone() {
    let mut registry = Registry::default();
    registry.register("s", record("a")).unwrap();
    let request =
        v1::CheckSchemaRequest { subject: "s".into(), definition: Some(record("ab")), version: None };
    assert_eq!(registry.view().until(&|| true).check(&request), Err(Refusal::TimedOut));
}
