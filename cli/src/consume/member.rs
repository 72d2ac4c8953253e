//! Reads as a member of a group, which assigns the partitions and stores the committed offsets.
//!
//! A record counts as handled when it was written to stdout. To the SDK, records are handled when the application asks for
//! more, and this command asks only after everything is written.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::administration::topics::PartitionScope;
use caudal_client::{Admin, Consumer, ConsumerEvent, Error, ErrorKind, GroupConfig, Start, Subscription};
use tokio::time::MissedTickBehavior;

use super::damage::{Damage, lost_place, place_of};
use super::ends::Ends;
use super::held::Held;
use super::output::Output;
use super::{Args, reader};
use crate::clock;
use crate::context::{Context, tell};
use crate::failure::Failure;
use crate::signals::{EndSignals, unless_signal};
use crate::values::{Begin, OffsetRange};

/// How often a command that stops at the ends checks whether they are reached, even while more records arrive.
const LOOK_AT_ENDS: Duration = Duration::from_millis(100);

/// After each check, the command reads for this many times as long as the check took.
const READS_PER_LOOK: u32 = 10;

/// How often records are requested again that no broker had.
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// How many times in a row they are requested while all brokers are up. A broker may only just have returned, and if a replica
/// did not respond, the others are asked again only every ten seconds.
const ASKED_TIMES: u32 = 30;

/// Prints the records that the group assigns to this member, until a signal stops it.
pub(super) async fn run(context: &Context, args: &Args, group: &str, output: Output) -> Result<(), Failure> {
    let config = GroupConfig::new(group).begin(begin(args.offset, clock::wall_ms())?);
    let mut signals = EndSignals::listen()?;
    let mut held = Held::new(context, args);
    let mut reading = unless_signal(&mut signals, join(context, args, config, output, &mut held)).await?;
    let until_nobody_reads = async {
        tokio::select! {
            outcome = reading.read(context) => outcome,
            nobody_reads = reader::gone() => Err(nobody_reads),
        }
    };
    let outcome = unless_signal(&mut signals, until_nobody_reads).await;
    if reading.output.is_written() {
        // This includes the records that were taken last. Leaving the group waits for the commit.
        drop(reading.consumer.commit());
    }
    let again = "the last records may be delivered again to other members of the group";
    let left = unless_signal(&mut signals, async { Ok(reading.consumer.close().await?) }).await;
    let left = left.map_err(|failure| failure.about(again));
    if let (Err(_), Err(failure)) = (&outcome, &left) {
        // The error says why the command ended, so this is only a note.
        context.note(&failure.to_string());
    }
    outcome?;
    left?;
    // A command that has printed its --count has omitted nothing.
    let is_complete = if reading.output.is_complete() { Ok(()) } else { held.finish() };
    reading.damage.finish().and(reading.output.finish()).and(is_complete)
}

/// Where to start in a partition without a committed offset.
fn begin(range: OffsetRange, now_ms: i64) -> Result<Start, Failure> {
    if range.to.is_some() {
        let message = "an end offset cannot be used with --group: use -o start, end, N, -N, +N or @TIME";
        return Err(Failure::usage(message));
    }
    Ok(match range.from {
        Begin::Start => Start::Start,
        Begin::End => Start::End,
        Begin::At(offset) => Start::Offset(offset),
        Begin::AfterStart(count) => Start::AfterStart(count),
        Begin::BeforeEnd(count) => Start::BeforeEnd(count),
        Begin::Time(time) => Start::TimestampMs(time.resolve(now_ms)),
    })
}

