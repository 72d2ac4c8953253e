//! `caudal log`: shows and checks a broker's files, without a broker. It changes and locks nothing.
//!
//! [`files`] finds the files for a path; [`walk`] reads the frames of segments, and reports bytes that do not validate;
//! [`overlay`] adds the frames in the journal; [`clean`] checks the clean files of compacted topics.
//!
//! [`rebuild`] is `caudal cluster rebuild`, which also works on these files, but locks and changes them.

mod clean;
mod dump;
mod entry;
mod files;
mod overlay;
pub(crate) mod rebuild;
mod resync;
mod verify;
mod walk;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal log dump ./caudal-data -n 20
  caudal log verify ./caudal-data";

/// Inspect a broker's log files offline
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    Dump(dump::Args),
    Verify(verify::Args),
}

/// Runs one of the commands.
pub(crate) fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.verb {
        Verb::Dump(args) => dump::run(context, &args),
        Verb::Verify(args) => verify::run(context, &args),
    }
}
