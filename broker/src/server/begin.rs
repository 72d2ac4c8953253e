//! Finds the cluster that a broker belongs to, and opens its logs, before the broker takes part in anything.
//!
//! A broker that lost the record of its votes and acknowledgements must not take part with its old replicas. The cluster gives
//! it a new replica of the control partition, which learns everything from the others, and replaces its other replicas one by
//! one.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use caudal_proto::peer::Join;

use super::ServeError;
use super::formation::{self, Seeker, Unformed};
use super::listeners::Ports;
use super::peers::{self, ClusterQuestions};
use super::{rebuild, recovery};
use crate::config::Config;
use crate::limits::{FILES_BESIDE_LOGS_MIN, FILES_EXPECTED_BESIDE_LOGS, FILES_RESERVED};
use crate::log::meta::META_REWRITE_BYTES;
use crate::log::{DiskFs, Folder, Fs, Home, MetaLog};
use crate::runtime::clock::Clock;
use crate::runtime::host::system_limits;
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::net::peers::Transport;
use crate::shard::control_rebuild::Logs;
use crate::shard::start::{Control, Start, StartError, listed_logs};
use crate::state::FIRST_NODE;

/// What a starting broker needs to find its place.
pub(super) struct Begin<'a> {
    pub(super) config: &'a Config,
    pub(super) transport: &'a Transport,
    pub(super) life: &'a Arc<Lifecycle>,
    pub(super) clock: Clock,
    /// HOST:PORT of its gRPC listener, as clients reach it.
    pub(super) address: &'a str,
    /// Where clients are answered while the broker waits for its cluster.
    pub(super) ports: &'a Ports,
}

/// An opened data folder with a known cluster.
pub(super) struct OpenedFolder {
    pub(super) home: Home,
    pub(super) fs: Arc<dyn Fs>,
    pub(super) meta: MetaLog,
    /// By shard.
    pub(super) logs: Vec<Logs>,
}

