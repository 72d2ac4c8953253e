//! `caudal cluster accept-loss`.

use caudal_client::administration::cluster::{HiddenTransaction, PartitionLosses};
use serde::Serialize;

use super::recover::{RangeDocument, show_ranges};
use super::topic_partition::{TopicPartition, numbers};
use super::{lost_offsets, recovery_wait};
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster accept-loss flights:3 --dry-run
  caudal cluster accept-loss flights:3";

const EFFECT: &str = "consumers, queues and backups skip these offsets, and brokers delete any copies that they have set aside";

const REPLACEMENT: &str =
    "writes pause, and all replicas are copied again from one broker, which is the only voter until then";

/// Accept the loss of records that no replica has, so that consumers and backups continue after them
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The partition
    #[arg(value_name = "TOPIC:P")]
    place: TopicPartition,
    /// Show the lost offsets without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    topic: &'a str,
    partition: i32,
    dry_run: bool,
    lost: Vec<RangeDocument>,
    accepted_before: Vec<RangeDocument>,
    repairing: Vec<RangeDocument>,
    silent_nodes: &'a [i32],
    hidden_transactions: Vec<TransactionDocument>,
    replaces_replicas: bool,
}

#[derive(Serialize)]
pub(super) struct TransactionDocument {
    producer_id: i64,
    first_offset: i64,
    last_offset: i64,
    open: bool,
}

impl From<&HiddenTransaction> for TransactionDocument {
    fn from(transaction: &HiddenTransaction) -> TransactionDocument {
        let HiddenTransaction { producer_id, first_offset, last_offset, open, .. } = *transaction;
        TransactionDocument { producer_id, first_offset, last_offset, open }
    }
}

/// What readers of committed records will miss of one transaction.
pub(super) fn show_hidden(transaction: &HiddenTransaction) -> String {
    let HiddenTransaction { producer_id, first_offset, last_offset, open, .. } = *transaction;
    if open {
        format!(
            "the open transaction of producer {producer_id} from offset {first_offset}, which is aborted here"
        )
    } else {
        format!(
            "the transaction of producer {producer_id} at {}",
            show_ranges(&[(first_offset, last_offset)])
        )
    }
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let TopicPartition { topic, partition } = &args.place;
    let admin = context.connect().await?.admin();
    let mut losses = admin.partition_losses(topic, *partition).await?;

    let has_work = !losses.lost.is_empty() || losses.replaces_replicas;
    if !has_work || args.dry_run {
        show(context, &losses, args.dry_run)?;
        return if has_work { Ok(()) } else { check_nothing_is_lost(&losses) };
    }
    if !args.yes {
        ask(context, &losses)?;
    }

    let accepted = recovery_wait::repeat(context, || admin.accept_loss_and_list(&losses)).await?;
    if losses.replaces_replicas && accepted != losses.lost {
        context.note(&format!("the recovery has restored some or all of {}", show_ranges(&losses.lost)));
        losses.hidden_transactions.retain(|_| !accepted.is_empty());
        losses.lost = accepted;
    }

    show(context, &losses, false)?;
    if !context.json {
        let outcome = if losses.lost.is_empty() { "no further record is lost" } else { "accepted the loss" };
        context.note(&format!("{outcome} in {topic}:{partition}"));
    }
    Ok(())
}

fn ask(context: &Context, losses: &PartitionLosses) -> Result<(), Failure> {
    // The effects are part of the question, because `--quiet` hides notes.
    let mut actions = Vec::new();
    if !losses.lost.is_empty() {
        let ranges = show_ranges(&losses.lost);
        actions.push(format!("accept the loss of {ranges} of {}:{}", losses.topic, losses.partition));
    }
    if !losses.hidden_transactions.is_empty() {
        actions.push(format!("hide {}", counted(losses.hidden_transactions.len() as u64, "transaction")));
    }
    if losses.replaces_replicas {
        actions.push(format!("replace the replicas of {}:{}", losses.topic, losses.partition));
    }

    effects(losses).iter().for_each(|[name, text]| context.note(&format!("{name}: {text}")));
    confirm(&actions.join(" and "), false)
}

/// An empty list is a success only if every replica has responded, and none is damaged.
fn check_nothing_is_lost(losses: &PartitionLosses) -> Result<(), Failure> {
    if !losses.repairing.is_empty() {
        let advice = match losses.silent_nodes.is_empty() {
            true => "see `caudal cluster health`".to_owned(),
            false => format!(
                "start the silent brokers, or if they are lost, run `caudal cluster recover {}:{} --accept-loss`",
                losses.topic, losses.partition
            ),
        };
        return Err(Failure::refused(format!(
            "the damage at {} may still be repaired, so it cannot be accepted: {advice}",
            show_ranges(&losses.repairing)
        )));
    }
    if !losses.silent_nodes.is_empty() {
        let message = "some replicas could not be asked: start their brokers";
        return Err(Failure::new(Code::Partly, message));
    }
    Ok(())
}

/// What an acceptance does, one line each.
fn effects(losses: &PartitionLosses) -> Vec<[String; 2]> {
    let effect = if losses.compacted { lost_offsets::EFFECT } else { EFFECT };
    let mut lines = Vec::from_iter((!losses.lost.is_empty()).then(|| ["effect", effect].map(str::to_owned)));
    lines.extend(losses.hidden_transactions.iter().map(|it| ["hidden".to_owned(), show_hidden(it)]));
    lines.extend(losses.replaces_replicas.then(|| ["replicas", REPLACEMENT].map(str::to_owned)));
    lines
}

fn show(context: &Context, losses: &PartitionLosses, dry_run: bool) -> Result<(), Failure> {
    if context.json {
        let documents = |ranges: &[(i64, i64)]| ranges.iter().copied().map(RangeDocument::from).collect();
        return context.print_json(&Document {
            topic: &losses.topic,
            partition: losses.partition,
            dry_run,
            lost: documents(&losses.lost),
            accepted_before: documents(&losses.accepted),
            repairing: documents(&losses.repairing),
            silent_nodes: &losses.silent_nodes,
            hidden_transactions: losses.hidden_transactions.iter().map(Into::into).collect(),
            replaces_replicas: losses.replaces_replicas,
        });
    }

    let mut table = Table::facts();
    let lost = match (losses.lost.is_empty(), losses.replaces_replicas) {
        (false, _) => show_ranges(&losses.lost),
        (true, true) => "no further records".to_owned(),
        (true, false) => "nothing to accept".to_owned(),
    };
    table.row(["lost".to_owned(), lost]);
    effects(losses).into_iter().for_each(|line| table.row(line));
    for (name, ranges) in [("accepted before", &losses.accepted), ("being repaired", &losses.repairing)] {
        if !ranges.is_empty() {
            table.row([name.to_owned(), show_ranges(ranges)]);
        }
    }
    if !losses.silent_nodes.is_empty() {
        table.row(["silent nodes".to_owned(), numbers(&losses.silent_nodes)]);
    }
    context.print_table(&table)
}
