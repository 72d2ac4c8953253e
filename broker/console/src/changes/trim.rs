//! Deletes the oldest records of a topic.

use caudal_broker_api::access::Operation;
use caudal_broker_api::errors::partition_error;
use caudal_display::time::show_time;
use caudal_display::topic_change::future_trim;
use caudal_proto::v1;
use caudal_proto::v1::trim_topic_request::Before;
use futures_util::{StreamExt, stream};
use maud::{Markup, html};

use super::{Change, Command, Effect, Offsets, TIME_HINT, Target, losses, partition_table};
use crate::call::Call;
use crate::limits::PARTITIONS_AT_ONCE;
use crate::reply::{Failure, Outcome};
use crate::view::table::{numeric, text};
use crate::view::text::{count, known, plural, sentence};
use crate::view::widgets::{Tone, message};

pub(crate) async fn handle(call: &Call) -> Outcome {
    let target = Target::find(call, Operation::Delete)?;
    let field = |name, label| call.parameters.field(name, label);
    let fields = html! {
        (field("before", "Delete records before").select(&[("time", "A time"), ("offset", "An offset")]))
        (field("time", "Time").only_if("time").placeholder("-7d").hint(TIME_HINT).input())
        (field("offset", "Offset").only_if("offset").hint("The record at this offset is kept.").input())
        (field("partition", "Partition").placeholder("All").input())
    };
    let change = Change::of_topic(call, "Trim records", "/trim", Some(fields));
    change.respond(|validate_only| run(call, &target, validate_only)).await
}

async fn run(call: &Call, target: &Target, validate_only: bool) -> Result<Effect, Failure> {
    let partition = call.parameters.number("partition", "partition")?;
    let command = Command::new("topic trim").option_if("--partition", partition);
    let mut pinned = vec![target.pin.clone()];
    let mut warning = None;
    let (before, command) = if call.parameters.text("before") == "offset" {
        let offset = call.parameters.required("offset", "offset")?;
        (Before::BeforeOffset(offset), command.option("--before-offset", offset))
    } else {
        let ms = call.parameters.time("time", call.now_ms())?;
        pinned.push(("time", show_time(ms)));
        warning = future_trim(ms, call.now_ms());
        (Before::BeforeTimestampMs(ms), command.option("--before-time", show_time(ms)))
    };

    let (mut results, offsets) = plan(call, target, partition, before).await?;
    pinned.push(offsets.pin());
    if !validate_only {
        offsets.check(&call.parameters)?;
        let trims: Vec<_> = results.into_iter().map(|planned| trim(call, target, planned)).collect();
        results = stream::iter(trims).buffered(PARTITIONS_AT_ONCE).collect().await;
    }

    let failed = results.iter().filter(|result| result.error.is_some()).count();
    if failed == results.len() {
        Failure::check(results.first().and_then(|result| result.error.clone()))?;
    }
    results.sort_by_key(|result| result.error.is_none());
    let deleted: i64 = results.iter().map(|result| result.log_start_after - result.log_start_before).sum();
    let mut what = format!("{} from topic {}.", plural(deleted, "record"), call.topic);
    if failed > 0 {
        what += &format!(" {} cannot be trimmed.", plural(failed, "partition"));
    }

    let columns =
        [text("Partition"), numeric("Start offset"), numeric("New start offset"), numeric("Records deleted")];
    let readers = if validate_only { Some(losses::readers(call).await) } else { None };
    let effect = Effect {
        details: html! {
            @if let Some(warning) = warning.filter(|_| validate_only) { (message(Tone::Warning, &warning)) }
            (partition_table(columns, results.iter().map(row)))
            @if let Some(readers) = readers { (readers.table) }
        },
        confirm: Some(call.topic.clone()),
        pinned,
        next: vec![("Open topic", call.options.topic_url(&call.topic, ""))],
        tone: if failed > 0 { Tone::Bad } else { Tone::Good },
        ..Effect::new(
            format!("This permanently deletes {what}"),
            format!("Deleted {what}"),
            command.on(&call.topic),
        )
    };
    Ok(effect.unless(deleted == 0 && failed == 0, "there are no records before that position"))
}

/// A dry run that goes no further than the submitted preview.
async fn plan(
    call: &Call,
    target: &Target,
    partition: Option<i32>,
    before: Before,
) -> Result<(Vec<v1::TrimResult>, Offsets), Failure> {
    let name = call.topic.clone();
    let request = v1::TrimTopicRequest { name, partition, before: Some(before), validate_only: true };
    let mut results = target.context.trim_topic(request).await?.results;

    // A topic only gains partitions, so their number identifies them.
    let starts = results.iter().map(|result| result.error.is_none().then_some(result.log_start_after));
    let offsets = Offsets::new(&call.parameters, results.len() as u32, starts.collect());

    for (result, start) in results.iter_mut().zip(&offsets.each) {
        result.log_start_after = start.unwrap_or(0).max(result.log_start_before);
        if start.is_none() && result.error.is_none() {
            let message = "left alone, because it could not be trimmed at the time of the preview".to_owned();
            result.error = Some(v1::PartitionError { message, ..Default::default() });
        }
    }
    Ok((results, offsets))
}

/// Trims one partition to its planned start.
async fn trim(call: &Call, target: &Target, planned: v1::TrimResult) -> v1::TrimResult {
    if planned.error.is_some() || planned.log_start_after == planned.log_start_before {
        return planned;
    }

    let partition = planned.partition;
    let request = v1::TrimTopicRequest {
        name: call.topic.clone(),
        partition: Some(partition),
        before: Some(Before::BeforeOffset(planned.log_start_after)),
        validate_only: false,
    };
    match target.context.trim_topic(request).await {
        Ok(mut response) => response.results.pop().expect("invariant: each partition has a result"),
        Err(refusal) => {
            v1::TrimResult { partition, error: Some(partition_error(&refusal)), ..Default::default() }
        }
    }
}

fn row(result: &v1::TrimResult) -> [Markup; 4] {
    let number = |number: i64| known(result.error.is_none().then(|| count(number)));
    [
        html! { (result.partition) @if let Some(error) = &result.error { div.notable { (sentence(&error.message)) } } },
        number(result.log_start_before),
        number(result.log_start_after),
        number(result.log_start_after - result.log_start_before),
    ]
}
