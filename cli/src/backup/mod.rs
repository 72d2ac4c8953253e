//! `caudal backup`: create, list, verify, restore, prune.

mod create;
mod list;
mod prune;
mod restore;
mod verify;

use std::io::ErrorKind;
use std::path::Path;

use caudal_store::{Location, Settings};
use caudal_transfer::backup::Error;
use caudal_transfer::import;
use clap::Subcommand;

use crate::context::Context;
use crate::failure::{Code, Failure, code_of};
use crate::glob;
use crate::signals::resumable;

const EXAMPLES: &str = "Examples:
  caudal backup create /backups/prod
  caudal backup verify /backups/prod
  caudal backup prune /backups/prod --older-than 30d
  caudal backup restore /backups/prod
  caudal backup restore /backups/prod --topic orders --as orders-old --until 2026-11-01T12:00:00Z";

/// Back up a running cluster to a directory or a bucket, and restore it
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Create(create::Args),
    #[command(alias = "ls")]
    List(list::Args),
    Verify(verify::Args),
    Restore(restore::Args),
    Prune(prune::Args),
}

/// Runs one of the commands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.command {
        Command::Create(args) => resumable(context, create::run(context, args)).await,
        Command::List(args) => list::run(context, &args),
        Command::Verify(args) => verify::run(context, args).await,
        Command::Restore(args) => resumable(context, restore::run(context, args)).await,
        Command::Prune(args) => prune::run(context, &args),
    }
}

/// The directory or the bucket that an argument names.
fn locate(context: &Context, argument: &Path) -> Result<Location, Failure> {
    let settings = Settings::from_environment(context.config.request_timeout);
    Location::open(argument, &settings).map_err(|error| Failure::refused(error.to_string()))
}

/// The topics that a command applies to.
#[derive(Debug, clap::Args)]
struct Selection {
    /// Only this topic; * and ? are wildcards; can be repeated [default: all topics]
    #[arg(short, long = "topic", value_name = "PATTERN", value_delimiter = ',')]
    topics: Vec<String>,
    /// Leave out this topic; * and ? are wildcards; can be repeated
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    exclude: Vec<String>,
}

impl Selection {
    /// The selected names. The error is a pattern that matches none.
    fn apply(&self, mut names: Vec<String>) -> Result<Vec<String>, &str> {
        let is_unmatched = |pattern: &&String| !names.iter().any(|name| glob::matches(pattern, name));
        if let Some(pattern) = self.topics.iter().find(is_unmatched) {
            return Err(pattern);
        }
        names.retain(|name| self.contains(name));
        Ok(names)
    }

    fn contains(&self, name: &str) -> bool {
        let any = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, name));
        (self.topics.is_empty() || any(&self.topics)) && !any(&self.exclude)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let code = match &error {
            Error::Client(cause)
            | Error::Import(import::Error::Client(cause))
            | Error::Fetch { cause, .. }
            | Error::Groups { cause }
            | Error::Queue { cause, .. }
            | Error::Schemas { cause }
            | Error::Users { cause }
            | Error::Credentials { cause } => code_of(cause),
            Error::Read { cause, .. } | Error::Write { cause, .. } | Error::Prune { cause, .. }
                if cause.kind() == ErrorKind::NotConnected =>
            {
                Code::Unreachable
            }
            _ => Code::Refused,
        };
        let advice = match &error {
            Error::Read { cause, .. } | Error::Write { cause, .. } | Error::Prune { cause, .. }
                if caudal_store::is_outage(cause) =>
            {
                ", or increase --timeout"
            }
            Error::Damaged { .. } => {
                "; replace it from another copy, or use an earlier run or another directory"
            }
            _ => "",
        };
        Failure::new(code, format!("{error}{advice}"))
    }
}

/// Prints even with `--quiet`, because a scheduled job must not hide what it has left out.
fn warn(warnings: &[String]) {
    for warning in warnings {
        crate::context::tell(&format!("warning: {warning}"));
    }
}
