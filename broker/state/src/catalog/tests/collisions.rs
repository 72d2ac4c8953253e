//! Topic names that differ only in `.` and `_`.

use super::*;
use crate::FLOOR_LEVEL;

fn collides_with(result: &Result<CreatedTopic, Refusal>, other: &str) -> bool {
    matches!(result, Err(Refusal::InvalidTopicName { why, .. }) if why.contains(&format!("topic {other:?}")))
}

/// Plans both creations before either is applied.
fn create_concurrently(control: &mut Control, names: [&str; 2]) -> [Result<CreatedTopic, Refusal>; 2] {
    let topics = names.map(|name| NewTopic { replicas: Some(1), ..control.new_topic(name) });
    topics.map(|topic| control.plan(create(vec![topic]))).map(|plan| {
        let Plan::Propose { command, .. } = plan else { panic!("{plan:?}") };
        let bytes = command.encode();

        // The second byte is the level.
        assert_eq!(u32::from(bytes[1]), control.catalog.level_in_use());
        created(control.catalog.apply(Command::decode(&bytes).unwrap()).0).remove(0)
    })
}

#[test]
fn every_other_spelling_is_rejected_until_the_topic_is_deleted() {
    let mut control = Control::with_brokers(1);
    for name in ["a.b_c", "a.b", "a_b_c_d", "a-b.c", "A.b.c", "a.b.cc", "a.b..c"] {
        control.create(name);
    }

    for name in ["a.b.c", "a_b.c", "a_b_c"] {
        assert!(collides_with(&control.create_with(name, |_| {}).0, "a.b_c"), "{name}");
    }

    control.ask(delete(&["a.b_c"]));
    control.create("a_b_c");
}

#[test]
fn the_longest_name_of_separators_is_checked() {
    let mut control = Control::with_brokers(1);
    let dots = ".".repeat(249);
    control.create(&dots);

    assert!(collides_with(&control.create_with(&"_".repeat(249), |_| {}).0, &dots));
}

#[test]
fn the_second_name_of_a_request_is_rejected_even_in_a_validation() {
    let mut control = Control::with_brokers(1);
    for validate_only in [true, false] {
        let topics = vec![control.new_topic("a_b"), control.new_topic("a.b")];
        let request = Request::CreateTopics { topics, if_not_exists: true, validate_only };
        let results = created(control.ask(request).0);

        assert!(results[0].is_ok() && collides_with(&results[1], "a_b"), "{results:?}");
    }
}

#[test]
fn concurrent_creations_collide_from_level_5_and_older_logs_replay() {
    let mut control = Control::with_brokers(1);
    control.ask(Request::UseLevel(FLOOR_LEVEL));
    assert!(create_concurrently(&mut control, ["a.b", "a_b"]).iter().all(Result::is_ok));

    control.ask(Request::UseLevel(LEVEL));
    let [first, second] = create_concurrently(&mut control, ["c.d", "c_d"]);
    assert!(first.is_ok() && collides_with(&second, "c.d"), "{second:?}");
    assert_eq!(control.catalog.colliding_names(), [["a.b", "a_b"]]);

    // An application that creates its topics at every start keeps working.
    let topics = vec![control.new_topic("a.b"), control.new_topic("a_b")];
    let request = Request::CreateTopics { topics, if_not_exists: true, validate_only: false };
    assert!(created(control.ask_in_vain(request)).into_iter().all(|result| result.unwrap().existed));
}

#[test]
fn a_topic_that_cannot_have_another_name_is_created() {
    let mut control = Control::with_brokers(1);
    control.ask(Request::UseLevel(LEVEL));
    for name in ["a.b", "_.audit", "_.schemas", "q_redriven"] {
        control.create(name);
    }

    control.create_with("a_b", |topic| topic.configs = configs(&[("import.source", "backup")])).0.unwrap();
    control.create("__audit");
    control.create("q.redriven");
    control.ask(Request::CreateSchemasTopic);

    assert_eq!(control.catalog.colliding_names().len(), 4);
}
