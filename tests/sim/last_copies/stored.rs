//! Finds the intact records in the bytes of a file, whatever its name.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use bytes::Bytes;
use caudal_broker::ids::TopicId;
use caudal_broker::log::{Fs, OpenMode, inspect_clean_file, paths};
use caudal_harness::lying_fs::{LyingFs, ROOT, Snapshot};
use caudal_proto::batch::Header;

use crate::compaction::model::{Record, decode};
use crate::faults::stored_log::scan_frames;

/// The first bytes of the summaries at both ends of a clean file, and their size.
const SUMMARY_MAGIC: &[u8] = b"CDLC";
const SUMMARY_BYTES: usize = 1024;

/// A record with the leader epoch of its batch. Compaction changes neither.
pub(crate) type StoredRecord = (Record, i32);

/// The beginnings of the paths that hold no copies.
static IGNORED: LazyLock<Vec<PathBuf>> = LazyLock::new(|| {
    let root = Path::new(ROOT);
    // The journal keeps old records until it overwrites them, but nothing can read those.
    let mut ignored = vec![root.join("journal"), root.join("meta"), paths::removed_dir(root)];
    ignored.extend([TopicId::CONTROL, TopicId::GROUPS].map(|topic| paths::topic_dir(root, topic)));
    ignored
});

/// Whether the records in a file count as copies. A file in `removed/` counts as deleted already.
pub(super) fn may_hold_copies(path: &Path) -> bool {
    let name = path.as_os_str().as_encoded_bytes();
    // Guarantee 8: neither does an unfinished file, which the next start deletes.
    !name.ends_with(b".idx")
        && !name.ends_with(b".tmp")
        && !IGNORED.iter().any(|start| name.starts_with(start.as_os_str().as_encoded_bytes()))
}

pub(super) fn records_of(batch: &Bytes) -> impl Iterator<Item = StoredRecord> + use<> {
    let epoch = Header::parse(batch).expect("an intact batch").leader_epoch;
    decode(batch).into_iter().map(move |record| (record, epoch))
}

/// The records of a segment or a clean file. Only the batches that are wanted are decoded.
pub(super) fn intact_records(file: &Snapshot, is_wanted: impl Fn(&Header) -> bool) -> Vec<StoredRecord> {
    let bytes = Bytes::from(file.bytes());
    let summaries = [0, bytes.len().saturating_sub(SUMMARY_BYTES)];
    let mut batches = if summaries.iter().any(|position| bytes[*position..].starts_with(SUMMARY_MAGIC)) {
        clean_batches(&bytes)
    } else {
        let frames = scan_frames(&bytes).0.into_iter().filter(|(header, _, _)| header.count > 0);
        frames.map(|(_, payload, _)| bytes.slice_ref(payload)).collect()
    };
    batches.retain(|batch| Header::parse(batch).is_ok_and(|header| is_wanted(&header)));
    batches.iter().flat_map(records_of).collect()
}

fn clean_batches(bytes: &[u8]) -> Vec<Bytes> {
    // A read of the broker's own disk could meet a planned fault, and would change the course of the run.
    let fs = LyingFs::new(0);
    let path = Path::new(ROOT).join("copy");
    let file = fs.open(&path, OpenMode::CreateNew).expect("an empty disk");
    file.write_at(&[IoSlice::new(bytes)], 0).expect("a disk that works");

    let blocks = inspect_clean_file(&fs, &path).into_iter().flatten();
    blocks.filter_map(|batch| Some(batch.ok()?.ok()?.bytes)).collect()
}
