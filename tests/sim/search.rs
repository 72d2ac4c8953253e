//! The search: it runs many seeds in worker processes, continues after failures, and reports them in groups.
//!
//! `search.sh` sets the variables that are read here. Without them, a few fixed seeds test the search itself.

mod marks;
mod report;
mod worker;

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, thread};

use caudal_harness::suite::number;
use caudal_harness::wait;

use self::report::Report;
use self::worker::Worker;
use crate::runner::run;
use crate::runner::scenario::Scenario;

/// A filter that matches none of so many seeds is a mistake.
const FILTER_SAMPLE: u64 = 100_000;

static IS_TIME_UP: AtomicBool = AtomicBool::new(false);

pub(crate) fn replay_command(seed: u64) -> String {
    format!("tests/sim/search.sh --replay {seed}")
}

/// Whether a scenario has each workload, cluster size, durability or fault in a list, and none of those after a `-`.
fn matches(scenario: &Scenario, filter: &str) -> bool {
    let mut words: Vec<String> = scenario.kinds_of_faults().map(|fault| format!("{fault:?}")).collect();
    words.push(format!("{:?}", scenario.workload));
    words.push(format!("{:?}", scenario.durability));
    words.push(scenario.brokers.to_string());
    let has = |wanted: &str| words.iter().any(|word| word.eq_ignore_ascii_case(wanted));
    filter.split_terminator(',').all(|word| match word.strip_prefix('-') {
        Some(unwanted) => !has(unwanted),
        None => has(word),
    })
}

fn search() {
    let seconds = number("CAUDAL_SIM_SECONDS");
    let count = number("CAUDAL_SIM_COUNT").unwrap_or(if seconds.is_some() { u64::MAX } else { 2 });
    let first = number("CAUDAL_SIM_FIRST").unwrap_or(0);
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let jobs = number("CAUDAL_SIM_JOBS").unwrap_or(cores).min(count).max(1);
    let filter = env::var("CAUDAL_SIM_ONLY").unwrap_or_default();
    let is_wanted = |seed: &u64| matches(&Scenario::new(*seed), &filter);
    assert!((first..first + FILTER_SAMPLE).any(|seed| is_wanted(&seed)), "no scenario matches {filter:?}");

    eprintln!("searching from seed {first} with {jobs} workers");
    if let Some(seconds) = seconds {
        thread::spawn(move || {
            wait::pause(Duration::from_secs(seconds));
            IS_TIME_UP.store(true, Ordering::Relaxed);
        });
    }
    let seeds = Mutex::new((first..).filter(is_wanted).take(count as usize));
    let next_seed = || seeds.lock().expect("no thread panics").next();
    let report = Mutex::new(Report::default());
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                let mut worker = Worker::start();
                while !IS_TIME_UP.load(Ordering::Relaxed)
                    && let Some(seed) = next_seed()
                {
                    let result = worker.run(seed);
                    report.lock().expect("no thread panics").add(seed, result);
                }
            });
        }
    });
    let report = report.into_inner().expect("no thread panics");
    report.print(&marks::declared());
    assert!(report.has_passed(), "the search has failed");
}

fn replay(seed: u64) {
    let scenario = Scenario { is_hashed: true, ..Scenario::new(seed) };
    eprintln!("{scenario:?}");
    let _trace = env::var_os("CAUDAL_SIM_TRACE").map(|_| {
        let format = tracing_subscriber::fmt().without_time().with_target(false).with_ansi(false);
        let subscriber = format.with_max_level(tracing::Level::DEBUG).with_writer(std::io::stderr).finish();
        tracing::subscriber::set_default(subscriber)
    });
    let mut outcome = run(&scenario);
    eprintln!("{:?}\n{:x?}", outcome.counts, outcome.digest);
    outcome.violations.truncate(5);
    assert!(outcome.violations.is_empty(), "seed {seed} fails:\n{}", outcome.violations.join("\n"));
}

#[test]
fn every_seed_passes() {
    if env::var_os(worker::VARIABLE).is_some() {
        worker::serve();
    } else if let Some(seed) = number("CAUDAL_SIM_REPLAY") {
        replay(seed);
    } else {
        search();
    }
}
