//! `caudal cluster recover`.

use caudal_client::Reason;
use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::{Recovery, ReplicaCondition, ReplicaRemains};
use serde::Serialize;

use super::recovery_wait::{self, Epochs};
use super::topic_partition::{TopicPartition, numbers};
use super::{lost_offsets, recover_all, remote_conflict};
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster recover flights:3 --accept-loss --dry-run
  caudal cluster recover flights:3 --accept-loss --yes
  caudal cluster recover --all --lost 2,3 --accept-loss --dry-run";

/// The internal topic that stores consumer groups and transactions.
pub(crate) const GROUPS_TOPIC: &str = "__groups";

/// Force a partition back online after it has lost a majority of its replicas, or every reachable copy of some records, or continue one whose remote storage is ahead of it; this can lose data
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The partition
    #[arg(value_name = "TOPIC:P", required_unless_present = "all")]
    place: Option<TopicPartition>,
    /// Recover every partition that has lost its quorum or every reachable copy of some records, including those of consumer groups
    #[arg(long, conflicts_with = "place")]
    all: bool,
    /// With --all: the brokers that will not return, unless they are already being removed
    #[arg(long, value_name = "NODE,...", value_delimiter = ',', conflicts_with = "place")]
    pub(super) lost: Vec<i32>,
    /// Confirm that acknowledged records may be lost (required)
    #[arg(long, required = true)]
    accept_loss: bool,
    /// Show what would be lost without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(super) yes: bool,
}

#[derive(Serialize)]
pub(super) struct Document {
    topic: String,
    partition: i32,
    dry_run: bool,
    node_id: i32,
    replica_id: Option<u64>,
    log_start: i64,
    lost_from: i64,
    known_end: i64,
    resume_at: i64,
    replicas: Vec<ReplicaDocument>,
    to: Vec<i32>,
    /// `null` if it is not known.
    damaged: Option<Vec<RangeDocument>>,
}

#[derive(Serialize)]
pub(super) struct RangeDocument {
    first_offset: i64,
    last_offset: i64,
}

impl From<(i64, i64)> for RangeDocument {
    fn from((first_offset, last_offset): (i64, i64)) -> RangeDocument {
        RangeDocument { first_offset, last_offset }
    }
}

#[derive(Serialize)]
struct ReplicaDocument {
    node_id: i32,
    replica_id: u64,
    condition: &'static str,
    next_offset: Option<i64>,
    missing_entries: u64,
    missing_offsets: u64,
}

/// The damaged offsets among the records that are kept, each as first and last offset; `None` if they are not known.
type Damaged = Option<Vec<(i64, i64)>>;

/// What is kept and what is lost, one line each.
pub(super) fn facts_of(place: &TopicPartition, recovery: &Recovery) -> Vec<(&'static str, String)> {
    if place.topic != GROUPS_TOPIC {
        return facts(recovery);
    }
    let (kept, lost) = match recovery.replica_id {
        Some(_) => (
            format!("the committed offsets that node {} has", recovery.node_id),
            "any later commits, and unfinished transactions",
        ),
        None => ("nothing; no replica has a log".to_owned(), "all its groups and transactions"),
    };
    let resumes = format!("with replicas on nodes {}", numbers(&recovery.to));
    vec![("kept", kept), ("lost", lost.to_owned()), ("resumes", resumes)]
}

/// The facts of a partition that holds records.
fn facts(recovery: &Recovery) -> Vec<(&'static str, String)> {
    let Recovery { node_id, log_start, lost_from, known_end, resume_at, to, damaged, .. } = recovery;
    let stays = match recovery.replica_id {
        Some(_) if lost_from > log_start => {
            format!("offsets {log_start} to {}, from node {node_id}", lost_from - 1)
        }
        Some(_) => format!("no records; the log of node {node_id} is empty"),
        None => "no records; no replica has a log".to_owned(),
    };
    let lost = match known_end > lost_from {
        _ if recovery.replica_id.is_none() => "all records".to_owned(),
        true => format!("offsets {lost_from} to {}, and possibly later ones", known_end - 1),
        false if resume_at == lost_from => "no known records at the end of the log".to_owned(),
        false => format!("no known records; possibly some from offset {lost_from} onwards"),
    };
    let gap = if resume_at == lost_from { " (no offsets are skipped)" } else { "" };
    let goes_on = format!("at offset {resume_at}{gap}, with replicas on nodes {}", numbers(to));
    let damage = damage(*node_id, damaged).map(|text| ("damaged", text));
    let facts = [Some(("kept", stays)), damage, Some(("lost", lost)), Some(("resumes", goes_on))];
    facts.into_iter().flatten().collect()
}

