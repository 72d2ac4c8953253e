//! `caudal group`: list, describe, explain, seek, delete, delete-offsets.

mod delete;
mod delete_offsets;
mod describe;
mod explain;
mod list;
mod member;
mod partition;
mod scope;
mod seek;
mod target;
mod words;

pub(crate) use seek::print_seek;
pub(crate) use target::Target;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal group list
  caudal group describe billing
  caudal group explain billing
  caudal group seek billing --to @-1h --topic orders";

/// Inspect consumer groups and their lag; reset or delete committed offsets
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    List(list::Args),
    Describe(describe::Args),
    Explain(explain::Args),
    // Kafka's name for this command. Without it, clap would suggest `delete`.
    #[command(alias = "reset")]
    Seek(seek::Args),
    Delete(delete::Args),
    DeleteOffsets(delete_offsets::Args),
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::List(args) => list::run(context, args).await,
        Verb::Describe(args) => describe::run(context, args).await,
        Verb::Explain(args) => explain::run(context, args).await,
        Verb::Seek(args) => seek::run(context, args).await,
        Verb::Delete(args) => delete::run(context, args).await,
        Verb::DeleteOffsets(args) => delete_offsets::run(context, args).await,
    }
}
