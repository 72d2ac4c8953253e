//! Divides `memory_bytes` into the broker's budgets, and sizes its thread pools (ADR 66).
//!
//! No budget grows beyond the constant in `limits.rs` that is enough for full speed, and key maps only as far as their keys need.
//! What is left is for the page cache.

use caudal_broker_node::ShardMemory;

use crate::limits::{
    CATCH_UP_BYTES, CATCH_UP_READS_AT_ONCE, CLEANERS_MAX, CONNECTION_BYTES, FULL_WINDOWS_MEMORY_BYTES,
    INFLATE_BYTES_MAX, KEY_MAP_BYTES_MIN, MEMORY_BYTES, MEMORY_BYTES_PER_SHARD, PEER_BACKLOG_BYTES_MAX,
    PEER_BUFFER_BYTES_MIN, PEER_CONTROL_BACKLOG_BYTES_MAX, PEER_QUEUE_BYTES_MAX, POOL_THREADS_MAX,
    READER_THREADS, SHARDS_PER_CLEANER, SOCKET_MEMORY_PART, UPLOAD_BYTES, UPLOAD_WORKERS,
};

/// A part of the memory, in sixty-fourths.
#[derive(Debug, Clone, Copy)]
pub struct Share(u64);

impl Share {
    /// Requests that are arriving, or that a listener is serving.
    pub const REQUESTS: Share = Share(12);
    /// Batches from their arrival until their commit.
    pub const WRITES: Share = Share(8);
    /// Responses that clients have not read.
    pub const RESPONSES: Share = Share(8);
    pub const DECOMPRESSION: Share = Share(8);
    /// The HTTP/2 windows of producers that have to wait.
    pub const WINDOWS: Share = Share(4);
    /// Left free for the state of connections. Thousands of them also use what the other shares leave.
    pub const CONNECTIONS: Share = Share(3);
    /// The state of open requests and streams.
    pub const STREAMS: Share = Share(4);
    pub const KAFKA_SESSIONS: Share = Share(1);
    pub const SHARE_CONSUMERS: Share = Share(1);
    /// Entries that leaders keep for followers.
    const RECENT_ENTRIES: Share = Share(1);
    const PEER_BACKLOG: Share = Share(2);
    const CATCH_UP: Share = Share(1);
    const KEY_MAPS: Share = Share(2);
    /// The entries of key indexes that are not in files yet, and the filters of those that are.
    pub const KEY_INDEXES: Share = Share(1);
    const UPLOADS: Share = Share(2);
    pub const REMOTE_CACHE: Share = Share(4);
    pub const QUEUE_CACHE: Share = Share(1);
    pub const SCHEMA_CACHE: Share = Share(1);

    pub fn of(self, memory_bytes: u64) -> usize {
        usize::try_from(memory_bytes / 64 * self.0).unwrap_or(usize::MAX)
    }
}

/// The memory and the shards of a broker, from which all its sizes follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sizing {
    pub memory_bytes: u64,
    pub shards: u32,
}

impl Sizing {
    /// `shards` is the setting. If it is 0, there is a shard for each core, as far as the memory allows.
    pub fn new(memory_bytes: u64, shards: u32, cores: u32) -> Sizing {
        let affordable = u32::try_from(memory_bytes / MEMORY_BYTES_PER_SHARD).unwrap_or(u32::MAX);
        let shards = if shards == 0 { cores.min(affordable).max(1) } else { shards };
        Sizing { memory_bytes, shards }
    }

    /// With so much memory that every budget has its largest size.
    pub fn ample(shards: u32) -> Sizing {
        Sizing { memory_bytes: *MEMORY_BYTES.end(), shards }
    }

    pub fn bytes(&self, share: Share) -> usize {
        share.of(self.memory_bytes)
    }

    pub fn bytes_per_shard(&self, share: Share) -> usize {
        self.bytes(share) / self.shards.max(1) as usize
    }

    pub fn shard_memory(&self) -> ShardMemory {
        let uncommitted_bytes = self.bytes_per_shard(Share::WRITES) as u64;
        ShardMemory::new(uncommitted_bytes, self.bytes_per_shard(Share::RECENT_ENTRIES))
    }

    /// The connections of all listeners, on all shards.
    pub fn connections(&self) -> usize {
        usize::try_from(self.memory_bytes / CONNECTION_BYTES).unwrap_or(usize::MAX)
    }

    /// What the kernel may hold in the large socket buffers of those connections.
    pub fn socket_bytes(&self) -> usize {
        usize::try_from(self.memory_bytes / SOCKET_MEMORY_PART).unwrap_or(usize::MAX)
    }

    /// An HTTP/2 window that has the size `full` if the memory is enough.
    pub fn window_bytes(&self, full: u32) -> u32 {
        let memory_bytes = self.memory_bytes.min(FULL_WINDOWS_MEMORY_BYTES);
        (u64::from(full) * memory_bytes / FULL_WINDOWS_MEMORY_BYTES) as u32
    }

    /// Entries that one shard queues for one peer. They share their memory with the uncommitted batches.
    pub fn peer_queue_bytes(&self) -> usize {
        self.bytes_per_shard(Share::WRITES).clamp(PEER_BUFFER_BYTES_MIN, PEER_QUEUE_BYTES_MAX)
    }

    /// Entries from peers that one shard has not taken yet.
    pub fn peer_backlog_bytes(&self) -> usize {
        self.bytes_per_shard(Share::PEER_BACKLOG).clamp(PEER_BUFFER_BYTES_MIN, PEER_BACKLOG_BYTES_MAX)
    }

