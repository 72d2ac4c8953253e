//! Moves a queue to another position, and deletes a queue.

use caudal_broker_api::access::Operation;
use caudal_display::time::show_time;
use caudal_display::topic_change::UNCOUNTED;
use caudal_proto::timer::{DELAYS_ANNOTATION, SEEK_CANCELS, SEEK_DUPLICATES};
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;
use maud::{Markup, html};

use super::seek::{as_previewed, row};
use super::{Change, Command, Effect, TIME_HINT, partition_table};
use crate::call::Call;
use crate::reply::{Failure, Outcome};
use crate::view::layout::Section;
use crate::view::table::{numeric, text};
use crate::view::text::{count, known, plural};
use crate::view::widgets::{Tone, message, notice};

const POSITIONS: [(&str, &str); 3] = [("start", "The oldest record"), ("end", "The end"), ("time", "A time")];

pub(super) fn change<'a>(call: &'a Call, title: &'a str, page: &str, fields: Option<Markup>) -> Change<'a> {
    let name = call.parameters.text("id");
    let url = |page| call.options.queue_url(name, page);
    let parents = vec![("Queues".to_owned(), call.options.url("/queues")), (name.to_owned(), url(""))];
    Change { call, section: Section::Queues, title, parents, action: url(page), fields, is_harmless: false }
}

/// Changes if the queue is altered or created again, but not with its progress: its receivers may keep running.
fn pin(queue: &v1::Queue) -> (&'static str, String) {
    ("revision", format!("{}-{}", queue.created_ms, queue.revision))
}

pub(crate) async fn delete(call: &Call) -> Outcome {
    let name = call.parameters.text("id");
    let run = |validate_only| async move {
        let waiting = if validate_only { waiting_jobs(call, name).await } else { 0 };
        let request = v1::DeleteQueueRequest { queue: name.to_owned(), validate_only };
        let queue = call.queues().delete_queue(request).await?;
        let topics = match &queue.deleted_topics[..] {
            [] => "Its topics keep their records.".to_owned(),
            own => format!(
                "Its internal topics {} are deleted too, and the others keep their records.",
                own.join(", ")
            ),
        };
        let will =
            format!("This permanently deletes queue {name} with its settings and its progress. {topics}");
        Ok(Effect {
            at_stake: waiting,
            details: html! { @for warning in &queue.warnings { (message(Tone::Warning, warning)) } },
            confirm: Some(name.to_owned()),
            pinned: vec![pin(&queue)],
            next: vec![("Back to queues", call.options.url("/queues"))],
            ..Effect::new(will, format!("Deleted queue {name}."), Command::new("queue delete").on(name))
        })
    };
    change(call, "Delete queue", "/delete", None).respond(run).await
}

pub(crate) async fn seek(call: &Call) -> Outcome {
    let name = call.parameters.text("id");
    call.groups(Operation::Read).on_group(name)?;
    let queue = call.queues().queue(name).await?;
    let fields = html! {
        (call.parameters.field("to", "New position").select(&POSITIONS))
        (call.parameters.field("time", "Time").only_if("time").placeholder("-1h").hint(TIME_HINT).input())
    };
    change(call, "Seek", "/seek", Some(fields))
        .respond(|validate_only| run_seek(call, &queue, validate_only))
        .await
}

async fn run_seek(call: &Call, queue: &v1::Queue, validate_only: bool) -> Result<Effect, Failure> {
    let (name, mut pinned) = (&queue.name, vec![pin(queue)]);
    let (to, option) = match call.parameters.text("to") {
        "start" => (To::Anchor(v1::SeekAnchor::Start.into()), "start".to_owned()),
        "end" => (To::Anchor(v1::SeekAnchor::End.into()), "end".to_owned()),
        "time" => {
            let ms = call.parameters.time("time", call.now_ms())?;
            pinned.push(("time", show_time(ms)));
            (To::TimestampMs(ms), format!("@{}", show_time(ms)))
        }
        _ => return Err(Failure::invalid("the new position is required")),
    };

    let is_to_end = option == "end";
    let waiting = waiting_jobs(call, name).await;
    let mut at_stake = if is_to_end { waiting } else { 0 };
    let mut estimate = String::new();
    let mut partitions;
    if queue.annotations.contains_key(DELAYS_ANNOTATION) {
        // Offsets would not move its timer, so only the number of skipped records binds the confirmation.
        partitions = move_to(call, name, to, validate_only).await?;
        let skipped = partitions.iter().filter_map(|one| u64::try_from(one.after - one.before?).ok());
        at_stake = at_stake.saturating_add(skipped.sum());
        estimate.extend(
            is_to_end.then_some("Jobs that arrive before you confirm are skipped too, up to a tenth more."),
        );
    } else {
        partitions = move_to(call, name, to, true).await?;
        let offsets = as_previewed(call, &mut partitions, 0);
        pinned.push(offsets.pin());
        if !validate_only {
            offsets.check(&call.parameters)?;
            partitions = move_to(call, name, exactly(partitions), false).await?;
        }
    }

    let what = format!("queue {name} in {}", plural(partitions.len(), "partition"));
    let will = format!(
        "This moves {what} and ends its leases. Records before the new offsets are skipped, and the others are delivered \
         even if they were accepted before."
    );
    let columns = [text("Partition"), numeric("First unfinished"), numeric("New offset"), numeric("Change")];
    let command = Command::new("queue seek").option("--to", option).flag("--execute").on(name);
    Ok(Effect {
        estimate,
        at_stake,
        details: html! { (waiting_warning(waiting, is_to_end)) (partition_table(columns, partitions.iter().map(row))) },
        confirm: Some(name.clone()),
        pinned,
        next: vec![("Back to the queue", call.options.queue_url(name, ""))],
        ..Effect::new(will, format!("Moved {what}."), command)
    })
}

async fn move_to(
    call: &Call,
    name: &str,
    to: To,
    validate_only: bool,
) -> Result<Vec<v1::SoughtPartition>, Failure> {
    let to = Some(v1::QueuePosition { to: Some(to) });
    let request = v1::SeekQueueRequest { queue: name.to_owned(), to, validate_only };
    Ok(call.queues().seek_queue(request).await?.partitions)
}

/// The position that consists of the new offsets of a dry run.
fn exactly(planned: Vec<v1::SoughtPartition>) -> To {
    let offsets = planned.into_iter().map(|one| v1::QueueOffset {
        topic: one.topic,
        partition: one.partition,
        offset: one.after,
        finished: Vec::new(),
    });
    To::Offsets(v1::QueueOffsets { offsets: offsets.collect() })
}

/// The number of jobs that wait for their time, or [`UNCOUNTED`]. The change itself reports any error.
async fn waiting_jobs(call: &Call, name: &str) -> u64 {
    let request = v1::DescribeQueueRequest { queue: name.to_owned(), with_finished: false };
    let description = call.queues().describe_queue(request).await.unwrap_or_default();
    description
        .delays
        .or(description.forwarding)
        .map_or(0, |state| state.waiting.map_or(UNCOUNTED, i64::unsigned_abs))
}

/// What a seek does to the jobs that wait for their time.
fn waiting_warning(waiting: u64, is_to_end: bool) -> Markup {
    let number = known((waiting != UNCOUNTED).then(|| count(waiting)));
    html! {
        @if waiting > 0 {
            (notice(Tone::Warning, html! {
                (if is_to_end { SEEK_CANCELS } else { SEEK_DUPLICATES }) " Waiting jobs: " (number) "."
            }))
        }
    }
}
