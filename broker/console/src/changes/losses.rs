//! What a change of a topic destroys, and which groups and queues read the topic.

use std::collections::BTreeSet;

use caudal_broker_api::topics::{Topic, topic_ref};
use caudal_display::topic_change::{
    AgeSearch, Contents, Loss, PartitionContents, SettingsChange, moved_keys,
};
use caudal_display::total::Total;
use caudal_proto::checksum::crc32c;
use caudal_proto::delay::FORWARD_TO;
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use maud::{Markup, html};
use tokio::time::timeout;

use crate::call::Call;
use crate::limits::{READ_PATIENCE, ROWS_PER_PAGE};
use crate::view::table::{numeric, table, text};
use crate::view::text::{bounded, count, plural, visible};

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

/// The topic's settings before and after these changes.
pub(super) fn settings_change(topic: &Topic, changes: &[v1::ConfigChange]) -> SettingsChange {
    let mut change =
        SettingsChange::new(topic.values.iter().map(|(key, value)| (key.as_str(), value.value.as_str())));
    for v1::ConfigChange { key, before, after } in changes {
        change.alter(key, before, after);
    }
    change
}

/// The records that the change deletes; `None` if there are none.
pub(super) async fn of_settings(call: &Call, topic: &Topic, change: &SettingsChange) -> Option<Loss> {
    if !change.retains_less() {
        return None;
    }

    let contents = contents(call, topic, change.retained_since(call.now_ms())).await.unwrap_or_default();
    change.loss(&topic.name, &contents)
}

/// What new partitions do to a compacted topic; `None` for other topics, and for an empty one.
pub(super) async fn of_new_partitions(call: &Call, topic: &Topic) -> Option<String> {
    if !topic.config.compacts {
        return None;
    }
    moved_keys(&topic.name, true, &contents(call, topic, None).await.unwrap_or_default())
}

/// `None` if a lookup fails.
async fn contents(call: &Call, topic: &Topic, since_ms: Option<i64>) -> Option<Contents> {
    let request = v1::GetStatisticsRequest { topic: topic.name.to_string(), ..Default::default() };
    let statistics = call.context.statistics(request).await.ok()?;
    let mut partitions = Vec::new();
    for reported in &statistics.partitions {
        let tiered_bytes = reported.remote.map_or(0, |remote| remote.bytes + remote.pending_bytes);
        partitions.push(PartitionContents {
            partition: reported.partition,
            log_start: reported.log_start,
            local_start: reported.local_start,
            retained_start: reported.log_start,
            end: reported.high_watermark,
            bytes: reported.bytes.max(tiered_bytes),
        });
    }

    if let Some(since_ms) = since_ms {
        let search = AgeSearch::new(&mut partitions, since_ms);
        timeout(READ_PATIENCE, search_by_age(call, topic, search)).await.ok()??;
    }

    let is_complete = partitions.len() == topic.partitions.len();
    Some(Contents { records: statistics.topics.first()?.records, partitions, is_complete })
}

/// `None` if a lookup fails.
async fn search_by_age(call: &Call, topic: &Topic, mut search: AgeSearch<'_>) -> Option<()> {
    let item = |(partition, offset): (i32, i64)| v1::ListOffsetsItem {
        topic: Some(topic_ref(&topic.name)),
        partition: Some(partition),
        at: Some(At::Offset(offset)),
    };

    loop {
        let items: Vec<_> = search.probes().into_iter().map(item).collect();
        if items.is_empty() {
            return Some(());
        }

        let request = v1::ListOffsetsRequest { items };
        for result in call.context.relay_list_offsets(request, READ_PATIENCE).await.ok()?.results {
            if result.error.is_some() {
                return None;
            }
            search.report(result.partition, Some(result.append_time_ms).filter(|ms| *ms >= 0));
        }
    }
}

/// The groups and queues that read the topic of the request, as far as the user may describe them.
#[derive(Default)]
pub(super) struct Readers {
    pub table: Markup,
    queues: BTreeSet<String>,
}

impl Readers {
    /// Binds a confirmation to the queues that were shown, because another one would lose its jobs unseen.
    pub(super) fn pin(&self) -> (&'static str, String) {
        let names = Vec::from_iter(self.queues.iter().map(String::as_str)).join("\n");
        ("queues", crc32c(names.as_bytes()).to_string())
    }
}

pub(super) async fn readers(call: &Call) -> Readers {
    let request = v1::GetStatisticsRequest { topic: call.topic.clone(), lags: true, ..Default::default() };
    let groups = call.context.statistics(request);
    let queues = call.queues();
    let queues = timeout(READ_PATIENCE, queues.list_queues(v1::ListQueuesRequest { with_lag: true }));
    let (groups, queues) = tokio::join!(groups, queues);
    let groups = groups.ok();
    let queues = queues.ok().and_then(Result::ok);
    let is_complete = groups.as_ref().is_some_and(|groups| groups.missing.is_empty())
        && queues.as_ref().is_some_and(|queues| queues.errors.is_empty());

    let mut names = BTreeSet::new();
    let mut rows = Vec::new();
    for group in groups.iter().flat_map(|groups| &groups.lags) {
        let lag = Total::exact(group.lag_records).partial_if(group.is_partial);
        rows.push([visible(&group.group_id), html! { "Group" }, bounded(lag, count)]);
    }
    for described in queues.iter().flat_map(|queues| &queues.queues) {
        let Some(queue) = &described.queue else { continue };
        if queue.topics.iter().any(|source| source.topic == call.topic && !source.deleted) {
            names.insert(queue.name.clone());
            rows.push([visible(&queue.name), html! { "Queue" }, bounded(described.lag.into(), count)]);
        }
        for (key, kind) in
            [(DEAD_LETTER_TOPIC, "Queue with dead letters here"), (FORWARD_TO, "Queue that forwards here")]
        {
            if queue.settings.get(key) == Some(&call.topic) {
                names.insert(queue.name.clone());
                rows.push([visible(&queue.name), html! { (kind) }, html! {}]);
            }
        }
    }

    let more = rows.len().saturating_sub(ROWS_PER_PAGE);
    rows.truncate(ROWS_PER_PAGE);
    let table = html! {
        @if !rows.is_empty() || !is_complete {
            div.card {
                (table("Readers", [text("Reader"), text("Kind"), numeric("Lag")], rows))
                @if more > 0 { p.blank { "And " (plural(more, "more reader")) "." } }
                @if !is_complete { p.blank { "This list may be incomplete, because a broker has not responded." } }
            }
        }
    };
    Readers { table, queues: names }
}
