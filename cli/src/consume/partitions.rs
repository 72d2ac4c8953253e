//! Reads the given partitions of a topic, or all of them.

use std::collections::BTreeMap;

use caudal_client::{Assignment, Client, Consumer, Start};
use tokio::sync::mpsc;

use super::damage::Damage;
use super::held::Held;
use super::output::Output;
use super::{Args, growth, plan};
use crate::clock;
use crate::concurrency::concurrently;
use crate::context::{Context, tell};
use crate::failure::Failure;

/// Prints records until there is nothing more to read.
pub(super) async fn run(context: &Context, args: &Args, mut output: Output) -> Result<(), Failure> {
    let client = context.shared_client().await?;
    let mut consumer = client.consumer().isolation(args.isolation.into()).build().await?;
    let mut held = Held::new(context, args);
    let assigned = assign(context, &client, &mut consumer, args, &mut held).await?;
    if assigned.is_empty() {
        return Ok(());
    }
    // A command that reads a whole topic without an end also reads partitions that are added later.
    let follows = args.partitions.is_empty() && args.offset.to.is_none() && !args.exit_at_end;
    let added = growth::watch(client.admin(), if follows { assigned } else { BTreeMap::new() });
    let mut damage = Damage::default();
    read(&mut consumer, &mut output, &mut damage, added).await?;

    // A command that has printed its --count has omitted nothing.
    let is_complete = if output.is_complete() { Ok(()) } else { held.finish() };
    damage.finish().and(output.finish()).and(is_complete)
}

/// Assigns every partition. Returns how many each topic has.
async fn assign(
    context: &Context,
    client: &Client,
    consumer: &mut Consumer,
    args: &Args,
    held: &mut Held<'_>,
) -> Result<BTreeMap<String, usize>, Failure> {
    let admin = client.admin();
    let now_ms = clock::wall_ms();
    if args.offset.has_swapped_times(now_ms) {
        tell(
            "warning: the range of --offset ends before it begins: put the earlier time first, as in @-2h:@-1h",
        );
    }

    let mut names: Vec<&str> = args.topics.iter().map(String::as_str).collect();
    names.sort_unstable();
    names.dedup();
    let mut topics = Vec::new();
    for (topic, partitions) in admin.partitions_of(&names).await? {
        let mut partitions = partitions?;
        if !args.partitions.is_empty() {
            // A partition that does not exist is refused by name below.
            partitions.clone_from(&args.partitions);
            partitions.sort_unstable();
            partitions.dedup();
        }
        topics.push((topic, partitions));
    }

    let plans = topics.iter().map(|(topic, partitions)| {
        plan::courses(&admin, topic, partitions, args.offset, args.exit_at_end, held, now_ms)
    });
    let plans = concurrently(plans).await;
    let mut assignments = Vec::new();
    for ((topic, _), plan) in topics.iter().zip(plans) {
        let (courses, cut_short) = plan?;
        held.omit(topic, &cut_short);
        for course in courses {
            let assignment = Assignment::new(topic, course.partition, course.start);
            assignments.push(course.stop.map_or(assignment, |stop| assignment.until(stop)));
        }
    }

    let firsts = consumer.assign_many(&assignments).await?;
    for (Assignment { topic, partition, stop, .. }, first) in assignments.into_iter().zip(firsts) {
        let stop = stop.map_or("onwards".to_owned(), |stop| format!("to {stop} (exclusive)"));
        context.detail(&format!("{topic}:{partition} from offset {first} {stop}"));
    }
    Ok(topics.into_iter().map(|(topic, partitions)| (topic, partitions.len())).collect())
}

async fn read(
    consumer: &mut Consumer,
    output: &mut Output,
    damage: &mut Damage,
    mut added: mpsc::Receiver<(String, i32)>,
) -> Result<(), Failure> {
    loop {
        let next = tokio::select! {
            next = consumer.next_batch() => next,
            Some((topic, partition)) = added.recv() => {
                consumer.assign(&topic, partition, Start::Start).await?;
                continue;
            }
        };
        let batch = match next {
            Ok(Some(batch)) => batch,
            Ok(None) => return Ok(()),
            Err(error) => {
                damage.skip(consumer, &error).await?;
                continue;
            }
        };
        for record in batch {
            match record {
                Ok(record) => output.add(&record).await?,
                Err(error) => {
                    output.flush()?;
                    damage.skip(consumer, &error).await?;
                    break;
                }
            }
            if output.is_full() {
                output.flush()?;
            }
            if output.is_complete() {
                return output.flush();
            }
        }
        output.flush()?;
    }
}
