//! `caudal cluster accept-loss`.

use caudal_client::administration::cluster::{HiddenTransaction, PartitionLosses};
use serde::Serialize;

use super::lost_offsets;
use super::recover::{RangeDocument, show_ranges};
use super::topic_partition::{TopicPartition, numbers};
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal cluster accept-loss flights:3 --dry-run
  caudal cluster accept-loss flights:3";

const EFFECT: &str = "consumers, queues and backups skip these offsets, and brokers delete any copies that they have set aside";

/// Accept the loss of records that no replica has, so that consumers and backups continue after them; no replica is discarded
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
    let losses = admin.partition_losses(topic, *partition).await?;

    let accepts = !args.dry_run && !losses.lost.is_empty();
    if accepts {
        if !args.yes {
            // The offsets are part of the question, because `--quiet` hides notes.
            let mut question =
                format!("accept the loss of {} of {topic}:{partition}", show_ranges(&losses.lost));
            match losses.hidden_transactions.len() {
                0 => {}
                1 => question += " and hide 1 transaction",
                count => question += &format!(" and hide {count} transactions"),
            }
            context.note(&format!("effect: {}", effect(&losses)));
            for transaction in &losses.hidden_transactions {
                context.note(&format!("hidden: {}", show_hidden(transaction)));
            }
            confirm(&question, false)?;
        }
        admin.accept_loss(&losses).await?;
    }

    show(context, &losses, args.dry_run)?;
    if accepts && !context.json {
        context.note(&format!("accepted the loss in {topic}:{partition}"));
    }
    if losses.lost.is_empty() { check_nothing_is_lost(&losses) } else { Ok(()) }
}

/// An empty list is a success only if every replica has responded, and none is damaged.
fn check_nothing_is_lost(losses: &PartitionLosses) -> Result<(), Failure> {
    if !losses.repairing.is_empty() {
        return Err(Failure::refused(format!(
            "the damage at {} may still be repaired, so it cannot be accepted: see `caudal cluster health`",
            show_ranges(&losses.repairing)
        )));
    }
    if !losses.silent_nodes.is_empty() {
        let message = "some replicas could not be asked: start their brokers";
        return Err(Failure::new(Code::Partly, message));
    }
    Ok(())
}

fn effect(losses: &PartitionLosses) -> &'static str {
    if losses.compacted { lost_offsets::EFFECT } else { EFFECT }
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
        });
    }

    let mut table = Table::facts();
    if losses.lost.is_empty() {
        table.row(["lost".to_owned(), "nothing to accept".to_owned()]);
    } else {
        table.row(["lost".to_owned(), show_ranges(&losses.lost)]);
        table.row(["effect".to_owned(), effect(losses).to_owned()]);
        for transaction in &losses.hidden_transactions {
            table.row(["hidden".to_owned(), show_hidden(transaction)]);
        }
    }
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
