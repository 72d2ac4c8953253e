//! Starts the brokers of a test, in a temporary directory and on reserved ports.
//!
//! ```text
//! let cluster = Fixture::new().secured().listener("kafka").topic("orders -p 6 -r 3").cluster(3);
//! cluster.input("a\nb\n").ok("produce orders");
//! ```

use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::Arc;

use tempfile::TempDir;

use crate::broker_bin::Broker;
use crate::cli::Cli;
use crate::cluster_bin::Cluster;
use crate::cluster_key::KeyFile;

/// What the brokers of one fixture share. The last of them to be dropped removes the directory.
pub(crate) struct Shared {
    pub(crate) directory: TempDir,
    pub(crate) key: Option<KeyFile>,
}

/// A builder for a broker or a cluster. It returns them when they are usable: see [`Cluster::wait_until_usable`].
#[must_use]
pub struct Fixture {
    launcher: Cli,
    parent: PathBuf,
    settings: Vec<String>,
    topics: Vec<String>,
    is_secured: bool,
    waits: bool,
}

impl Default for Fixture {
    fn default() -> Fixture {
        Fixture::new()
    }
}

impl Fixture {
    /// Without security, optional listeners or topics.
    pub fn new() -> Fixture {
        Fixture {
            launcher: Cli::offline(),
            parent: std::env::temp_dir(),
            settings: Vec::new(),
            topics: Vec::new(),
            is_secured: false,
            waits: true,
        }
    }

    /// Adds a setting, as `KEY=VALUE`. A later one overrides an earlier one.
    pub fn setting(mut self, setting: impl Into<String>) -> Fixture {
        self.settings.push(setting.into());
        self
    }

    /// Adds several settings.
    pub fn settings(self, settings: &[&str]) -> Fixture {
        settings.iter().fold(self, |fixture, setting| fixture.setting(*setting))
    }

    /// Enables the listener `kafka`, `registry` or `kinesis`. [`Broker::ready`] returns its address.
    pub fn listener(self, name: &str) -> Fixture {
        self.setting(format!("{name}.listen=127.0.0.1:0"))
    }

    /// Generates a cluster key. Commands then run as the operator.
    pub fn secured(self) -> Fixture {
        Fixture { is_secured: true, ..self }
    }

    /// Creates a topic with these arguments of `topic create`, such as `orders -p 6 -r 3`.
    pub fn topic(mut self, arguments: impl Into<String>) -> Fixture {
        self.topics.push(arguments.into());
        self
    }

    /// Sets an environment variable of the brokers.
    pub fn env(self, name: &str, value: impl AsRef<OsStr>) -> Fixture {
        Fixture { launcher: self.launcher.env(name, value), ..self }
    }

    /// Runs `serve` through this CLI, for example `Cli::offline().with_ulimit("-n 64")`.
    pub fn launcher(self, launcher: Cli) -> Fixture {
        Fixture { launcher, ..self }
    }

    /// Creates the temporary directory in `parent` instead of `TMPDIR`.
    pub fn in_directory(self, parent: PathBuf) -> Fixture {
        Fixture { parent, ..self }
    }

    /// For a test of balancing, which fills no disk beyond 70 percent. If the temporary directory is too full, the data is in memory.
    #[track_caller]
    pub fn with_free_disk_space(self) -> Fixture {
        for parent in [std::env::temp_dir(), PathBuf::from("/dev/shm")] {
            let Ok(disk) = rustix::fs::statvfs(&parent) else { continue };
            let used = disk.f_blocks.saturating_sub(disk.f_bfree);
            if used <= 2 * disk.f_bavail && disk.f_bavail * disk.f_frsize >= 1 << 30 {
                return Fixture { parent, ..self };
            }
        }
        panic!("set TMPDIR to a disk that is at most two thirds full, and has 1 GiB free");
    }

    /// Returns as soon as the brokers are ready, for a test of what happens next, or of the first connection.
    pub fn without_waiting(self) -> Fixture {
        Fixture { waits: false, ..self }
    }

    /// Starts a single broker.
    #[track_caller]
    pub fn broker(self) -> Broker {
        self.cluster(1).brokers.remove(0)
    }

    /// Starts a cluster of `count` brokers.
    #[track_caller]
    pub fn cluster(mut self, count: usize) -> Cluster {
        let directory = TempDir::with_prefix_in("caudal-test-", &self.parent)
            .expect("a temporary directory can be created");
        let key = self.is_secured.then(|| KeyFile::create(directory.path()).expect("a key can be written"));
        self.settings.splice(..0, key.as_ref().map(KeyFile::setting));
        let cluster =
            Cluster::found(Arc::new(Shared { directory, key }), self.launcher, self.settings, count);
        if self.waits {
            cluster.wait_until_usable();
        }
        for topic in &self.topics {
            cluster.ok(("topic create", topic));
        }
        if !self.topics.is_empty() {
            cluster.wait_until_usable();
        }
        cluster
    }
}
