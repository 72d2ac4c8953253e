//! A process that runs seeds for the search. If a run hangs or aborts, only its process is lost.
//!
//! It reads one seed per line, and responds on its standard error with lines whose first word says what they contain.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::{env, thread};

use caudal_broker_base::marks;
use caudal_harness::wait::PATIENCE;

use crate::runner::run;
use crate::runner::scenario::Scenario;

/// Makes the test of the search a worker.
pub(super) const VARIABLE: &str = "CAUDAL_SIM_WORKER";

#[derive(Default)]
pub(super) struct SeedResult {
    /// The first violation.
    pub(super) failure: Option<String>,
    pub(super) marks: Vec<String>,
    pub(super) events: Vec<String>,
}

pub(super) fn serve() {
    for line in io::stdin().lines() {
        let seed = line.expect("a line").parse().expect("a seed");
        let outcome = run(&Scenario::new(seed));
        let mut response = String::new();
        if let Some(violation) = outcome.violations.first() {
            response += &format!("@failure {}\n", violation.replace('\n', " "));
        }
        for mark in marks::take_reached() {
            response += &format!("@mark {mark}\n");
        }
        for (event, _) in outcome.counts.iter() {
            response += &format!("@event {event}\n");
        }
        eprintln!("{response}@done {seed}");
    }
}

pub(super) struct Worker {
    process: Child,
    lines: Receiver<String>,
}

impl Worker {
    pub(super) fn start() -> Worker {
        let mut process = Command::new(env::current_exe().expect("the path of this program"))
            .args(["--exact", "search::every_seed_passes", "--nocapture"])
            .env(VARIABLE, "1")
            .env("RUST_BACKTRACE", "0")
            // Otherwise glibc returns the memory of each simulated broker to the kernel, and the next one faults it in again.
            .env("MALLOC_TOP_PAD_", "67108864")
            .env("MALLOC_MMAP_THRESHOLD_", "33554432")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("a worker starts");
        let output = BufReader::new(process.stderr.take().expect("a pipe"));
        let (sender, lines) = sync_channel(256);
        thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Worker { process, lines }
    }

    pub(super) fn run(&mut self, seed: u64) -> SeedResult {
        // If the worker has exited, its output ends too, which is reported below.
        drop(writeln!(self.process.stdin.as_mut().expect("a pipe"), "{seed}"));
        let mut result = SeedResult::default();
        let mut last_output = String::new();
        let failure = loop {
            let line = match self.lines.recv_timeout(PATIENCE) {
                Ok(line) => line,
                Err(RecvTimeoutError::Timeout) => break "the run hangs".to_owned(),
                Err(RecvTimeoutError::Disconnected) => break format!("the process exits: {last_output}"),
            };
            match line.split_once(' ') {
                Some(("@failure", text)) => result.failure = Some(text.to_owned()),
                Some(("@mark", name)) => result.marks.push(name.to_owned()),
                Some(("@event", name)) => result.events.push(name.to_owned()),
                Some(("@done", _)) => return result,
                _ => last_output = line,
            }
        };
        *self = Worker::start();
        SeedResult { failure: Some(failure), ..result }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

#[test]
fn a_worker_that_dies_fails_its_seed_and_is_replaced() {
    let mut worker = Worker::start();
    worker.process.kill().unwrap();
    assert!(worker.run(0).failure.is_some_and(|failure| failure.starts_with("the process exits")));
    assert!(!worker.run(0).events.is_empty());
}