impl Begin<'_> {
    /// Finds the broker's place in a cluster, stores it, and opens all logs of the folder.
    ///
    /// # Errors
    /// See [`ServeError`].
    pub(super) async fn run(
        &self,
        folder: &mut Folder,
        cluster_questions: &ClusterQuestions,
        shards: u32,
    ) -> Result<OpenedFolder, ServeError> {
        let mut home = self.find_home(folder).await?;
        folder.settle(&home)?;
        cluster_questions.set_cluster(&home);
        let me = self.transport.directory().me();
        self.transport.set_membership(peers::membership(&home, me));
        if let Some(other) = cannot_connect(&me.peer_address, &self.elsewhere(&home)) {
            tracing::warn!(
                "this broker's address is {}, which the broker at {other} cannot reach from another host: set \
                 --seeds or node.host at every start",
                me.peer_address
            );
        }
        self.life.wait_for("recovering logs".to_owned());
        let start = Start { fs: Arc::new(DiskFs), root: folder.root().to_owned() };
        let found = start.open_meta(META_REWRITE_BYTES, self.has_peers(&home))?;
        if found.needs_new_control() {
            self.replace_control(folder, &mut home).await?;
        }
        let meta = found.finish()?;
        rebuild::check_complete(folder.root(), &home, &meta)?;
        prepare_files(&*start.fs, &meta)?;
        let mut logs = recovery::open_logs(&start, &meta, shards, self.life).map_err(ServeError::Thread)?;
        let identity = peers::identity(&home, me, self.address.to_owned(), self.config);
        let (meta, control) =
            start.check_control(meta, &mut logs, &identity, self.has_peers(&home), self.clock.wall_ms())?;
        if control == Control::Lost {
            self.replace_control(folder, &mut home).await?;
        }
        Ok(OpenedFolder { home, fs: start.fs, meta, logs })
    }

    fn has_peers(&self, home: &Home) -> bool {
        !self.elsewhere(home).is_empty()
    }

    /// The addresses where other brokers may be.
    fn elsewhere(&self, home: &Home) -> BTreeSet<String> {
        peers::elsewhere(self.config, Some(home), self.transport.directory().me())
    }

    /// Gets a new replica of the control partition in place of the one that was here.
    async fn replace_control(&self, folder: &mut Folder, home: &mut Home) -> Result<(), ServeError> {
        let seeker = Seeker {
            directory: Arc::clone(self.transport.directory()),
            seeds: self.elsewhere(home).into_iter().collect(),
            join: Join { lost_control: home.control.0, ..self.introduction() },
            life: Arc::clone(self.life),
        };
        let Home { control, mut contacts, .. } = self.answering(seeker.replace_control(home)).await?;
        // The new replica is empty, and accepts entries only from brokers that it knows. A sole founder knows none.
        contacts.retain(|(node, _)| node.0 >= FIRST_NODE.0 + home.founders.len() as i32);
        (home.control, home.contacts) = (control, contacts);
        folder.replace_home(home.clone())?;
        self.transport.set_membership(peers::membership(home, self.transport.directory().me()));
        Ok(())
    }

    fn introduction(&self) -> Join {
        let me = self.transport.directory().me();
        peers::introduction(me, self.address.to_owned(), self.config)
    }

    /// The broker's place: from its folder, or from the seeds; without seeds it is a cluster alone. First it makes sure that no
    /// other process has its identity.
    async fn find_home(&self, folder: &Folder) -> Result<Home, Unformed> {
        let directory = self.transport.directory();
        let me = directory.me();
        let home = folder.identity().home.as_ref();
        if let Some(home) = home {
            self.transport.set_membership(peers::membership(home, me));
        }
        let elsewhere = peers::elsewhere(self.config, home, me);
        let no_twin = formation::check_duplicate_node(directory, &elsewhere);
        let seeds = &self.config.cluster_seeds;
        if let Some(home) = home {
            let agree = formation::seeds_agree(directory, seeds, home.cluster_id);
            let (no_twin, agree) = tokio::join!(no_twin, agree);
            no_twin.and(agree)?;
            return Ok(home.clone());
        }
        no_twin.await?;
        if seeds.is_empty() {
            return Ok(formation::alone(me.uuid, me.peer_address.clone()));
        }
        let (directory, seeds) = (Arc::clone(directory), seeds.clone());
        let seeker = Seeker { directory, seeds, join: self.introduction(), life: Arc::clone(self.life) };
        self.answering(seeker.find()).await
    }

    /// The result of `waiting`. Meanwhile clients that connect learn what the broker waits for.
    async fn answering<T>(&self, waiting: impl Future<Output = Result<T, Unformed>>) -> Result<T, Unformed> {
        tokio::select! {
            found = waiting => found,
            deaf = self.ports.serve_starting( self.life, self.transport.directory().tls()) => Err(Unformed::Deaf(deaf)),
        }
    }
}

impl From<StartError> for ServeError {
    fn from(error: StartError) -> ServeError {
        match error {
            StartError::Journal(error) => ServeError::Journal(error),
            StartError::Meta(error) => ServeError::Meta(error),
            StartError::Disk(fatal) => ServeError::Disk(fatal),
            StartError::Unread { why } => ServeError::Unread { why },
        }
    }
}

/// Refuses a start that would run out of file descriptors half-way, which looks like a failing disk. Limits the file cache.
fn prepare_files(fs: &dyn Fs, meta: &MetaLog) -> Result<(), ServeError> {
    let logs = listed_logs(meta).count() as u64;
    let files = system_limits::files();
    if files < logs + FILES_BESIDE_LOGS_MIN {
        return Err(ServeError::FewFiles { files, logs, advised: 2 * (logs + FILES_RESERVED) });
    }
    system_limits::expect_files((logs + FILES_EXPECTED_BESIDE_LOGS).min(files - 1));
    fs.file_cache().set_limit(system_limits::cached_files(files, system_limits::memory_maps()));
    Ok(())
}

/// One of the other brokers that is not on loopback, if this broker is.
fn cannot_connect<'a>(own: &str, others: &'a BTreeSet<String>) -> Option<&'a String> {
    others.iter().find(|other| is_loopback(own) && !is_loopback(other))
}

pub(super) fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_other_hosts_cannot_connect_to_loopback() {
        let cut_off = |own, other: &str| cannot_connect(own, &BTreeSet::from([other.to_owned()])).is_some();
        assert!(cut_off("127.0.0.1:1", "10.0.0.2:1") && cut_off("[::1]:1", "two.example.org:1"));
        assert!(!cut_off("127.0.0.1:1", "127.0.0.2:1") && !cut_off("127.0.0.1:1", "localhost:2"));
        assert!(!cut_off("10.0.0.1:1", "10.0.0.2:1"));
    }
}
