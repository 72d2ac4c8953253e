//! A group's progress in its partitions, for `describe`.

use caudal_client::administration::groups::GroupPartition;
use serde::Serialize;

use crate::table::Table;
use crate::tally::ErrorDocument;
use crate::values::show_duration;

#[derive(Serialize)]
pub(super) struct PartitionDocument {
    pub(super) topic: String,
    pub(super) partition: i32,
    member: Option<String>,
    committed: Option<i64>,
    committed_ms: Option<i64>,
    metadata: String,
    log_start: i64,
    high_watermark: i64,
    lag_records: Option<i64>,
    lag_ms: Option<i64>,
    pub(super) error: Option<ErrorDocument>,
}

impl PartitionDocument {
    /// All partitions except those of a deleted topic, which has no name any more: its committed offsets will be deleted soon.
    pub(super) fn all(partitions: Vec<GroupPartition>) -> Vec<PartitionDocument> {
        let there = partitions.into_iter().filter(|partition| !partition.topic.is_empty());
        there.map(PartitionDocument::new).collect()
    }

    /// The lag in records and in ms. An offset beyond the end of the log says nothing about it.
    pub(super) fn known_lag(&self) -> Option<(i64, i64)> {
        self.lag_records.zip(self.lag_ms).filter(|_| self.committed <= Some(self.high_watermark))
    }

    fn new(partition: GroupPartition) -> PartitionDocument {
        PartitionDocument {
            topic: partition.topic,
            partition: partition.partition,
            member: partition.member,
            committed: partition.committed,
            committed_ms: partition.committed_ms,
            metadata: partition.metadata,
            log_start: partition.log_start,
            high_watermark: partition.high_watermark,
            lag_records: partition.lag_records,
            lag_ms: partition.lag_ms,
            error: partition.error.as_ref().map(ErrorDocument::new),
        }
    }
}

/// The number of partitions that the group reads, and for which it has no committed offset.
pub(super) fn without_commit(partitions: &[GroupPartition]) -> usize {
    partitions.iter().filter(|partition| !partition.topic.is_empty() && partition.committed.is_none()).count()
}

/// An unknown value is a question mark; a missing one is a dash.
pub(super) fn partition_table(partitions: &[PartitionDocument]) -> Table {
    let columns = ["topic", "partition", "member", "committed", "end", "lag", "lag-time"];
    let mut table = Table::new(&columns).right(&[1, 3, 4, 5, 6]);
    for place in partitions {
        let known = place.lag_records.is_some();
        table.row([
            place.topic.clone(),
            place.partition.to_string(),
            place.member.clone().unwrap_or("-".to_owned()),
            place.committed.map_or("-".to_owned(), |offset| offset.to_string()),
            if known { place.high_watermark.to_string() } else { "?".to_owned() },
            place.known_lag().map_or("?".to_owned(), |(records, _)| records.to_string()),
            place.known_lag().map_or("?".to_owned(), |(_, ms)| show_duration(ms)),
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_said_of_a_topic_that_was_deleted() {
        let place = |topic: &str| {
            let mut place = GroupPartition::default();
            (place.topic, place.committed) = (topic.to_owned(), Some(5));
            place
        };
        let told = PartitionDocument::all(vec![place(""), place("orders")]);
        assert_eq!(told.iter().map(|place| place.topic.as_str()).collect::<Vec<_>>(), ["orders"]);
    }

    #[test]
    fn what_is_not_known_is_told_from_what_there_is_not() {
        let known = PartitionDocument {
            topic: "orders".into(),
            partition: 3,
            member: Some("m-1".into()),
            committed: Some(40),
            committed_ms: Some(5),
            metadata: String::new(),
            log_start: 0,
            high_watermark: 50,
            lag_records: Some(10),
            lag_ms: Some(200_000),
            error: None,
        };
        let unknown = PartitionDocument {
            topic: "orders".into(),
            member: None,
            committed: None,
            lag_records: None,
            lag_ms: None,
            metadata: String::new(),
            error: None,
            ..known
        };
        let text = partition_table(&[known, unknown]).render();
        let rows: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
        assert_eq!(rows[1], ["orders", "3", "m-1", "40", "50", "10", "3m20s"]);
        assert_eq!(rows[2], ["orders", "3", "-", "-", "?", "?", "?"]);
    }
}
