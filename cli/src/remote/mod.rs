//! `caudal remote`: list, verify, recover.

mod list;
mod recover;
mod recovery_report;
pub(crate) mod schemas;
mod verify;

use std::collections::BTreeSet;

use caudal_client::Admin;
use caudal_client::administration::topics::TopicDescription;
use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;
use crate::signals::resumable;

const EXAMPLES: &str = "Examples:
  caudal remote list
  caudal remote verify flights
  caudal remote recover --all --dry-run";

/// List, verify and recover the topics in tiered storage
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    List(list::Args),
    Verify(verify::Args),
    Recover(recover::Args),
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.command {
        Command::List(args) => list::run(context, args).await,
        Command::Verify(args) => verify::run(context, args).await,
        Command::Recover(args) => resumable(context, recover::run(context, args)).await,
    }
}

/// The offsets from `start` up to, but excluding, `end`.
fn show_offsets(start: i64, end: i64) -> String {
    if start < end { format!("{start} to {}", end - 1) } else { "none".to_owned() }
}

fn is_tiered(topic: &TopicDescription) -> bool {
    topic.configs.iter().any(|config| config.key == "remote.storage.enable" && config.value == "true")
}

/// For `caudal cluster recover`, whose plans know only the replicas.
pub(crate) async fn note_tiered(context: &Context, admin: &Admin, topics: BTreeSet<&str>) {
    for (name, topic) in admin.describe_topics(&Vec::from_iter(topics)).await.unwrap_or_default() {
        if topic.is_ok_and(|topic| is_tiered(&topic)) {
            context.note(&format!(
                "topic {name:?} is tiered: its uploaded records are kept even if they are listed as lost, and it may resume \
                 at a later offset"
            ));
        }
    }
}
