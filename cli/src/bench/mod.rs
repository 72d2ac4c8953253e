//! `caudal bench`: the load generator. It uses the public SDK.
//!
//! * `produce`: how fast records are acknowledged; `consume`: how fast they are read; `latency`: how long a record takes from
//!   end to end (open loop), counted from the time when it should be sent; `group`: the same through a consumer group.
//! * [`payload`] creates the values and recognizes them; [`pace`] says when to send; [`report`] prints the result.

mod consume;
mod group;
mod latency;
mod pace;
mod payload;
mod produce;
mod progress;
mod queue;
mod read_back;
mod report;
mod sender;
mod topic;

pub(crate) use progress::Progress;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal bench produce --size 1KiB --duration 10s
  caudal bench consume --records 1000000
  caudal bench latency --rate 1000/s --output json";

/// Benchmark the throughput of producers, consumers and queues, and end-to-end latency
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Produce(produce::Args),
    Consume(consume::Args),
    Latency(latency::Args),
    Group(group::Args),
    Queue(queue::Args),
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Produce(args) => produce::run(context, args).await,
        Verb::Consume(args) => consume::run(context, args).await,
        Verb::Latency(args) => latency::run(context, args).await,
        Verb::Group(args) => group::run(context, args).await,
        Verb::Queue(args) => queue::run(context, args).await,
    }?;
    if let Some(notice) = crate::version::unoptimised() {
        context.note(&format!("warning: {notice}"));
    }
    Ok(())
}
