//! The paths of all files in a data folder.
//!
//! ```text
//! <root>/LOCK                                  the running broker's lock, with its process id
//! <root>/identity  identity.copy               the node that the folder belongs to, twice
//! <root>/meta.a  meta.b                        the meta log
//! <root>/meta.seen                             how far it was synced
//! <root>/journal.a  journal.b                  the journal
//! <root>/meta.replay                           how far that was synced
//! <root>/reserve                               disk space that is taken in advance
//! <root>/reserve.clean                         the same for one clean file
//! <root>/rebuilt.txt                           a note for people: the list of topics was rebuilt
//! <root>/secured                               exists once a broker with a cluster key has used the directory
//! <root>/removed/<number>                      removed files that still use disk space
//! <root>/discarded/<topic id>.<partition>/     what replicas of a partition have discarded
//!     <number>-<commit index>/                 one log, or a part of one, with the layout of a home
//! <root>/keys/<topic id>.<partition>/          the key index of a replica
//! <root>/topics/<topic id>/<partition>/        one partition's home
//!     snapshot-<index, 20 digits>.snap         a state machine's snapshot
//!     <number, 10 digits>.clean                a clean file of a compacted topic
//!     <generation>/<sequence, 10 digits>.log   a segment
//!     <generation>/<sequence, 10 digits>.idx   its index
//!     <generation>/index.tmp                   the next index of the active segment, while it is written
//! ```

use std::path::{Path, PathBuf};

use caudal_broker_base::ids::{Index, PartitionId, TopicId};

/// The lock of the running broker, with its process id.
pub fn lock_path(root: &Path) -> PathBuf {
    root.join("LOCK")
}

/// The identity file: which node the folder belongs to.
pub fn identity_path(root: &Path) -> PathBuf {
    root.join("identity")
}

/// A copy of the identity. Without either file, no broker would know the folder as its own.
pub fn identity_copy_path(root: &Path) -> PathBuf {
    root.join("identity.copy")
}

/// The file of the meta log with this sequence number: `meta.a` if it is odd, `meta.b` if it is even.
pub fn meta_path(root: &Path, sequence: u64) -> PathBuf {
    root.join(if sequence % 2 == 1 { "meta.a" } else { "meta.b" })
}

/// The journal's two files.
pub fn journal_paths(root: &Path) -> [PathBuf; 2] {
    ["journal.a", "journal.b"].map(|name| root.join(name))
}

/// How far the journal was synced. Its name keeps it out of `rm *journal*`.
pub fn journal_mark_path(root: &Path) -> PathBuf {
    root.join("meta.replay")
}

/// The reserve: disk space that is taken in advance.
pub fn reserve_path(root: &Path) -> PathBuf {
    root.join("reserve")
}

/// Disk space for one clean file that is taken in advance.
pub fn clean_reserve_path(root: &Path) -> PathBuf {
    root.join("reserve.clean")
}

/// A note for people: the list of topics was rebuilt.
pub fn rebuilt_path(root: &Path) -> PathBuf {
    root.join("rebuilt.txt")
}

/// The marker of a data directory that has been used with a cluster key.
pub fn secured_path(root: &Path) -> PathBuf {
    root.join("secured")
}

/// The folder for removed files, until their disk space is free again.
pub fn removed_dir(root: &Path) -> PathBuf {
    root.join("removed")
}

/// The directory of all discarded logs. It exists only while there are any.
pub fn discarded_root(root: &Path) -> PathBuf {
    root.join("discarded")
}

/// The directory with the discarded logs of one partition.
pub fn discarded_dir(root: &Path, partition: PartitionId) -> PathBuf {
    discarded_root(root).join(format!("{}.{}", partition.topic, partition.partition))
}

/// The partition in the name of such a directory; `None` for any other name.
pub fn discarded_partition(name: &str) -> Option<PartitionId> {
    let (topic, partition) = name.split_once('.')?;
    Some(PartitionId { topic: TopicId(topic.parse().ok()?), partition: partition.parse().ok()? })
}

/// The directory of all key indexes.
pub fn key_index_root(root: &Path) -> PathBuf {
    root.join("keys")
}

/// The directory of one replica's key index.
pub fn key_index_dir(root: &Path, partition: PartitionId) -> PathBuf {
    key_index_root(root).join(format!("{}.{}", partition.topic, partition.partition))
}

/// The directory of one replica's index of ids.
pub fn id_index_dir(root: &Path, partition: PartitionId) -> PathBuf {
    key_index_root(root).join(format!("{}.{}.ids", partition.topic, partition.partition))
}

/// How far the meta log was synced.
pub fn meta_seen_path(root: &Path) -> PathBuf {
    root.join("meta.seen")
}

