//! Topic annotations: compare-and-set, limits, and their lifetime.

use super::*;
use crate::limits::{ANNOTATION_OVERHEAD_BYTES, ANNOTATIONS_BYTES_MAX, TOPIC_ANNOTATIONS_BYTES_MAX};

fn change(id: TopicId, set: &[(&str, &str)], expected: &[(&str, &str)]) -> Box<AnnotationChange> {
    Box::new(AnnotationChange {
        id,
        name: "t".into(),
        set: configs(set),
        expected: configs(expected),
        limit: None,
    })
}

fn result((reply, _): (Reply, Vec<Delta>)) -> Result<Annotated, Refusal> {
    let Reply::Annotated(result) = reply else { panic!("{reply:?}") };
    result
}

#[test]
fn of_two_concurrent_changes_with_the_same_condition_only_the_first_applies() {
    let mut control = Control::with_brokers(1);
    let id = control.create("t").id;
    let request = |value| Request::Annotate(change(id, &[("a", value), (value, "x")], &[("a", "")]));
    let Plan::Propose { command: second, .. } = control.plan(request("2")) else { panic!("rejected") };
    let first = result(control.ask(request("1"))).unwrap();
    assert_eq!((first.applied, first.revision), (true, control.catalog.revision()));
    let second = Command::decode(&second.encode()).unwrap();
    assert_eq!(result(control.catalog.apply(second)), Ok(Annotated { applied: false, ..first }));
    control.ask(Request::Annotate(change(id, &[("a", "")], &[("a", "1")])));
    assert_eq!(*control.catalog.topic("t").unwrap().annotations, configs(&[("1", "x")]));
}

#[test]
fn annotations_last_as_long_as_their_topic() {
    let mut control = Control::with_brokers(1);
    let request = Request::Annotate(change(control.create("t").id, &[("a", "1")], &[]));
    for request in [request.clone(), alter("t", &[("retention.ms", "5")], &[]), grow("t", 1)] {
        control.ask(request);
    }
    control.catalog.rebuild(FIRST_NODE, &BTreeMap::new(), 1);
    assert_eq!(*control.catalog.topic("t").unwrap().annotations, configs(&[("a", "1")]));
    control.ask(delete(&["t"]));
    control.create("t");
    assert!(matches!(result(control.ask(request)), Err(Refusal::UnknownTopic { .. })));
    assert!(control.catalog.topic("t").unwrap().annotations.is_empty());
}

#[test]
fn annotations_are_limited_per_topic_and_in_total() {
    let mut control = Control::with_brokers(1);
    let count = ANNOTATIONS_BYTES_MAX / TOPIC_ANNOTATIONS_BYTES_MAX;
    let topics = (0..=count).map(|n| control.new_topic(&format!("t{n}"))).collect();
    let ids: Vec<_> = created(control.ask(create(topics)).0).into_iter().map(|t| t.unwrap().id).collect();
    let full = "x".repeat((TOPIC_ANNOTATIONS_BYTES_MAX - ANNOTATION_OVERHEAD_BYTES - 1) as usize);
    let mut set = |id, name, value| {
        let applied = control.catalog.apply(Command::Annotate(change(id, &[(name, value)], &[])));
        result(applied).map(drop).map_err(|refusal| refusal.to_string())
    };
    ids[1..].iter().for_each(|id| set(*id, "a", &full).unwrap());
    assert!(set(ids[1], "b", "x").unwrap_err().contains("per topic"));
    assert!(set(ids[0], "", "x").unwrap_err().contains("a name must be"));
    assert!(set(ids[0], "b", "x").unwrap_err().contains("all topics"));
    assert!(set(TopicId::CONTROL, "b", "x").unwrap_err().contains("internal"));
    set(ids[1], "a", "").unwrap();
    set(ids[0], "a", &full).unwrap();
}

#[test]
fn a_shard_history_has_a_reserve() {
    let mut control = Control::with_brokers(1);
    control.create("t");
    let set = |control: &mut Control, name: &str, bytes: usize| {
        let topic = control.catalog.topic("t").unwrap();
        let mut change = change(topic.id, &[(name, &"x".repeat(bytes))], &[]);
        change.limit = Some(control.catalog.annotation_limit(topic, &change.set, Default::default()));
        let Plan::Propose { command, .. } = control.plan(Request::Annotate(change)) else { return false };
        result(control.catalog.apply(Command::decode(&command.encode()).unwrap())).unwrap().applied
    };
    control.catalog.annotation_bytes = (16 << 20) - 100;
    assert!(set(&mut control, "label", 50) && !set(&mut control, "label", 100));
    assert!(!set(&mut control, "kinesis.shards", 9000), "a restored stream is new work");
    assert!(set(&mut control, "kinesis.shards", 100) && set(&mut control, "kinesis.shards", 9000));
    assert!(set(&mut control, "label", 10), "shrinking is always allowed");
}