/// Which of the kept records are damaged; `None` if none is known to be.
fn damage(node: i32, damaged: &Damaged) -> Option<String> {
    let Some(damaged) = damaged else { return Some(format!("unknown: not reported by node {node}")) };
    (!damaged.is_empty()).then(|| format!("{} (also lost)", show_ranges(damaged)))
}

pub(super) fn show_ranges(ranges: &[(i64, i64)]) -> String {
    let named = |(first, last): &(i64, i64)| match first == last {
        true => format!("offset {first}"),
        false => format!("offsets {first} to {last}"),
    };
    ranges.iter().map(named).collect::<Vec<_>>().join(", ")
}

/// The state of a replica, for people.
fn remains(remains: &ReplicaRemains) -> String {
    let missing = Some(remains.missing_offsets).filter(|count| *count > 0);
    let state = match (remains.condition, remains.next_offset) {
        (ReplicaCondition::Silent, _) => {
            "not responding: if this broker can be restarted, restart it instead of recovering".to_owned()
        }
        (ReplicaCondition::LostEnd, Some(end)) if remains.missing_entries == 0 => {
            format!("ends before offset {end}; it is unknown whether later records were on its disk")
        }
        (ReplicaCondition::LostEnd, Some(end)) => format!(
            "ends before offset {end}; missing from its disk: {}",
            counted(remains.missing_entries, "entry")
        ),
        (ReplicaCondition::Damaged, Some(end)) => {
            format!("damaged, up to offset {end}")
        }
        (ReplicaCondition::LostLog, _) => "its log is missing".to_owned(),
        (ReplicaCondition::Closed, _) => {
            "the replica cannot start (see the broker's log); recovery sets its files aside".to_owned()
        }
        (_, Some(end)) if missing.is_some() => format!("up to offset {end}"),
        (_, Some(end)) => format!("intact, up to offset {end}"),
        (other, None) => other.name().to_owned(),
    };
    match missing {
        Some(count) => format!("{state}; lacks the compacted records of {}", counted(count, "offset")),
        None => state,
    }
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let Some(place) = args.place.as_ref().filter(|_| !args.all) else {
        return recover_all::run(context, &admin, &args).await;
    };
    let TopicPartition { topic, partition } = place;
    let mut recovery = match admin.recover_partition(topic, *partition, RunMode::ValidateOnly).await {
        Err(error) if error.reason() == Some(Reason::MajorityIntact) => {
            return match admin.adopt_remote_partition(topic, *partition, RunMode::ValidateOnly).await {
                Ok(plan) => remote_conflict::run(context, &admin, place, &args, plan).await,
                Err(other) if other.reason() == Some(Reason::InvalidArgument) => Err(other.into()),
                Err(_) => lost_offsets::run(context, &admin, place, &args, error).await,
            };
        }
        recovery => recovery?,
    };
    crate::remote::note_tiered(context, &admin, [topic.as_str()].into()).await;
    if args.dry_run {
        return show(context, place, true, &recovery);
    }

    if !args.yes {
        lines(place, &recovery).for_each(|[name, text]| context.note(&format!("{name}: {text}")));
    }
    confirm(&format!("recover {topic}:{partition} and accept the data loss"), args.yes && args.accept_loss)?;

    let before = Epochs::read(&admin).await?;
    let damaged = recovery.damaged;
    recovery =
        recovery_wait::repeat(context, || admin.recover_partition(topic, *partition, RunMode::Apply)).await?;
    recovery.damaged = damaged;

    show(context, place, false, &recovery)?;
    recovery_wait::finish(context, &admin, &before, &[(place.clone(), recovery)]).await
}