/// The folder of all topics. It is created only after the meta log has a synced record.
pub fn topics_dir(root: &Path) -> PathBuf {
    root.join("topics")
}

/// The folder of one topic.
pub fn topic_dir(root: &Path, topic: TopicId) -> PathBuf {
    topics_dir(root).join(topic.to_string())
}

/// The folder of one partition: its snapshots, and the generations of its log.
pub fn partition_home(root: &Path, partition: PartitionId) -> PathBuf {
    topic_dir(root, partition.topic).join(partition.partition.to_string())
}

/// The folder of one generation of a partition's log.
pub fn partition_dir(root: &Path, partition: PartitionId, generation: u64) -> PathBuf {
    generation_dir(&partition_home(root, partition), generation)
}

/// The same, in a partition's home or in a discarded log.
pub fn generation_dir(home: &Path, generation: u64) -> PathBuf {
    home.join(generation.to_string())
}

/// A segment file in the folder of its generation.
pub fn segment_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:010}.log"))
}

/// The index file of a segment.
pub fn index_path(dir: &Path, sequence: u64) -> PathBuf {
    dir.join(format!("{sequence:010}.idx"))
}

/// The next index file of the active segment. It has one name for all segments, so crashes leave at most one behind.
pub fn unfinished_index_path(dir: &Path) -> PathBuf {
    dir.join("index.tmp")
}

/// The sequence number in the name of a segment file; `None` for any other name.
pub fn segment_sequence(name: &str) -> Option<u64> {
    number(name.strip_suffix(".log")?, 10)
}

/// The sequence number in the name of an index file; `None` for any other name.
pub fn index_sequence(name: &str) -> Option<u64> {
    number(name.strip_suffix(".idx")?, 10)
}

/// A clean file in its partition's home.
pub fn clean_path(home: &Path, number: u64) -> PathBuf {
    home.join(format!("{number:010}.clean"))
}

/// The number in the name of a clean file; `None` for any other name.
pub fn clean_number(name: &str) -> Option<u64> {
    number(name.strip_suffix(".clean")?, 10)
}

/// A state machine's snapshot in its partition's home.
pub fn snapshot_path(home: &Path, index: Index) -> PathBuf {
    home.join(format!("snapshot-{index:020}.snap"))
}

/// The index in the name of a snapshot file; `None` for any other name.
pub fn snapshot_index(name: &str) -> Option<Index> {
    number(name.strip_prefix("snapshot-")?.strip_suffix(".snap")?, 20).map(Index)
}

/// The name of a file while it is written. It is renamed when it is complete.
pub fn unfinished(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}

/// Whether this is the name of an unfinished file, which may be removed.
pub fn is_unfinished(name: &str) -> bool {
    name.ends_with(".tmp")
}

fn number(digits: &str, width: usize) -> Option<u64> {
    let plain = digits.len() >= width && digits.bytes().all(|b| b.is_ascii_digit());
    if plain { digits.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_agree() {
        let root = Path::new("/data");
        let dir = partition_dir(root, PartitionId::CONTROL, 3);
        assert_eq!(dir, Path::new("/data/topics/00000000-0000-0000-0000-000000000001/0/3"));
        assert_eq!(segment_path(&dir, 7), dir.join("0000000007.log"));
        assert_eq!(segment_sequence("0000000007.log"), Some(7));
        assert_eq!(index_sequence("0000000007.idx"), Some(7));
        let home = partition_home(root, PartitionId::CONTROL);
        let snapshot = snapshot_path(&home, Index(12));
        assert_eq!(snapshot, home.join("snapshot-00000000000000000012.snap"));
        assert_eq!(snapshot_index("snapshot-00000000000000000012.snap"), Some(Index(12)));
        assert_eq!(unfinished(&snapshot), home.join("snapshot-00000000000000000012.snap.tmp"));
    }

    #[test]
    fn other_names_are_nobody_s() {
        for name in
            ["7.log", "0000000007.log.tmp", "+000000007.log", "0000000007", "", ".log", "x000000007.log"]
        {
            assert_eq!(segment_sequence(name), None, "{name:?}");
        }
        assert_eq!(snapshot_index("snapshot-12.snap"), None);
        assert_eq!(snapshot_index("snapshot-99999999999999999999999.snap"), None);
    }

    #[test]
    fn meta_files_alternate() {
        let root = Path::new("/data");
        assert_eq!(meta_path(root, 1), Path::new("/data/meta.a"));
        assert_eq!(meta_path(root, 2), Path::new("/data/meta.b"));
        assert_eq!(meta_path(root, 3), Path::new("/data/meta.a"));
    }
}
