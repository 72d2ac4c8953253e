//! Metrics of requests, batches and connections, with their durations.

use std::collections::BTreeMap;
use std::fmt;

use caudal_broker_runtime::meters::histogram::Reading;
use caudal_broker_runtime::meters::requests::{OK, OTHER, OUTCOMES};
use caudal_broker_runtime::meters::{Meters, ShardMeter};
use caudal_kafka::Api;
use caudal_proto::v1::Reason;

use super::{Relaxed, Writer, expected, f};
use crate::monitor::RunningBroker;
use crate::writer::{NONE, Samples};

pub(super) fn write(meters: &Meters, writer: &mut Writer<'_>) -> fmt::Result {
    let methods = meters.shards.first().map_or(&[][..], |shard| shard.requests.methods());
    let mut all = Vec::new();
    for (place, method) in methods.iter().enumerate() {
        let (mut outcomes, mut durations) = ([0; OUTCOMES], Reading::default());
        meters.shards.iter().for_each(|shard| shard.requests.add_to(place, &mut outcomes, &mut durations));
        all.push((method, outcomes, durations));
    }
    writer.family(&f::REQUESTS, |samples| {
        all.iter().try_for_each(|(method, outcomes, _)| {
            let is_expected = |outcome| expected::of_request(&method.service, outcome);
            counted(samples, Some(("method", method.name.as_str())), outcomes, is_expected)
        })
    })?;
    writer.family(&f::REQUEST_SECONDS, |samples| {
        let mut called = all.iter().filter(|(_, _, durations)| durations.count() > 0);
        called.try_for_each(|(method, _, durations)| {
            samples.add_histogram(&[("method", method.name.as_str())], durations)
        })
    })?;
    let mut batches = [0; OUTCOMES];
    meters.shards.iter().for_each(|shard| shard.batches.add_to(&mut batches));
    writer.family(&f::BATCHES, |samples| counted(samples, None, &batches, expected::of_batch))?;
    let mut commits = Reading::default();
    meters.shards.iter().for_each(|shard| commits.add(&shard.commits.read()));
    writer.family(&f::COMMIT_SECONDS, |samples| samples.add_histogram(&NONE, &commits))?;
    writer.family(&f::ROUND_SECONDS, |samples| samples.add_histogram(&NONE, &meters.rounds.read()))?;
    let journal = *meters.journal.lock();
    let stats = journal.unwrap_or_default();
    writer.one(&f::JOURNAL_ENABLED, f64::from(journal.is_some()))?;
    writer.one(&f::JOURNAL_BYTES, stats.live_bytes as f64)?;
    writer.one(&f::JOURNAL_WRITES, stats.writes as f64)?;
    writer.one(&f::JOURNAL_OVERFLOWS, stats.overflows as f64)?;
    write_kafka(meters, writer)?;
    let sum = |read: &dyn Fn(&ShardMeter) -> f64| meters.shards.iter().map(|shard| read(shard)).sum::<f64>();
    writer.one(&f::OPEN_REQUESTS, sum(&|shard| shard.open_requests.load(Relaxed) as f64))?;
    writer.one(&f::CONNECTIONS, sum(&|shard| shard.connections.load(Relaxed) as f64))?;
    writer.one(&f::ACCEPTED, sum(&|shard| shard.accepted.load(Relaxed) as f64))?;
    writer.family(&f::STALLED, |samples| {
        samples.add(&[("at", "response")], sum(&|shard| shard.stalled.load(Relaxed) as f64))?;
        samples.add(&[("at", "socket")], sum(&|shard| shard.stuck.load(Relaxed) as f64))
    })
}

pub(super) fn write_webhooks(broker: &RunningBroker, writer: &mut Writer<'_>) -> fmt::Result {
    let is_expected = |outcome| expected::of_request("ProduceService", outcome);
    writer.family(&f::WEBHOOK_DELIVERIES, |samples| {
        for endpoint in broker.context.webhooks().all() {
            counted(samples, Some(("endpoint", endpoint.name())), &endpoint.outcomes(), is_expected)?;
        }
        Ok(())
    })
}

fn write_kafka(meters: &Meters, writer: &mut Writer<'_>) -> fmt::Result {
    let (mut durations, mut connections) = (BTreeMap::new(), BTreeMap::new());
    for shard in &meters.shards {
        shard.kafka.add_durations(&mut durations);
        shard.kafka.add_connections(&mut connections);
    }
    writer.family(&f::KAFKA_SECONDS, |samples| {
        let mut known = durations.iter().filter_map(|(key, read)| Some((Api::from_key(*key)?, read)));
        known.try_for_each(|(api, read)| samples.add_histogram(&[("request", &*format!("{api:?}"))], read))
    })?;
    writer.family(&f::KAFKA_CONNECTIONS, |samples| {
        connections.iter().try_for_each(|((client, version), count)| {
            samples.add(&[("client", &**client), ("version", &**version)], *count as f64)
        })
    })
}

/// Writes successes and expected outcomes always, other outcomes once they have occurred.
fn counted(
    samples: &mut Samples<'_>,
    label: Option<(&str, &str)>,
    outcomes: &[u64; OUTCOMES],
    is_expected: impl Fn(usize) -> bool,
) -> fmt::Result {
    let is_shown = |outcome, count| outcome == OK || count > 0 || is_expected(outcome);
    for (outcome, count) in outcomes.iter().enumerate().filter(|(outcome, count)| is_shown(*outcome, **count))
    {
        let name = name(outcome);
        match label {
            Some(label) => samples.add(&[label, ("outcome", name)], *count as f64)?,
            None => samples.add(&[("outcome", name)], *count as f64)?,
        }
    }
    Ok(())
}

fn name(outcome: usize) -> &'static str {
    match outcome {
        OK => "OK",
        OTHER => "OTHER",
        reason => i32::try_from(reason)
            .ok()
            .and_then(|number| Reason::try_from(number).ok())
            .map_or("OTHER", |reason| reason.as_str_name()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_are_called_as_the_errors_page_calls_them() {
        assert_eq!((name(OK), name(OTHER), name(126)), ("OK", "OTHER", "OTHER"));
        assert_eq!(name(Reason::NotLeader as usize), "NOT_LEADER");
    }
}
