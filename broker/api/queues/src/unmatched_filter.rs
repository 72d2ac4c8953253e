//! Explains a queue whose filter has skipped every record, with one of these records as an example.

use caudal_broker_api::errors::shown;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Filter, Status};
use caudal_proto::batch::IndexedRecord;
use caudal_proto::timer::user_filter;
use caudal_proto::v1;
use tokio::time::timeout;

use super::chunks::Read;
use super::describe::Logs;
use super::limits::{DESCRIBE_WAIT, EXAMPLE_BYTES, EXAMPLE_HEADERS_MAX, EXAMPLE_OFFSETS};
use super::positions::topic_name;
use crate::QueueContext;

impl QueueContext {
    pub(super) async fn unmatched_filter(&self, status: &Status, logs: &Logs) -> Option<v1::QueueFinding> {
        let rules = &status.definition.rules;
        if rules.filter.is_empty() || status.totals.delivered > 0 || status.counts.ready > 0 {
            return None;
        }
        let filter = Filter::parse(&rules.filter).ok()?;
        let (read, next) = status.partitions.iter().find_map(|progress| {
            let partition = progress.position.partition;
            let from = logs.get(&(partition, progress.next))?.log_start.max(progress.next - EXAMPLE_OFFSETS);
            (from < progress.next).then_some((Read { partition, from, bytes: EXAMPLE_BYTES }, progress.next))
        })?;
        let text = if status.definition.has_delays() { user_filter(&rules.filter) } else { &rules.filter };
        let mut message = format!("The filter `{text}` has not matched any record yet.");
        let mut is_problem = false;
        let topic = topic_name(&status.definition, read.partition);
        // Header names are part of a record, so the permission to describe the queue is not enough.
        if self.api.may(Right::topic(Operation::Read, &topic))
            && let Ok(found) = timeout(DESCRIBE_WAIT, self.for_queues().chunks(rules, &[read])).await
            && let [Ok(Some(chunk))] = &found[..]
        {
            let batches = chunk.batches(read.from).iter().filter_map(|batch| batch.records.as_ref());
            let records = batches.flat_map(|batch| batch.records(read.from));
            if let Some(record) = records.take_while(|record| record.offset < next).last() {
                // The queue has started after this record, and nothing suggests that its filter is wrong.
                if filter.matches(&|name| record.header(name)) {
                    return None;
                }
                let place = format!("offset {} of {topic}:{}", record.offset, read.partition.number);
                message += &format!(" For example, it skips {place}, which has {}.", header_list(&record));
                is_problem = filter.matches(&|name| header_in_any_case(&record, name));
            }
        }
        if is_problem {
            message += " That record would match, but header names are case-sensitive.";
        }
        message += match status.definition.has_delays() || status.definition.forward_to().is_some() {
            true => " `caudal queue alter --filter` changes the filter.",
            false => " To change the filter, delete the queue and create it again.",
        };
        Some(v1::QueueFinding { kind: "filter_matches_nothing".to_owned(), message, is_problem })
    }
}

fn header_in_any_case<'a>(record: &IndexedRecord<'a>, name: &str) -> Option<&'a [u8]> {
    let actual = record.header_names().find(|actual| actual.eq_ignore_ascii_case(name.as_bytes()))?;
    record.header(str::from_utf8(actual).ok()?)
}

fn header_list(record: &IndexedRecord<'_>) -> String {
    let mut names = record.header_names();
    let mut listed = Vec::new();
    for name in names.by_ref().take(EXAMPLE_HEADERS_MAX) {
        listed.push(format!("{:?}", shown(&String::from_utf8_lossy(name))));
    }
    match names.count() {
        _ if listed.is_empty() => "no headers".to_owned(),
        0 => format!("the headers {}", listed.join(", ")),
        more => format!("the headers {} and {more} more", listed.join(", ")),
    }
}
