//! The topic settings for the ids of records. The broker maintains two of them, and no change can make it forget an id.

use caudal_proto::partitioner::Partitioner;

use super::keys::{Accepts, TopicKey, acts_where_set};
use super::{ConfigSource, ConfigValue, TopicConfig, Values};
use crate::topic::Topic;

/// The setting that marks a topic as having ids.
pub const IDS_SINCE: &str = "dedup.since.ms";

pub(super) const WINDOW_MS_DEFAULT: i64 = 7 * 24 * 60 * 60 * 1000;

/// The most earlier routes that a topic remembers.
const ROUTES_MAX: usize = 32;

pub(super) const WINDOW: TopicKey = acts_where_set(
    "dedup.window.ms",
    "604800000",
    Accepts::Integer(1000, i64::MAX),
    |config, ms| config.dedup_window_ms = ms,
    "For how long a record with an id is stored only once, measured from its append. Retention and \
     max.compaction.lag.ms can shorten that.",
);

pub(super) const SINCE: TopicKey = acts_where_set(
    IDS_SINCE,
    "-1",
    Accepts::Integer(-1, i64::MAX),
    |config, ms| config.ids_since_ms = (ms >= 0).then_some(ms),
    "Set by the broker when the topic receives its first id: records that were appended earlier have none. It can only \
     be lowered.",
);

pub(super) const ROUTES: TopicKey = acts_where_set(
    "dedup.routes",
    "",
    Accepts::Identifier(1024),
    |_, _| {},
    "Set by the broker: the earlier partitioners and partition counts of a topic with ids, by which a retry finds its \
     original.",
);

/// How keys are assigned to partitions: a partitioner, and a partition count.
pub type Route = (Partitioner, i32);

/// Whether the broker sets this, and not users.
pub fn is_maintained_setting(name: &str) -> bool {
    name == SINCE.name || name == ROUTES.name
}

impl TopicConfig {
    /// For how long an id is remembered, unless its record is deleted for its size or by a trim.
    pub fn id_window_ms(&self) -> i64 {
        let retention_ms = self.retention_ms.filter(|_| self.deletes);
        let compaction_ms = self.compacts.then_some(self.compaction.max_lag_ms);
        retention_ms.into_iter().chain(compaction_ms).fold(self.dedup_window_ms, i64::min)
    }
}

impl Topic {
    pub fn route(&self) -> Route {
        (self.config.partitioner, self.partition_count())
    }

    /// The other routes by which records with ids may have been written.
    pub fn earlier_routes(&self) -> Vec<Route> {
        let text = self.values.get(ROUTES.name).map_or("", |routes| &routes.value);
        parse_routes(text).filter(|route| *route != self.route()).collect()
    }
}

fn parse_routes(text: &str) -> impl Iterator<Item = Route> {
    text.split(',').filter_map(|route| {
        let (name, count) = route.split_once('/')?;
        Some((Partitioner::from_name(name)?, count.parse().ok().filter(|count| *count > 0)?))
    })
}

fn add_routes(values: &mut Values, added: impl Iterator<Item = Route>) {
    let mut routes: Vec<Route> = parse_routes(values.get(ROUTES.name).map_or("", |it| &it.value)).collect();
    for route in added {
        if !routes.contains(&route) {
            routes.push(route);
        }
    }
    if routes.is_empty() {
        return;
    }

    let newest = routes.iter().skip(routes.len().saturating_sub(ROUTES_MAX));
    let texts: Vec<String> =
        newest.map(|(partitioner, count)| format!("{}/{count}", partitioner.name())).collect();
    values
        .insert(ROUTES.name.to_owned(), ConfigValue { value: texts.join(","), source: ConfigSource::Topic });
}

/// Remembers the route of a topic with ids, before it changes.
pub(crate) fn remember_route(topic: &Topic, values: &mut Values) {
    if topic.config.ids_since_ms.is_some() {
        add_routes(values, std::iter::once(topic.route()));
    }
}

/// Sets a [maintained](is_maintained_setting) value, as far as that forgets nothing.
pub(crate) fn set_maintained(values: &mut Values, name: &str, value: &ConfigValue) {
    if name == ROUTES.name {
        return add_routes(values, parse_routes(&value.value));
    }

    let time = |value: &ConfigValue| value.value.parse::<u64>().ok();
    let current = values.get(SINCE.name).and_then(time);
    if time(value).is_some_and(|since| current.is_none_or(|current| since < current)) {
        values.insert(SINCE.name.to_owned(), value.clone());
    }
}
