//! `caudal cluster pin` and `unpin`.

use caudal_client::administration::cluster::PinScope;

use super::change::say;
use super::topic_partition::TopicPartition;
use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal cluster pin flights
  caudal cluster unpin flights:3
  caudal cluster unpin --all";

/// Exclude partitions from automatic balancing; they are still repaired
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct PinArgs {
    #[command(flatten)]
    selection: Selection,
    /// Has no effect: this command does not ask for confirmation
    #[arg(long = "yes")]
    _yes: bool,
}

/// Let automatic balancing move pinned partitions again
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct UnpinArgs {
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Selection {
    /// A topic, or one of its partitions
    #[arg(value_name = "TOPIC[:P]", value_parser = parse_target)]
    target: Option<(String, Option<i32>)>,
    /// All existing partitions
    #[arg(long)]
    all: bool,
}

fn parse_target(text: &str) -> Result<(String, Option<i32>), String> {
    match text.contains(':') {
        true => text.parse::<TopicPartition>().map(|it| (it.topic, Some(it.partition))),
        false => Ok((text.to_owned(), None)),
    }
}

impl Selection {
    /// The partitions, and their description.
    fn scope(&self) -> (PinScope<'_>, String) {
        match &self.target {
            Some((topic, Some(number))) => (PinScope::Partition(topic, *number), format!("{topic}:{number}")),
            Some((topic, None)) => (PinScope::Topic(topic), format!("the partitions of {topic}")),
            None => (PinScope::All, "all partitions".to_owned()),
        }
    }
}

pub(super) async fn run_pin(context: &Context, args: PinArgs) -> Result<(), Failure> {
    let (scope, name) = args.selection.scope();
    context.connect().await?.admin().pin_partitions(scope).await?;
    say(context, false, format!("pinned {name}"))
}

pub(super) async fn run_unpin(context: &Context, args: UnpinArgs) -> Result<(), Failure> {
    let (scope, name) = args.selection.scope();
    context.connect().await?.admin().unpin_partitions(scope).await?;
    say(context, false, format!("unpinned {name}"))
}
