//! The settings of the key index: their level, their defaults, and the changes that they rule out.

use super::*;
use crate::{FLOOR_LEVEL, TopicConfig};

const INDEX: (&str, &str) = ("key.index", "true");
const CRC32: (&str, &str) = ("key.partitioner", "crc32");
const TIERED: (&str, &str) = ("remote.storage.enable", "true");

pub(super) fn at_level(level: u32) -> Control {
    let mut control = Control::with_brokers(1);
    control.ask(Request::UseLevel(level));
    control
}

pub(super) fn try_create(
    control: &mut Control,
    name: &str,
    set: &[(&str, &str)],
) -> Result<TopicConfig, String> {
    let created = control.create_with(name, |topic| topic.configs = configs(set)).0;
    created.map(|_| config_of(control, name)).map_err(|refusal| refusal.to_string())
}

pub(super) fn try_alter(
    control: &mut Control,
    name: &str,
    set: &[(&str, &str)],
    unset: &[&str],
) -> Result<TopicConfig, String> {
    let Reply::AlterTopics(mut results) = control.ask(alter(name, set, unset)).0 else { unreachable!() };
    results.remove(0).1.map(|_| config_of(control, name)).map_err(|refusal| refusal.to_string())
}

fn config_of(control: &Control, name: &str) -> TopicConfig {
    *control.catalog.topic(name).unwrap().config
}

pub(super) fn command(control: &Control, request: Request) -> Command {
    let Plan::Propose { command, .. } = control.plan(request) else { panic!("nothing is proposed") };
    command
}

pub(super) fn level_of(control: &Control, request: Request) -> u32 {
    Command::decode_with_level(&command(control, request).encode()).unwrap().1
}

#[test]
fn both_settings_need_level_5() {
    for setting in [INDEX, CRC32, ("key.index", "false")] {
        let mut control = at_level(FLOOR_LEVEL);
        control.create("t");
        assert!(try_create(&mut control, "new", &[setting]).unwrap_err().contains("caudal cluster upgrade"));
        assert!(
            try_alter(&mut control, "t", &[setting], &[]).unwrap_err().contains("caudal cluster upgrade")
        );
        assert_eq!(level_of(&control, alter("t", &[("retention.ms", "1")], &[setting.0])), FLOOR_LEVEL);

        control.ask(Request::UseLevel(5));
        let topic = NewTopic { replicas: Some(1), configs: configs(&[setting]), ..control.new_topic("new") };
        assert_eq!(level_of(&control, create(vec![topic])), 5);
        assert_eq!(level_of(&control, alter("t", &[setting], &[])), 5);
    }
}

#[test]
fn an_indexed_topic_rejects_partitions_even_if_they_were_planned_before() {
    let mut control = at_level(LEVEL);
    control.create("t");
    let planned = command(&control, grow("t", 1));
    try_alter(&mut control, "t", &[INDEX], &[]).unwrap();

    let Plan::Answer(rejection) = control.plan(grow("t", 1)) else { panic!("the growth is proposed") };
    assert!(matches!(rejection, Reply::AddPartitions(Err(Refusal::InvalidPartitions { asked: 2, .. }))));
    assert_eq!(control.catalog.apply(planned), (rejection, Vec::new()));

    try_alter(&mut control, "t", &[], &[INDEX.0]).unwrap();
    assert_eq!(control.ask(grow("t", 1)).0, Reply::AddPartitions(Ok(2)));
}

#[test]
fn the_index_and_tiered_storage_exclude_each_other() {
    let mut control = at_level(LEVEL);
    assert!(try_create(&mut control, "both", &[INDEX, TIERED]).unwrap_err().contains("tiered storage"));

    control.defaults = TopicDefaults::new(&configs(&[TIERED])).unwrap();
    assert!(!try_create(&mut control, "indexed", &[INDEX]).unwrap().tiering.enabled);
    assert!(try_alter(&mut control, "indexed", &[TIERED], &[]).unwrap_err().contains("tiered storage"));

    control.create("t");
    let disable = [(TIERED.0, "false"), ("remote.log.delete.on.disable", "true")];
    try_alter(&mut control, "t", &disable, &[]).unwrap();
    assert!(try_alter(&mut control, "t", &[INDEX], &[]).unwrap_err().contains("was tiered"));
}

#[test]
fn only_the_partitioner_can_be_a_broker_default() {
    assert!(TopicDefaults::new(&configs(&[INDEX])).unwrap_err().to_string().contains("for each topic"));
    assert!(TopicDefaults::new(&configs(&[CRC32])).is_ok());
}

#[test]
fn an_indexed_topic_keeps_its_records_unless_it_has_a_limit_of_its_own() {
    let mut control = at_level(LEVEL);
    control.defaults =
        TopicDefaults::new(&configs(&[("retention.ms", "5"), ("retention.bytes", "6")])).unwrap();
    let limits =
        |config: Result<TopicConfig, String>| config.map(|it| (it.retention_ms, it.retention_bytes)).unwrap();

    assert_eq!(limits(try_create(&mut control, "kept", &[INDEX])), (None, None));
    assert_eq!(limits(try_alter(&mut control, "kept", &[], &[INDEX.0])), (None, None));
    assert_eq!(limits(try_create(&mut control, "own", &[INDEX, ("retention.ms", "9")])), (Some(9), None));
    assert_eq!(limits(try_alter(&mut control, "own", &[], &["retention.ms"])), (None, None));
    assert_eq!(limits(try_alter(&mut control, "own", &[], &["retention.ms", INDEX.0])), (Some(5), None));

    control.create("later");
    assert_eq!(limits(try_alter(&mut control, "later", &[INDEX], &[])), (Some(5), Some(6)));
    assert_eq!(
        limits(try_create(&mut control, "copy", &[INDEX, ("import.source", "x")])),
        (Some(5), Some(6))
    );
}
