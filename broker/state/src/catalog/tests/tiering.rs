//! The settings of tiered storage.

use super::*;

const ON: (&str, &str) = ("remote.storage.enable", "true");
const OFF: (&str, &str) = ("remote.storage.enable", "false");
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

/// The rejection of a change; empty if it is accepted.
fn rejection(control: &mut Control, topic: &str, set: &[(&str, &str)], unset: &[&str]) -> String {
    let Reply::AlterTopics(mut results) = control.ask(alter(topic, set, unset)).0 else { unreachable!() };
    results.remove(0).1.err().map(|refusal| refusal.to_string()).unwrap_or_default()
}

#[test]
fn contradictory_settings_are_rejected_in_any_order() {
    let mut control = Control::with_brokers(1);
    control.create_with("c", |topic| topic.configs = configs(&[COMPACT])).0.unwrap();
    assert!(rejection(&mut control, "c", &[ON], &[]).contains("both tiered and compacted"));
    assert!(rejection(&mut control, "__control", &[ON], &[]).contains("internal"));
    control.create_with("t", |topic| topic.configs = configs(&[ON, ("local.retention.ms", "10")])).0.unwrap();
    for (set, expected) in [
        (&[COMPACT][..], "both tiered and compacted"),
        (&[("retention.ms", "9")], "must not exceed retention.ms=9"),
        (&[("local.retention.ms", "-1")], "must not exceed retention.ms"),
        (&[("local.retention.bytes", "6"), ("retention.bytes", "5")], "must not exceed retention.bytes=5"),
        (&[("remote.log.copy.disable", "true")], "set it to -2"),
        (&[OFF], "remote.log.delete.on.disable=true"),
    ] {
        let text = rejection(&mut control, "t", set, &[]);
        assert!(text.contains(expected), "{set:?}: {text}");
    }
    assert!(rejection(&mut control, "t", &[], &[ON.0]).contains("remote.log.delete.on.disable=true"));
    assert_eq!(rejection(&mut control, "t", &[OFF, ("remote.log.delete.on.disable", "true")], &[]), "");
    assert!(rejection(&mut control, "t", &[COMPACT], &[]).contains("was tiered"));
}

#[test]
fn the_default_of_a_broker_does_not_apply_to_compacted_topics() {
    let mut control = Control::with_brokers(1);
    control.defaults = TopicDefaults::new(&configs(&[ON])).unwrap();
    control.create("t");
    control.create_with("c", |topic| topic.configs = configs(&[COMPACT])).0.unwrap();
    assert_eq!(
        ["t", "c"].map(|name| control.catalog.topic(name).unwrap().config.tiering.enabled),
        [true, false]
    );
}

#[test]
fn the_default_store_serves_only_one_broker() {
    let mut cluster = Control::with_brokers(2);
    cluster.defaults = TopicDefaults::default().with_private_store(true);
    assert!(cluster.create_with("t", |topic| topic.configs = configs(&[ON])).0.is_err());
    cluster.create("t");
    assert!(rejection(&mut cluster, "t", &[ON], &[]).contains("remote.url"));

    let mut single = Control { defaults: cluster.defaults, ..Control::with_brokers(1) };
    single.create_with("t", |topic| topic.configs = configs(&[ON])).0.unwrap();
    let join = |uuid| Request::RegisterNode(said(uuid, &format!("new{uuid}:7171")));
    assert!(
        matches!(single.ask_in_vain(join(2)), Reply::Done(Err(why)) if why.to_string().contains("remote.url"))
    );
    assert!(matches!(single.ask(join(1)).0, Reply::RegisterNode(_)));
    single.defaults = TopicDefaults::default();
    assert!(matches!(single.ask(join(2)).0, Reply::RegisterNode(_)));
}
