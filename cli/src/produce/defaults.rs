//! The values that the command line gives for all records.

use std::sync::Once;

use caudal_client::{NewHeader, NewRecord};
use caudal_proto::delay::{DELIVER_AT, is_deliver_at};

use super::Args;
use super::due::{Due, shortened_delay};
use crate::context::tell;
use crate::format::Input;

pub(super) struct Defaults {
    topic: String,
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    headers: Vec<(String, Option<Vec<u8>>)>,
    tombstone: bool,
    due: Option<Due>,
    delay_warning: Once,
}

impl Defaults {
    pub(super) fn new(args: &Args) -> Defaults {
        Defaults {
            topic: args.topic.clone(),
            partition: args.partition,
            key: args.key.clone().map(String::into_bytes),
            headers: args
                .headers
                .iter()
                .map(|pair| (pair.key.clone(), Some(pair.value.clone().into())))
                .collect(),
            tombstone: args.tombstone,
            due: args.deliver_at,
            delay_warning: Once::new(),
        }
    }

    pub(super) fn complete(&self, input: &mut Input) {
        input.partition = input.partition.or(self.partition);
        if input.key.is_none() {
            input.key.clone_from(&self.key);
        }
        if self.tombstone && input.value.as_ref().is_some_and(Vec::is_empty) {
            input.value = None;
        }
        if !self.headers.is_empty() {
            let parsed = std::mem::take(&mut input.headers);
            input.headers = self.headers.iter().cloned().chain(parsed).collect();
        }
        if let Some(due) = self.due {
            input.headers.retain(|(name, _)| !is_deliver_at(name));
            input.headers.push((DELIVER_AT.to_owned(), Some(due.time_ms().to_string().into_bytes())));
        } else if let Some(warning) = shortened_delay(input) {
            self.delay_warning.call_once(|| tell(&warning));
        }
    }

    /// The SDK's view of a completed input.
    pub(super) fn record<'a>(&'a self, input: &'a Input, headers: &'a [NewHeader<'a>]) -> NewRecord<'a> {
        let mut record = NewRecord::to(input.topic.as_deref().unwrap_or(&self.topic)).headers(headers);
        record.partition = input.partition;
        record.key = input.key.as_deref();
        record.value = input.value.as_deref();
        record.timestamp_ms = input.timestamp;
        record
    }
}

pub(super) fn headers(input: &Input) -> Vec<NewHeader<'_>> {
    input.headers.iter().map(|(key, value)| NewHeader { key, value: value.as_deref() }).collect()
}

/// The topics that the records name themselves, with repetitions.
pub(super) fn topics(inputs: &[Input]) -> Vec<&str> {
    inputs.iter().filter_map(|input| input.topic.as_deref()).collect()
}

/// The bytes of the key and the value.
pub(super) fn size(input: &Input) -> u64 {
    (input.key.as_ref().map_or(0, Vec::len) + input.value.as_ref().map_or(0, Vec::len)) as u64
}
