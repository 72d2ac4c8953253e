//! A wall clock for brokers that the test sets.

use std::path::PathBuf;

use caudal_harness::{Broker, Cluster, Fixture};

pub const DAY_MS: i64 = 24 * 3_600_000;

pub struct WrongClock {
    directory: tempfile::TempDir,
}

impl WrongClock {
    /// Compiles the library that brokers preload. The clock begins at the right time.
    pub fn compile() -> WrongClock {
        let clock = WrongClock { directory: tempfile::tempdir().unwrap() };
        let source = crate::repository::in_repository("tests/faults/wrong_clock.c");
        let mut compiler = caudal_harness::environment::command("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([&clock.path("clock.so"), &source]).arg("-ldl");
        assert!(compiler.status().unwrap().success());
        std::fs::write(clock.path("clock"), 0_i64.to_ne_bytes()).unwrap();
        clock
    }

    pub fn fixture(&self) -> Fixture {
        Fixture::new().env("LD_PRELOAD", self.path("clock.so")).env("WRONG_CLOCK", self.path("clock"))
    }

    /// Lets this much time pass while a cluster is down. A single broker would not believe its clock, and expire nothing.
    pub fn restart_all_ahead(&self, cluster: &mut Cluster, ahead_ms: i64) {
        for broker in &mut cluster.brokers {
            broker.kill().unwrap();
        }
        self.set_ahead(ahead_ms);
        cluster.restart(&Vec::from_iter(0..cluster.brokers.len()));
        cluster.wait_until_usable();
    }

    fn set_ahead(&self, ahead_ms: i64) {
        std::fs::write(self.path("clock"), ahead_ms.to_ne_bytes()).unwrap();
    }

    /// Kills the broker, and starts it with its clock this far ahead.
    pub fn restart_ahead(&self, broker: &mut Broker, ahead_ms: i64) {
        broker.kill().unwrap();
        self.set_ahead(ahead_ms);
        broker.restart().unwrap();
        broker.wait_until_usable();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }
}