fn show(
    context: &Context,
    place: &TopicPartition,
    dry_run: bool,
    recovery: &Recovery,
) -> Result<(), Failure> {
    if context.json {
        return context.print_json(&document(place.clone(), dry_run, recovery.clone()));
    }
    let mut table = Table::facts();
    lines(place, recovery).for_each(|line| table.row(line));
    context.print_table(&table)
}

/// The state of each replica, and then the facts.
fn lines(place: &TopicPartition, recovery: &Recovery) -> impl Iterator<Item = [String; 2]> {
    let state = |replica: &ReplicaRemains| match replica.condition {
        ReplicaCondition::Intact if place.topic == GROUPS_TOPIC => "intact".to_owned(),
        _ => remains(replica),
    };
    let replicas = recovery.replicas.iter();
    let replicas = replicas.map(move |replica| [format!("node {}", replica.node_id), state(replica)]);
    replicas.chain(facts_of(place, recovery).into_iter().map(|(name, text)| [name.to_owned(), text]))
}

pub(super) fn document(place: TopicPartition, dry_run: bool, recovery: Recovery) -> Document {
    let replica = |replica: ReplicaRemains| ReplicaDocument {
        node_id: replica.node_id,
        replica_id: replica.replica_id,
        condition: replica.condition.name(),
        next_offset: replica.next_offset,
        missing_entries: replica.missing_entries,
        missing_offsets: replica.missing_offsets,
    };
    Document {
        topic: place.topic,
        partition: place.partition,
        dry_run,
        node_id: recovery.node_id,
        replica_id: recovery.replica_id,
        log_start: recovery.log_start,
        lost_from: recovery.lost_from,
        known_end: recovery.known_end,
        resume_at: recovery.resume_at,
        replicas: recovery.replicas.into_iter().map(replica).collect(),
        to: recovery.to,
        damaged: recovery.damaged.map(|damaged| damaged.into_iter().map(RangeDocument::from).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recovery(replica_id: Option<u64>, ends: (i64, i64, i64)) -> Recovery {
        let mut recovery = Recovery::default();
        (recovery.log_start, recovery.lost_from, recovery.known_end) = ends;
        (recovery.node_id, recovery.replica_id, recovery.resume_at) = (2, replica_id, 1000);
        (recovery.to, recovery.damaged) = (vec![2, 1, 3], Some(Vec::new()));
        recovery
    }

    #[test]
    fn what_stays_and_what_is_lost_is_named() {
        let said = |recovery| facts(&recovery).into_iter().map(|(_, text)| text).collect::<Vec<_>>();
        let some = said(recovery(Some(7), (10, 20, 25)));
        assert_eq!(some[0], "offsets 10 to 19, from node 2");
        assert_eq!(some[1], "offsets 20 to 24, and possibly later ones");
        assert_eq!(some[2], "at offset 1000, with replicas on nodes 2,1,3");
        assert_eq!(
            said(recovery(Some(7), (10, 20, 20)))[1],
            "no known records; possibly some from offset 20 onwards"
        );
        assert_eq!(said(recovery(Some(7), (0, 0, 3)))[0], "no records; the log of node 2 is empty");
        assert_eq!(said(recovery(None, (9, 0, 0)))[..2], ["no records; no replica has a log", "all records"]);
    }

    #[test]
    fn a_recovery_that_keeps_the_end_suggests_no_later_loss() {
        let facts = facts(&recovery(Some(7), (10, 1000, 1000)));
        assert_eq!(facts[1].1, "no known records at the end of the log");
        assert_eq!(facts[2].1, "at offset 1000 (no offsets are skipped), with replicas on nodes 2,1,3");
    }

    #[test]
    fn damaged_records_are_named() {
        assert_eq!(damage(2, &Some(Vec::new())), None);
        assert_eq!(
            damage(2, &Some(vec![(7, 7), (10, 12)])).as_deref(),
            Some("offset 7, offsets 10 to 12 (also lost)")
        );
        assert_eq!(damage(2, &None).as_deref(), Some("unknown: not reported by node 2"));
    }
}
