//! The command line as a process: its output and its exit codes, with a real broker.

mod atomic;
mod date_formats;
mod declared_acls;
mod declared_queues;
mod defaults;
mod dev;
mod exports;
mod files;
mod groups;
mod load;
mod records;
mod serve;
mod signals;
mod suggestions;
mod topic_files;
mod topic_guards;
mod topics;
mod unreached;

use caudal_harness::{Cli, Output, Process, environment};

/// Runs `caudal ARGUMENTS | head -n 1`. Returns the line, and how the command exited.
fn piped_to_head(cli: &Cli, arguments: &str) -> (String, Output) {
    let (reader, writer) = std::io::pipe().unwrap();
    let command = Process::spawn(cli.command(arguments).stdout(writer));
    let head = Process::spawn(
        environment::command("head").args(["-n", "1"]).stdin(reader).stdout(std::process::Stdio::piped()),
    );
    (head.finish().stdout, command.finish())
}
