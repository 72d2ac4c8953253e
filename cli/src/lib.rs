//! The `caudal` command line: the broker and all its tools in one binary.
//!
//! * [`main`] is the whole program. `args` defines the command line, and each command has a file or a folder with its name.
//! * `values` and `format` parse what users type. `context`, `table`, `tally` and `failure` print the results.

mod access;
mod args;
mod backup;
mod bench;
mod child;
mod clock;
mod cluster;
mod cluster_key;
mod completions;
mod concurrency;
mod confirm;
mod consume;
mod context;
mod failure;
mod glob;
mod group;
mod habits;
mod heap;
mod log;
mod migrate;
mod private_file;
mod produce;
mod queue;
mod remote;
mod schema;
mod security;
mod serve;
mod signals;
mod table;
mod tally;
mod threads;
mod topic;
mod transaction;
mod user;
mod values;
mod version;
mod warnings;

use std::ffi::OsString;
use std::process::ExitCode;

use caudal_display::{counted, escape, json_text};
use caudal_format as format;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};

use args::{Cli, Command};
use context::{Context, tell};
use failure::{Code, Failure, one_line};

/// The tree of commands, for programs that document it.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Runs the command line of this process, and returns its exit code. `stamp` identifies the build: see `caudal_stamp::stamp`.
pub fn main(stamp: (i64, &str)) -> ExitCode {
    let build = version::build(stamp);
    let cli = match parse(Cli::command().version(version::line(&build)), std::env::args_os()) {
        Ok(cli) => cli,
        Err(error) => return tell_why(&error),
    };
    let with_causes = cli.global.verbose > 0;
    let outcome = match cli.command {
        // It ignores the user's profile and keys, and has the exit code of its command.
        Command::Dev(args) => serve::dev::run(&cli.global, &args, build),
        _ => run(cli, build).map(|()| ExitCode::SUCCESS),
    };
    outcome.unwrap_or_else(|failure| failure.report(with_causes))
}

/// Parses the command line. Help and version are returned as errors, because they also end the program.
fn parse(command: clap::Command, words: impl IntoIterator<Item = OsString>) -> Result<Cli, clap::Error> {
    args::with_short_help(command).try_get_matches_from(words).and_then(|found| Cli::from_arg_matches(&found))
}

/// Prints help, the version, or what is wrong with the command line.
fn tell_why(error: &clap::Error) -> ExitCode {
    if error.use_stderr() && error.kind() != ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        tell(&usage_line(error));
        return ExitCode::from(Code::Usage as u8);
    }
    // A broken pipe is not an error here.
    drop(error.print());
    if error.use_stderr() { ExitCode::from(Code::Usage as u8) } else { ExitCode::SUCCESS }
}

/// Puts clap's message on one line. If the right word is known, it replaces clap's suggestions.
fn usage_line(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let paragraphs = text.split("\n\n").filter(|paragraph| !paragraph.starts_with("For more information"));
    if let Some(instead) = habits::instead(error) {
        return one_line(&format!("{}; {instead}", text.lines().next().unwrap_or_default()));
    }
    let lines: Vec<String> = paragraphs
        .map(|paragraph| paragraph.split_whitespace().collect::<Vec<_>>().join(" "))
        .filter(|paragraph| !paragraph.is_empty())
        .collect();
    one_line(&lines.join("; "))
}

fn run(cli: Cli, build: String) -> Result<(), Failure> {
    let Cli { global, command } = cli;
    let context = Context::new(&global)?;
    if matches!(command, Command::Consume(_) | Command::Bench(_)) {
        heap::keep_free_memory();
    }
    match command {
        // A broker that ignored these flags would not be secured as its user believes.
        Command::Serve(_) if global.cluster_key.is_some() || global.no_cluster_key => Err(Failure::usage(
            "--cluster-key and --no-cluster-key are client options: for a broker, use --set security.key=FILE",
        )),
        Command::Serve(args) => serve::run(&context, args, build),
        Command::Dev(_) => unreachable!("invariant: it runs without a context"),
        Command::Completions(args) => completions::run(&args),
        Command::Log(args) => log::run(&context, args),
        Command::Topic(args) => block_on(interruptible(topic::run(&context, args))),
        Command::Cluster(args) if args.handles_signals() => block_on(cluster::run(&context, args)),
        Command::Cluster(args) => block_on(interruptible(cluster::run(&context, args))),
        Command::Get(args) => block_on(interruptible(consume::get::run(&context, args))),
        Command::Group(args) => block_on(interruptible(group::run(&context, args))),
        Command::Queue(args) => block_on(interruptible(queue::run(&context, args))),
        Command::Schema(args) => block_on(interruptible(schema::run(&context, args))),
        Command::Transaction(args) => block_on(interruptible(transaction::run(&context, args))),
        Command::Migrate(args) => block_on(signals::resumable(&context, migrate::run(&context, args))),
        Command::Security(args) => block_on(interruptible(security::run(&context, args))),
        Command::User(args) => block_on(interruptible(user::run(&context, args))),
        Command::Access(args) => block_on(interruptible(access::run(&context, args))),
        Command::Backup(args) => block_on(interruptible(backup::run(&context, args))),
        Command::Remote(args) => block_on(interruptible(remote::run(&context, args))),
        // These commands handle signals themselves: they report how far they got, or clean up.
        Command::Consume(args) => block_on(consume::run(&context, *args)),
        Command::Produce(args) => block_on(produce::run(&context, *args)),
        Command::Bench(args) => block_on(bench::run(&context, args)),
    }
}

fn block_on(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = threads::runtime()?;
    let outcome = runtime.block_on(work);
    // A thread may still be waiting for stdin. It must not keep the program running.
    runtime.shutdown_background();
    outcome
}

async fn interruptible(work: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    tokio::select! {
        // The work may handle the same signal, and report how to resume.
        biased;
        outcome = work => outcome,
        _ = tokio::signal::ctrl_c() => Err(Failure::interrupted()),
    }
}

#[cfg(test)]
mod tests;
