//! `caudal cluster recover` for a compacted partition that has a leader, and offsets that no replica has.

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::HiddenTransaction;
use caudal_client::{Admin, Error, ErrorKind};
use serde::Serialize;

use super::accept_loss::{TransactionDocument, show_hidden};
use super::recover::{Args, RangeDocument, show_ranges};
use super::topic_partition::TopicPartition;
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;

pub(super) const EFFECT: &str = "deleted keys may reappear, and other keys may have an older value or none";

#[derive(Serialize)]
struct Document<'a> {
    topic: &'a str,
    partition: i32,
    dry_run: bool,
    skipped: Vec<RangeDocument>,
    hidden_transactions: Vec<TransactionDocument>,
}

/// `intact` is the reason why an ordinary recovery was rejected. The command fails with it if no offsets are lost.
pub(super) async fn run(
    context: &Context,
    admin: &Admin,
    place: &TopicPartition,
    args: &Args,
    intact: Error,
) -> Result<(), Failure> {
    let TopicPartition { topic, partition } = place;
    let mut lost = match admin.skip_lost_offsets(topic, *partition, RunMode::ValidateOnly).await {
        Ok(lost) if !lost.is_empty() => lost,
        // A broker that may have the records is down.
        Err(error) if error.kind() == ErrorKind::Invalid => return Err(error.into()),
        _ => return Err(intact.into()),
    };
    let hidden = admin.partition_losses(topic, *partition).await?.hidden_transactions;
    if !args.dry_run {
        if !args.yes {
            facts(&lost, &hidden).iter().for_each(|(name, text)| context.note(&format!("{name}: {text}")));
        }
        confirm(&format!("recover {topic}:{partition} and accept the data loss"), args.yes)?;
        lost = admin.skip_lost_offsets(topic, *partition, RunMode::Apply).await?;
        if lost.is_empty() {
            return Err(intact.into());
        }
    }
    if context.json {
        let skipped = lost.into_iter().map(RangeDocument::from).collect();
        return context.print_json(&Document {
            topic,
            partition: *partition,
            dry_run: args.dry_run,
            skipped,
            hidden_transactions: hidden.iter().map(Into::into).collect(),
        });
    }
    let mut table = Table::facts();
    facts(&lost, &hidden).into_iter().for_each(|(name, text)| table.row([name.to_owned(), text]));
    context.print_table(&table)?;
    if !args.dry_run {
        context.note("recovered; consumers skip these offsets, and cleaning continues");
    }
    Ok(())
}

fn facts(lost: &[(i64, i64)], hidden: &[HiddenTransaction]) -> Vec<(&'static str, String)> {
    let mut facts =
        vec![("lost", format!("{}, which no replica has", show_ranges(lost))), ("effect", EFFECT.to_owned())];
    facts.extend(hidden.iter().map(|transaction| ("hidden", show_hidden(transaction))));
    facts
}
