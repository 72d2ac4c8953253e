//! The flags of `create` and `alter` that stand for queue settings.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_proto::delay::{FORWARD_DELAY_MS, FORWARD_TO};
use caudal_proto::queue::{ALLOW_COMPACTED, DEAD_LETTER_TOPIC, IGNORE_TIMES};

use crate::failure::Failure;
use crate::values::{Pair, parse_duration};

#[derive(Debug, clap::Args)]
pub(super) struct Settings {
    /// Move records that are rejected or out of attempts to this existing topic [default for a new queue: QUEUE.dead, which is created]
    #[arg(long, value_name = "TOPIC", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    dead_letter_topic: Option<String>,
    /// Drop such records instead
    #[arg(long, conflicts_with = "dead_letter_topic")]
    drop_failed: bool,
    /// Accept compacted topics, in which a job disappears if a later one has the same key
    #[arg(long)]
    allow_compacted: bool,
    /// Deliver each job at once, whatever its header deliver-at says
    #[arg(long, conflicts_with = "forward_to")]
    ignore_times: bool,
    /// Delivery attempts, up to 100, or 0 for no limit [default: 5 with --dead-letter-topic, otherwise 0]
    #[arg(long, value_name = "N")]
    max_attempts: Option<u32>,
    /// Deliver a record again if its worker is silent for this long, 1s to 1h [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    lease: Option<Duration>,
    /// Delay before a retry: constant, or doubling from MIN to MAX [default: 1s:1m]
    #[arg(long, value_name = "MIN[:MAX]", value_parser = parse_backoff)]
    backoff: Option<(Duration, Duration)>,
    /// Delayed delivery: forward each record to this topic when it is due, instead of delivering it to workers
    #[arg(long, value_name = "TOPIC", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    forward_to: Option<String>,
    /// With --forward-to, a record without a delivery time is due this long after its timestamp [default: it becomes a dead letter]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    delay: Option<Duration>,
}

impl Settings {
    /// The annotations that the flags stand for.
    pub(super) fn annotations(&self) -> Vec<&'static str> {
        let flags = [(self.allow_compacted, ALLOW_COMPACTED), (self.ignore_times, IGNORE_TIMES)];
        flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name).collect()
    }

    /// These settings together with others, by their names.
    pub(super) fn with(self, others: Vec<Pair>) -> Result<BTreeMap<String, String>, Failure> {
        let ms = |duration: Duration| duration.as_millis().to_string();
        let flags = [
            pair(DEAD_LETTER_TOPIC, self.dead_letter_topic.or(self.drop_failed.then(String::new))),
            pair("share.delivery.count.limit", self.max_attempts.map(|attempts| attempts.to_string())),
            pair("share.record.lock.duration.ms", self.lease.map(ms)),
            pair("backoff.min.ms", self.backoff.map(|(min, _)| ms(min))),
            pair("backoff.max.ms", self.backoff.map(|(_, max)| ms(max))),
            pair(FORWARD_TO, self.forward_to),
            pair(FORWARD_DELAY_MS, self.delay.map(ms)),
        ];
        let mut settings = BTreeMap::new();
        for Pair { key, value } in flags.into_iter().flatten().chain(others) {
            if settings.insert(key.clone(), value).is_some() {
                return Err(Failure::usage(format!("{key} is set twice: remove one of the flags")));
            }
        }
        Ok(settings)
    }
}

pub(super) fn pair(key: &str, value: Option<String>) -> Option<Pair> {
    value.map(|value| Pair { key: key.to_owned(), value })
}

fn parse_backoff(text: &str) -> Result<(Duration, Duration), String> {
    let (min, max) = text.split_once(':').unwrap_or((text, text));
    let parse = |text| parse_duration(text).map_err(|error| error.to_string());
    let (min, max) = (parse(min)?, parse(max)?);
    if min > max {
        return Err("the minimum is greater than the maximum: use MIN:MAX, such as 1s:1m".to_owned());
    }
    Ok((min, max))
}
