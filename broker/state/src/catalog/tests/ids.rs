//! The settings for ids: their level, their window, and that no change makes a topic forget an id.

use caudal_proto::partitioner::Partitioner::{Crc32, Murmur2};

use super::key_index::{at_level, command, level_of, try_alter, try_create};
use super::*;
use crate::{FLOOR_LEVEL, Route};

const WINDOW: &str = "dedup.window.ms";
const SINCE: &str = "dedup.since.ms";
const ROUTES: &str = "dedup.routes";
const PARTITIONER: &str = "key.partitioner";

fn earlier_routes(control: &Control) -> Vec<Route> {
    control.catalog.topic("t").unwrap().earlier_routes()
}

#[test]
fn the_settings_need_level_5() {
    for setting in [(WINDOW, "5000"), (SINCE, "0"), (ROUTES, "murmur2/1")] {
        let mut control = at_level(FLOOR_LEVEL);
        control.create("t");
        let created = try_create(&mut control, "new", &[setting]);
        for rejected in [created, try_alter(&mut control, "t", &[setting], &[])] {
            assert!(rejected.unwrap_err().contains("caudal cluster upgrade"));
        }
        assert_eq!(level_of(&control, alter("t", &[("retention.ms", "1")], &[setting.0])), FLOOR_LEVEL);

        control.ask(Request::UseLevel(5));
        assert_eq!(level_of(&control, alter("t", &[setting], &[])), 5);
    }
}

#[test]
fn the_time_of_the_first_id_can_only_be_lowered() {
    let mut control = at_level(LEVEL);
    control.create("t");
    // Two brokers can receive a first id at once.
    let planned = command(&control, alter("t", &[(SINCE, "60")], &[]));

    for (value, expected) in
        [("-1", None), ("50", Some(50)), ("70", Some(50)), ("-1", Some(50)), ("40", Some(40))]
    {
        assert_eq!(try_alter(&mut control, "t", &[(SINCE, value)], &[]).unwrap().ids_since_ms, expected);
    }
    control.catalog.apply(planned);
    assert_eq!(try_alter(&mut control, "t", &[], &[SINCE]).unwrap().ids_since_ms, Some(40));
}

#[test]
fn a_topic_remembers_its_routes_from_its_first_id_on() {
    let mut control = at_level(LEVEL);
    control.create("t");
    control.ask(grow("t", 1));
    let described = control.catalog.topic("t").unwrap().describe();
    assert!(described.iter().all(|(name, _)| ![SINCE, ROUTES].contains(name)));

    // The first id arrives after the growth was planned.
    let planned = command(&control, grow("t", 1));
    try_alter(&mut control, "t", &[(SINCE, "0")], &[]).unwrap();
    control.catalog.apply(planned);
    assert_eq!(earlier_routes(&control), [(Murmur2, 2)]);

    try_alter(&mut control, "t", &[(PARTITIONER, "crc32")], &[]).unwrap();
    assert_eq!(earlier_routes(&control), [(Murmur2, 2), (Murmur2, 3)]);
    try_alter(&mut control, "t", &[], &[PARTITIONER]).unwrap();
    assert_eq!(earlier_routes(&control), [(Murmur2, 2), (Crc32, 3)]);
}

#[test]
fn routes_can_be_added_but_not_removed() {
    let mut control = at_level(LEVEL);
    try_create(&mut control, "t", &[(SINCE, "0"), (ROUTES, "crc32/1")]).unwrap();
    for value in ["crc32/2,crc32/1", "", "nonsense,crc32/0,other/1"] {
        try_alter(&mut control, "t", &[(ROUTES, value)], &[]).unwrap();
    }
    try_alter(&mut control, "t", &[], &[ROUTES]).unwrap();
    assert_eq!(earlier_routes(&control), [(Crc32, 1), (Crc32, 2)]);
}

#[test]
fn only_the_window_can_be_a_broker_default() {
    for setting in [(SINCE, "0"), (ROUTES, "murmur2/1")] {
        assert!(TopicDefaults::new(&configs(&[setting])).is_err());
    }

    let mut control = at_level(LEVEL);
    control.defaults = TopicDefaults::new(&configs(&[(WINDOW, "5000")])).unwrap();
    assert_eq!(try_create(&mut control, "t", &[]).unwrap().id_window_ms(), 5000);
}

#[test]
fn retention_and_the_compaction_deadline_shorten_the_window() {
    let mut control = at_level(LEVEL);
    let limits = [(WINDOW, "9000"), ("retention.ms", "7000"), ("max.compaction.lag.ms", "8000")];
    assert_eq!(try_create(&mut control, "t", &limits).unwrap().id_window_ms(), 7000);

    let compacted = try_alter(&mut control, "t", &[("cleanup.policy", "compact")], &[]).unwrap();
    assert_eq!(compacted.id_window_ms(), 8000);
}
