//! The programs and commands that the README, the guides, the reference and the examples of release 0.8.0 show.
//!
//! What fails here fails for users who upgrade. Edit these files only for a deliberate break: see `docs/internals/releases.md`.

mod examples;
mod http;
mod http_senders;
mod names;
mod old_producers;
mod said;
mod sdk;
mod webhooks;

use std::fs;
use std::path::PathBuf;

use caudal_tests::repository::in_repository;

use crate::compat::releases;
use crate::page_runner;

const ADVICE: &str = "Keep it working. If users gain from the break, edit tests/compat/programs/ and add the upgrade step to \
                      the changelog, in one commit.";

fn is_recording() -> bool {
    releases::to_record().is_some()
}

fn path(name: &str) -> PathBuf {
    in_repository("tests/compat/programs").join(name)
}

/// The lines of a file in this directory.
fn frozen(name: &str) -> Vec<String> {
    fs::read_to_string(path(name)).unwrap().lines().map(str::to_owned).collect()
}

fn freeze(name: &str, lines: impl IntoIterator<Item = String>) {
    fs::write(path(name), Vec::from_iter(lines).join("\n") + "\n").unwrap();
}

#[test]
fn the_commands_of_the_manual_succeed() {
    if let Err(error) = page_runner::run(&frozen("manual.md").join("\n")) {
        panic!("{error}\n{ADVICE}");
    }
}
