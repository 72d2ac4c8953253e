//! The cores, memory and file descriptors that a broker finds at startup, and the sizes that it derives from them.

use super::listeners::Ports;
use crate::config::Config;
use crate::config::machine_memory::{MachineMemory, default_setting};
use crate::config::sizing::Sizing;
use crate::limits::MEMORY_BYTES_PER_SHARD;
use crate::runtime::host::system_limits;
use crate::state::ReplicaLimit;

pub(super) struct Resources {
    cores: u32,
    memory: Option<MachineMemory>,
    /// The open file limit.
    files: u64,
    pub(super) sizing: Sizing,
}

impl Resources {
    /// Also raises the open file limit.
    pub(super) fn find(config: &Config) -> Resources {
        let cores =
            std::thread::available_parallelism().map_or(1, |cores| u32::try_from(cores.get()).unwrap_or(1));
        let memory = MachineMemory::find();
        let memory_bytes = config.memory_bytes.unwrap_or_else(|| default_setting(memory));
        let sizing = Sizing::new(memory_bytes, config.shards, cores);
        Resources { cores, memory, files: system_limits::raise_files(), sizing }
    }

    /// Returns the connections and the replicas of the broker, and logs them with all other sizes.
    pub(super) fn derive_limits(&self, ports: &Ports) -> (usize, ReplicaLimit) {
        let connections = ports.connections(self.files, self.sizing);
        let replicas = system_limits::replicas(self.files, system_limits::memory_maps());
        self.log(connections, replicas.most);
        (connections, replicas)
    }

    fn log(&self, connections: usize, replicas: u64) {
        let sizing = self.sizing;
        let setting_mib = sizing.memory_bytes >> 20;
        let (found_mib, source) = match self.memory {
            Some(found) => (found.bytes >> 20, if found.is_cgroup { "cgroup" } else { "machine" }),
            None => (0, "unknown"),
        };
        tracing::info!(
            cores = self.cores,
            memory_mib = found_mib,
            memory_source = %source,
            open_files = self.files,
            budget_mib = setting_mib,
            shards = sizing.shards,
            readers = sizing.reader_threads(),
            decompressions = sizing.decompressions(),
            uploads = sizing.upload_workers(),
            cleaners = sizing.cleaners(),
            max_connections = connections,
            max_replicas = replicas,
            "resources"
        );
        if self.memory.is_some_and(|found| sizing.memory_bytes > found.bytes) {
            tracing::warn!(
                "memory_bytes is {setting_mib} MiB, but only {found_mib} MiB are available, so the kernel may \
                 kill the broker under load: give it more memory, or lower memory_bytes"
            );
        }
        if u64::from(sizing.shards) * MEMORY_BYTES_PER_SHARD > sizing.memory_bytes {
            tracing::warn!(
                "{} shards can use more than the {setting_mib} MiB of memory_bytes: lower shards, or allow {} MiB \
                 for each",
                sizing.shards,
                MEMORY_BYTES_PER_SHARD >> 20
            );
        }
    }
}