async fn join(
    context: &Context,
    args: &Args,
    config: GroupConfig,
    output: Output,
    held: &mut Held<'_>,
) -> Result<Reading, Failure> {
    let client = context.shared_client().await?;
    let admin = client.admin();
    let name = config.name.clone();
    let mut ends = None;
    let subscription = if args.regex {
        matching(&args.topics)
    } else {
        let names: Vec<&str> = args.topics.iter().map(String::as_str).collect();
        for (_, partitions) in admin.partitions_of(&names).await? {
            // Otherwise a mistyped name would make the group wait for a topic that does not exist.
            partitions?;
        }
        if args.exit_at_end {
            ends = Some(Ends::of(&admin, &name, &args.topics, held).await?);
        }
        args.topics.clone().into()
    };
    let consumer = client.consumer().group(config).subscribe(subscription);
    let consumer = consumer.isolation(args.isolation.into()).build().await?;
    context.detail(&format!("joined group {name}"));
    if args.exit_at_end && args.regex {
        // Only the group knows which topics match.
        ends = Some(Ends::of_all(&admin, &name, held).await?);
    }
    Ok(Reading {
        admin,
        consumer,
        output,
        damage: Damage::default(),
        skips_deleted: args.skip_deleted,
        ends,
        waiting: BTreeMap::new(),
    })
}

/// All topics that match at least one of these patterns.
fn matching(patterns: &[String]) -> Subscription {
    match patterns {
        [pattern] => Subscription::matching(pattern),
        several => {
            let several: Vec<String> = several.iter().map(|pattern| format!("(?:{pattern})")).collect();
            Subscription::matching(several.join("|"))
        }
    }
}

struct Reading {
    admin: Admin,
    consumer: Consumer,
    output: Output,
    damage: Damage,
    skips_deleted: bool,
    /// Where to stop, if the command must stop.
    ends: Option<Ends>,
    /// Partitions that wait at damaged records, which another broker may still have.
    waiting: BTreeMap<(String, i32), Waiting>,
}

/// Damaged records for which the command waits.
struct Waiting {
    offset: i64,
    /// How many times they were requested while all brokers were up.
    asked: u32,
    /// They must be requested again.
    due: bool,
}

