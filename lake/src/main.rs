//! The `caudal-lake` binary.
//!
//! `args` and `settings` determine what to do. `service` starts `run` for each table, together with `progress`, `metrics` and
//! `catalog`. `status` only reads.

mod args;
mod catalog;
mod caveats;
mod connection;
mod duration;
mod failure;
mod http;
mod metrics;
mod progress;
mod register;
mod run;
mod service;
mod settings;
mod status;

use std::process::ExitCode;

use chrono::DateTime;
use clap::{CommandFactory, FromArgMatches};

use args::{Cli, Command, RunArgs};
use failure::Failure;
use progress::Screen;

fn main() -> ExitCode {
    if cfg!(target_feature = "crt-static") {
        caudal_nss::use_builtin_services();
    }
    let (seconds, source) = caudal_stamp::stamp!();
    let time = DateTime::from_timestamp(seconds, 0).unwrap_or_default().format("%Y%m%d%H%M%S");
    let version = format!("{} (build {time}.{source})", env!("CARGO_PKG_VERSION"));
    let matches = Cli::command().version(version).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    execute(cli).map_or_else(Failure::report, |()| ExitCode::SUCCESS)
}

fn execute(Cli { global, command }: Cli) -> Result<(), Failure> {
    // Makes glibc reuse the memory of fetched batches: see `cli/src/heap.rs`.
    drop(std::hint::black_box(Vec::<u8>::with_capacity(caudal_client::config::CONSUMER_BUFFER_BYTES / 2)));
    let screen = Screen::install(&global);
    let runtime = tokio::runtime::Runtime::new()
        .map_err(|error| Failure::failed(format!("cannot start threads: {error}")))?;
    let outcome = match command {
        Command::Run(args) => runtime.block_on(service::run(&global, args, &screen)),
        Command::Register(selection) => runtime.block_on(register::register(&selection)),
        Command::RetryErrors(args) => {
            let args = RunArgs { retry_errors: true, exit_at_end: true, ..args };
            runtime.block_on(service::run(&global, args, &screen))
        }
        Command::Status(args) => runtime.block_on(status::show(&global, args)),
    };
    // After a second signal, the process must not wait for a store that does not respond.
    runtime.shutdown_background();
    outcome
}