    /// The same for their other messages.
    pub fn peer_control_backlog_bytes(&self) -> usize {
        self.peer_backlog_bytes().min(PEER_CONTROL_BACKLOG_BYTES_MAX)
    }

    pub fn catch_up_reads(&self) -> usize {
        (self.bytes(Share::CATCH_UP) / CATCH_UP_BYTES).clamp(2, CATCH_UP_READS_AT_ONCE)
    }

    /// How many batches of the largest decompressed size fit into the memory.
    pub fn decompressed_batches(&self) -> usize {
        (self.bytes(Share::DECOMPRESSION) / INFLATE_BYTES_MAX).max(1)
    }

    /// Jobs of the reader pool that may decompress at a time.
    pub fn decompressions(&self) -> usize {
        self.threads_per_pool().max(2).min(self.decompressed_batches())
    }

    /// Decompression never takes the threads that reads need.
    pub fn reader_threads(&self) -> usize {
        (self.decompressions() + self.threads_per_pool()).max(READER_THREADS)
    }

    /// Each holds one object in memory.
    pub fn upload_workers(&self) -> usize {
        let affordable = self.bytes(Share::UPLOADS) / UPLOAD_BYTES as usize;
        self.threads_per_pool().max(UPLOAD_WORKERS).min(affordable).max(1)
    }

    /// A second cleaner is added only if each gets a large key map: a smaller one rewrites partitions more often.
    pub fn cleaners(&self) -> usize {
        let affordable = self.bytes(Share::KEY_MAPS) / KEY_MAP_BYTES_MIN;
        (self.shards as usize / SHARDS_PER_CLEANER).min(affordable).clamp(1, CLEANERS_MAX)
    }

    /// The size to which the key map of each cleaner may grow during a run.
    pub fn key_map_bytes(&self) -> usize {
        self.bytes(Share::KEY_MAPS) / self.cleaners()
    }

    fn threads_per_pool(&self) -> usize {
        (self.shards as usize).min(POOL_THREADS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Decompressions, readers, uploads and cleaners.
    fn pools(sizing: Sizing) -> [usize; 4] {
        [sizing.decompressions(), sizing.reader_threads(), sizing.upload_workers(), sizing.cleaners()]
    }

    #[test]
    fn the_shares_add_up_to_the_setting() {
        let all = [
            Share::REQUESTS,
            Share::WRITES,
            Share::RESPONSES,
            Share::DECOMPRESSION,
            Share::WINDOWS,
            Share::CONNECTIONS,
            Share::STREAMS,
            Share::KAFKA_SESSIONS,
            Share::SHARE_CONSUMERS,
            Share::RECENT_ENTRIES,
            Share::PEER_BACKLOG,
            Share::CATCH_UP,
            Share::KEY_MAPS,
            Share::KEY_INDEXES,
            Share::UPLOADS,
            Share::REMOTE_CACHE,
            Share::QUEUE_CACHE,
            Share::SCHEMA_CACHE,
        ];
        assert_eq!(all.iter().map(|share| share.of(1 << 30)).sum::<usize>(), 1 << 30);
    }

    #[test]
    fn the_default_number_of_shards_fits_the_memory() {
        assert_eq!(Sizing::new(256 << 20, 0, 64).shards, 8);
        assert_eq!(Sizing::new(256 << 20, 0, 2).shards, 2);
        assert_eq!(Sizing::new(64 << 30, 0, 64).shards, 64);
        assert_eq!(Sizing::new(256 << 20, 32, 2).shards, 32, "a setting is obeyed");
    }

    #[test]
    fn pools_grow_with_the_shards_as_far_as_the_memory_allows() {
        assert_eq!(pools(Sizing::new(256 << 20, 2, 2)), [1, 4, 1, 1]);
        assert_eq!(pools(Sizing::new(4 << 30, 2, 2)), [2, 4, 4, 1]);
        assert_eq!(pools(Sizing::new(1 << 30, 32, 32)), [2, 34, 1, 1]);
        assert_eq!(pools(Sizing::new(64 << 30, 32, 32)), [32, 64, 32, 8]);
        assert_eq!(pools(Sizing::ample(1024)), [64, 128, 64, CLEANERS_MAX]);
    }

    #[test]
    fn the_cleaners_divide_the_share_of_the_key_maps() {
        let mebibytes =
            |memory_bytes, shards| Sizing::new(memory_bytes, shards, shards).key_map_bytes() >> 20;
        assert_eq!(mebibytes(256 << 20, 2), 8);
        assert_eq!(mebibytes(12 << 30, 2), 384);
        assert_eq!(mebibytes(12 << 30, 32), 96, "four cleaners");
        assert_eq!(mebibytes(64 << 30, 32), 256, "eight cleaners");
    }

    #[test]
    fn two_gibibytes_per_shard_give_replication_its_largest_budgets() {
        for shards in [2, 64] {
            let sizing = Sizing::new(u64::from(shards) << 31, shards, shards);
            assert_eq!(sizing.shard_memory().uncommitted_bytes, ShardMemory::default().uncommitted_bytes);
            assert_eq!(sizing.peer_queue_bytes(), PEER_QUEUE_BYTES_MAX);
            assert_eq!(sizing.peer_backlog_bytes(), PEER_BACKLOG_BYTES_MAX);
            assert_eq!(sizing.catch_up_reads(), CATCH_UP_READS_AT_ONCE);
        }
    }
}