impl Reading {
    async fn read(&mut self, context: &Context) -> Result<(), Failure> {
        let mut look = tokio::time::interval(LOOK_AT_ENDS);
        let mut ask = tokio::time::interval(ASK_AGAIN);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ask.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let event = tokio::select! {
                event = self.consumer.next_event() => event,
                _ = look.tick(), if self.ends.is_some() => {
                    let begun = clock::now();
                    // Partitions that were assigned to other members are committed by those.
                    drop(self.consumer.commit().await);
                    if let Some(ends) = &self.ends && ends.are_handled(&self.admin).await? {
                        return Ok(());
                    }
                    look.reset_after(LOOK_AT_ENDS.max((clock::now() - begun) * READS_PER_LOOK));
                    continue;
                }
                _ = ask.tick(), if self.waiting.values().any(|waiting| waiting.due) => {
                    for ((topic, partition), waiting) in &mut self.waiting {
                        if std::mem::take(&mut waiting.due) {
                            // If the partition was assigned to another member, that member waits for it.
                            drop(self.consumer.seek(topic, *partition, Start::Offset(waiting.offset)).await);
                        }
                    }
                    continue;
                }
            };
            match event {
                Ok(Some(ConsumerEvent::Record(record))) => {
                    self.output.add(&record).await?;
                    self.batch(context).await?;
                    self.output.flush()?;
                    if self.output.is_complete() {
                        return Ok(());
                    }
                }
                Ok(Some(ConsumerEvent::Assigned(places))) => say(context, "assigned", &places),
                Ok(Some(ConsumerEvent::Revoked(places))) => say(context, "revoked", &places),
                Ok(Some(ConsumerEvent::Lost(places))) => say(context, "lost", &places),
                Ok(None) => return Ok(()),
                Err(error) => self.go_on(context, &error).await?,
            }
        }
    }

    /// Adds the other records of the same batch.
    async fn batch(&mut self, context: &Context) -> Result<(), Failure> {
        if self.output.is_complete() {
            return Ok(());
        }
        let Some(batch) = self.consumer.next_batch().await? else { return Ok(()) };
        for record in batch {
            match record {
                Ok(record) => self.output.add(&record).await?,
                Err(error) => {
                    self.output.flush()?;
                    return self.pass(context, &error).await;
                }
            }
            if self.output.is_full() {
                self.output.flush()?;
                // A batch can be long, and the program that reads stdout may end before the batch does.
                drop(self.consumer.commit());
            }
            if self.output.is_complete() {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Continues after damaged records and, if the user has asked for it, after records that were deleted unread.
    async fn go_on(&mut self, context: &Context, error: &Error) -> Result<(), Failure> {
        let Some((topic, partition, offset, first)) = trimmed(error) else {
            return self.pass(context, error).await;
        };
        let deleted = format!(
            "{topic}:{partition}: offsets {offset} to {} were deleted before the group read them",
            first - 1
        );
        if !self.skips_deleted {
            return Err(Failure::refused(format!(
                "{deleted}: pass --skip-deleted to continue at offset {first}"
            )));
        }

        tell(&format!("warning: {deleted}; continuing at offset {first}"));
        self.consumer.seek(&topic, partition, Start::Start).await?;
        Ok(())
    }
}

impl Reading {
    /// Continues after records that cannot be read. Waits if a broker is down that may have them, or if their object in remote
    /// storage may be restored. Otherwise the group would commit an offset after them, and never get them.
    async fn pass(&mut self, context: &Context, error: &Error) -> Result<(), Failure> {
        if let Some((topic, partition, offset)) = lost_place(error) {
            let place = (topic, partition);
            if self.waiting.get(&place).is_some_and(|waiting| waiting.offset == offset && waiting.due) {
                // This is the same error as before: nothing was requested since.
                return Ok(());
            }
            let is_remote = error.metadata().get("storage").is_some_and(|it| it == "remote");
            let away = if is_remote { Vec::new() } else { self.away(&place.0, partition).await? };
            let known = self.waiting.remove(&place).filter(|waiting| waiting.offset == offset);
            if known.is_none() && !away.is_empty() {
                let nodes = away.join(" and node ");
                let (topic, partition) = &place;
                context.note(&format!(
                    "{topic}:{partition}: {error}: waiting for node {nodes}, which may have an intact copy"
                ));
            } else if known.is_none() && is_remote {
                let topic = &place.0;
                context.note(&format!(
                    "warning: {topic}:{partition}: {error}: the group waits for the object; to give its records up, trim \
                     the topic, or stop the group and run `caudal group seek`"
                ));
            }
            let may_return = is_remote || !away.is_empty();
            let asked = if may_return { 0 } else { known.map_or(0, |waiting| waiting.asked) + 1 };
            if asked < ASKED_TIMES {
                self.waiting.insert(place, Waiting { offset, asked, due: true });
                return Ok(());
            }
        }
        self.damage.skip(&mut self.consumer, error).await
    }

    /// The brokers that have a replica of the partition but are down.
    async fn away(&self, topic: &str, partition: i32) -> Result<Vec<String>, Failure> {
        let nodes = self.admin.describe_cluster().await?.nodes;
        let down = |id: i32| nodes.iter().any(|node| node.node_id == id && !node.up);
        let states = self.admin.partition_states(PartitionScope::Topic(topic)).await?;
        let state = states.into_iter().find(|state| state.partition == partition);
        let replicas = state.into_iter().flat_map(|state| state.replicas);
        Ok(replicas.filter(|one| down(one.node_id)).map(|one| one.node_id.to_string()).collect())
    }
}

/// If the requested offset was deleted: the partition, that offset, and the first offset of the log.
fn trimmed(error: &Error) -> Option<(String, i32, i64, i64)> {
    let number = |key: &str| error.metadata().get(key)?.parse::<i64>().ok();
    let (offset, first) = (number("offset")?, number("log_start")?);
    let (topic, partition) = place_of(error)?;
    (error.kind() == ErrorKind::OutOfRange && offset < first).then_some((topic, partition, offset, first))
}

/// With `-v`, prints which partitions were assigned, revoked or lost.
fn say(context: &Context, what: &str, places: &[(std::sync::Arc<str>, i32)]) {
    let places: Vec<String> =
        places.iter().map(|(topic, partition)| format!("{topic}:{partition}")).collect();
    context.detail(&format!("{what}: {}", places.join(" ")));
}
