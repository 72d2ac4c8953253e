//! The system's limits for this process: open files and memory maps. Connections and replicas are limited by them, so that
//! neither can use up what the other needs.

use std::sync::Arc;

use caudal_broker_log::FileCacheLimit;
use caudal_broker_state::ReplicaLimit;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::limits;

/// A start warns if the broker may have fewer connections than this: a service of many processes needs as many.
const CONNECTIONS_FEW: usize = 1000;

/// Raises the limit of open files as far as this process may. Returns the limit.
pub fn raise_files() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    // Only macOS has no hard limit, and it may reject a soft limit above its `OPEN_MAX`.
    let wanted = limit.maximum.unwrap_or(10_240);
    if files() < wanted
        && let Err(error) =
            setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: limit.maximum })
    {
        tracing::warn!("cannot raise the open file limit above {}: {error}", files());
    }
    files()
}

/// Makes room for this many descriptors in one step. Otherwise the kernel doubles its table again and again, and each time all
/// threads that open files wait for tens of milliseconds.
pub fn expect_files(count: u64) {
    // A failure only costs that time.
    let _ = rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), i32::try_from(count).unwrap_or(0));
}

/// How many files this process may open.
pub fn files() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// How many memory maps the system allows a process.
pub fn memory_maps() -> u64 {
    let limit = std::fs::read_to_string("/proc/sys/vm/max_map_count");
    limit.ok().and_then(|limit| limit.trim().parse().ok()).unwrap_or(u64::MAX)
}

/// How many connections all listeners together may have, in addition to the logs' files.
pub fn connections(files: u64) -> usize {
    let spare = spare(files).max(limits::FILES_RESERVED / 2) - for_logs(files);
    let connections = usize::try_from(spare).unwrap_or(usize::MAX);
    if connections < CONNECTIONS_FEW {
        tracing::warn!(
            files,
            max_connections = connections,
            "the open file limit is low, which limits the number of connections: raise ulimit -n (LimitNOFILE)"
        );
    }
    connections
}

/// How many replicas a broker with these limits can have.
pub fn replicas(files: u64, maps: u64) -> ReplicaLimit {
    let by_files = ReplicaLimit {
        most: for_logs(files),
        because: Arc::from(format!(": the open file limit is {files} (ulimit -n, LimitNOFILE)")),
    };
    let by_maps = ReplicaLimit {
        most: maps / limits::MAPS_PER_REPLICA,
        because: Arc::from(format!(": the memory map limit is {maps} (sysctl vm.max_map_count)")),
    };
    let all = [ReplicaLimit::default(), by_files, by_maps];
    all.into_iter().min_by_key(|limit| limit.most).unwrap_or_default()
}

/// How many sealed segments and clean files may stay open for readers.
pub fn cached_files(files: u64, maps: u64) -> FileCacheLimit {
    // Together with the active segments, which are mapped twice during a sweep, at most three fifths of the maps are in use.
    let shared = for_logs(files).min(2 * (maps / limits::MAPS_PER_REPLICA));
    let own = limits::FILES_CACHED_MIN.min(files / 8);
    FileCacheLimit { shared: shared as usize, own: own as usize }
}

/// The files that are left after everything that a broker always needs.
fn spare(files: u64) -> u64 {
    files.saturating_sub(limits::FILES_RESERVED)
}

/// Half of them is for logs, the other half for connections.
fn for_logs(files: u64) -> u64 {
    (spare(files) / 2).min(limits::REPLICAS_PER_BROKER_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_cache_takes_nothing_from_connections() {
        assert_eq!(cached_files(1024, 65_530), FileCacheLimit { shared: 256, own: 128 });
        assert_eq!(cached_files(160, 65_530), FileCacheLimit { shared: 0, own: 20 });
        assert_eq!(cached_files(1 << 20, 10_000).shared, 4000);
    }

    #[test]
    fn logs_and_connections_share_the_files() {
        assert_eq!(connections(limits::FILES_RESERVED + 3000), 1500);
        assert_eq!(connections(10), (limits::FILES_RESERVED / 2) as usize);
        assert_eq!(replicas(u64::MAX, u64::MAX), ReplicaLimit::default());
        let few = replicas(limits::FILES_RESERVED + 3000, 65_530);
        assert_eq!(few.most, 1500);
        assert!(few.because.contains("open file limit is 3512"), "{few:?}");
        let few = replicas(u64::MAX, 65_530);
        assert_eq!(few.most, 13_106);
        assert!(few.because.contains("vm.max_map_count"), "{few:?}");
    }
}
