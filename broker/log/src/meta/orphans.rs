//! Logs whose meta records are lost: creates new records from what their files tell.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use caudal_broker_base::ids::{Index, PartitionId, Term, TopicId};
use caudal_broker_base::mark;

use crate::clean::first_clean_offset;
use crate::disk::present;
use crate::frame::MAGIC;
use crate::pages::{From, Pages};
use crate::segment::{SEGMENT_HEADER_BYTES, SegmentHeader};
use crate::{
    FRAME_HEADER_BYTES, FrameHeader, Fs, LogStart, MARK_UNKNOWN, OpenMode, PartitionMeta, Tip, Voters,
    discarded, footer, paths, snapshot,
};

/// A record for each log in a data folder that holds entries. The control partition will say which replica each log belongs to.
/// `alone` means that no other broker can rely on the votes of a replica here. Otherwise the control partition itself gets no
/// record: its other replicas send everything to a new one.
pub(super) fn records(
    fs: &dyn Fs,
    root: &Path,
    alone: bool,
) -> io::Result<BTreeMap<PartitionId, PartitionMeta>> {
    sync_deletions(fs, root)?;

    let mut records = BTreeMap::new();
    for partition in partitions(fs, root)? {
        if !alone && partition == PartitionId::CONTROL {
            continue;
        }
        if let Some(record) = record(fs, root, partition, alone)? {
            records.insert(partition, record);
        }
    }
    Ok(records)
}

/// Makes the deletions of logs durable. Their tombstones are lost, so a log that returned after a power failure would have no
/// record, and the new meta log would count as damaged too.
fn sync_deletions(fs: &dyn Fs, root: &Path) -> io::Result<()> {
    let topics = paths::topics_dir(root);
    present(fs.sync_dir(&paths::removed_dir(root)))?;
    discarded::sync_names(fs, root)?;
    for name in names(fs, &topics)? {
        let Ok(topic) = name.parse().map(TopicId) else { continue };
        fs.sync_dir(&paths::topic_dir(root, topic))?;
    }
    present(fs.sync_dir(&topics))
}

/// Whether a log holds entries but is not among the known ones. An entry is written only if the log has a record.
pub(super) fn any(
    fs: &dyn Fs,
    root: &Path,
    known: &BTreeMap<PartitionId, PartitionMeta>,
) -> io::Result<bool> {
    for partition in partitions(fs, root)?.into_iter().filter(|partition| !known.contains_key(partition)) {
        if record(fs, root, partition, false)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The partitions that have a folder.
fn partitions(fs: &dyn Fs, root: &Path) -> io::Result<Vec<PartitionId>> {
    let mut partitions = Vec::new();
    for topic in names(fs, &paths::topics_dir(root))? {
        let Ok(topic) = topic.parse().map(TopicId) else { continue };
        let numbers = names(fs, &paths::topic_dir(root, topic))?;
        let numbers = numbers.iter().filter_map(|name| name.parse().ok());
        partitions.extend(numbers.map(|partition| PartitionId { topic, partition }));
    }
    Ok(partitions)
}

fn record(
    fs: &dyn Fs,
    root: &Path,
    partition: PartitionId,
    alone: bool,
) -> io::Result<Option<PartitionMeta>> {
    let folder = paths::partition_home(root, partition);
    let home = names(fs, &folder)?;
    if !home.is_empty() {
        // A process that died may have left a name that is not durable, and the new record will refer to it.
        fs.sync_dir(&folder)?;
    }
    let mut snapshots: Vec<Index> = home.iter().filter_map(|name| paths::snapshot_index(name)).collect();
    snapshots.sort_unstable();
    let whole = |index: &Index| snapshot::read(fs, root, partition, *index).ok();
    let newest = snapshots.iter().rev().find_map(whole).map(|it| (it.index, it.term));
    let Some(mut start) = start(fs, &folder, partition, &generations(&home), newest)? else {
        return Ok(None);
    };
    if let Some(first) = first_clean_offset(fs, &folder, &home)? {
        mark!("meta log: a lost log start is taken from clean files");
        start.log_start = start.log_start.min(first);
    }
    if let Some((head, log_start)) =
        footer::read_head(fs, &paths::partition_dir(root, partition, start.generation), partition)
    {
        mark!("meta log: a lost tiered head is taken from the log");
        // With a later log start, the objects would be deleted as expired.
        (start.head, start.log_start) = (Some(head), log_start);
    }
    let newest = newest.filter(|(index, _)| index.next() >= start.first_index);
    // If a state machine's log does not start with its first entry, there was a snapshot. Without the snapshot its state is
    // lost.
    let begins = start.chain == LogStart::genesis(partition, start.first_index, start.prev_term).chain;
    let missing =
        (partition.topic.holds_state() && !begins).then_some((start.first_index.prev(), start.prev_term));
    let (index, term) = newest.or(missing).unwrap_or_default();
    let mut record = PartitionMeta {
        commit: MARK_UNKNOWN,
        applied: index.max(start.first_index.prev()).0,
        voters: alone.then(|| Voters { voters: vec![0], ..Voters::default() }),
        durable_index: MARK_UNKNOWN,
        snapshot_index: index.0,
        snapshot_term: term.0,
        ..PartitionMeta::default()
    };
    record.set_start(&start);
    Ok(Some(record))
}

/// A record with which the segments in `home` can be read. It claims nothing about their end.
pub(crate) fn record_of_segments(
    fs: &dyn Fs,
    home: &Path,
    partition: PartitionId,
) -> io::Result<Option<PartitionMeta>> {
    let Some(start) = start(fs, home, partition, &generations(&names(fs, home)?), None)? else {
        return Ok(None);
    };
    // Every frame counts as durable, so that a scan never takes damage for a torn tail, and continues after it.
    let mut record =
        PartitionMeta { commit: MARK_UNKNOWN, durable_index: MARK_UNKNOWN - 1, ..PartitionMeta::default() };
    record.set_start(&start);
    Ok(Some(record))
}

/// The generations among the names in a partition's home, the newest first.
fn generations(names: &[String]) -> Vec<u64> {
    let mut generations: Vec<u64> = names.iter().filter_map(|name| name.parse().ok()).collect();
    generations.sort_unstable_by(|one, other| other.cmp(one));
    generations
}

/// Where a log begins, according to its newest generation that can tell; `None` if it never had an entry. If all segments were
/// removed, a file still says where the log begins, or a snapshot does.
fn start(
    fs: &dyn Fs,
    home: &Path,
    partition: PartitionId,
    generations: &[u64],
    snapshot: Option<(Index, Term)>,
) -> io::Result<Option<LogStart>> {
    for &generation in generations {
        let dir = paths::generation_dir(home, generation);
        for sequence in names(fs, &dir)?.iter().filter_map(|name| paths::segment_sequence(name)) {
            let header = SegmentHeader { partition, generation, sequence };
            if let Some(before) = before_first(fs, &dir, &header)? {
                return Ok(Some(behind(&before, generation)));
            }
        }
    }
    let removed = generations.iter().find_map(|&generation| {
        let dir = paths::generation_dir(home, generation);
        let known = footer::read(fs, &dir, &SegmentHeader { partition, generation, sequence: 0 })?;
        Some(behind(&known.tip, generation))
    });
    let known = generations.first().zip(snapshot).map(|(&generation, (index, term))| LogStart {
        generation,
        ..LogStart::genesis(partition, index.next(), term)
    });
    Ok(removed.or(known))
}

fn behind(before: &Tip, generation: u64) -> LogStart {
    LogStart {
        generation,
        first_index: before.index.next(),
        prev_term: before.term,
        chain: before.chain,
        append_time: before.append_time,
        next_offset: before.next_offset,
        log_start: before.next_offset,
        head: None,
    }
}

/// The end of the entry before a segment's first one.
fn before_first(fs: &dyn Fs, dir: &Path, header: &SegmentHeader) -> io::Result<Option<Tip>> {
    let file = fs.open(&paths::segment_path(dir, header.sequence), OpenMode::Read)?;
    let mut pages = Pages::new(file, From::Cache)?;
    let mut at = SEGMENT_HEADER_BYTES;
    while let Some(position) = pages.find(MAGIC, at)? {
        at = position + 1;
        let Ok(first) = FrameHeader::parse(pages.get(position, FRAME_HEADER_BYTES)?) else { continue };
        // The index file knows the term of the entry before, and also what came before a first frame that is damaged.
        let known = footer::read(fs, dir, header).map(|contents| contents.base);
        if let Some(base) = known.filter(|base| base.index < first.index && base.admits(&first)) {
            return Ok(Some(base));
        }
        let damaged = u64::from(position > SEGMENT_HEADER_BYTES);
        return Ok(Some(Tip {
            index: Index(first.index.0.saturating_sub(1 + damaged)),
            term: first.term,
            next_offset: first.base_offset,
            append_time: first.append_time,
            chain: first.prev,
        }));
    }
    Ok(None)
}

/// The names in a folder; none if there is no folder, or if it is a file.
pub(crate) fn names(fs: &dyn Fs, folder: &Path) -> io::Result<Vec<String>> {
    match fs.list(folder) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(Vec::new())
        }
        listed => listed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MetaLog;
    use crate::recovery::tests::{crashed, stored_all};
    use crate::rig::{BIG, FIRST, PARTITION, SMALL, Script};

    #[test]
    fn a_log_whose_record_is_lost_is_found_with_all_its_entries_and_takes_no_more() {
        for (config, alone, clean) in [(BIG, true, true), (SMALL, false, false), (SMALL, true, true)] {
            let (mut rig, entries) = crashed(config, 8, 2);
            if clean {
                rig.close();
            }
            let root = rig.dir.path().to_owned();
            std::fs::write(paths::meta_path(&root, 1), b"").unwrap();
            assert!(MetaLog::open(rig.fs.clone(), &root).err().unwrap().is_lost());
            let meta = MetaLog::begin_anew(rig.fs.clone(), &root, alone).unwrap();
            let record = meta.partitions()[&PARTITION].clone();
            assert_eq!((record.replica_id, record.first_index, record.generation), (0, FIRST, 1));
            assert_eq!(record.voters.is_some(), alone);
            assert!(root.join("meta.a.aside").exists());
            drop(meta);
            for _ in 0..2 {
                let recovered = rig.restart();
                assert_eq!((recovered.last_index, recovered.lost_end), (Index(20), true));
                assert_eq!(MetaLog::was_alone(&*rig.fs, &root), alone);
                assert_eq!(rig.entries(), stored_all(&entries));
                assert!(rig.log.append(&Script { index: 21, term: 6, offset: 30 }.batches(1)).is_err());
            }
        }
    }

    #[test]
    fn a_log_with_entries_and_no_record_is_missed() {
        let (rig, _) = crashed(BIG, 8, 2);
        let root = rig.dir.path().to_owned();
        let other = tempfile::tempdir().unwrap();
        drop(MetaLog::open(rig.fs.clone(), other.path()).unwrap());
        for name in ["meta.a", "meta.b", "meta.seen"] {
            std::fs::copy(other.path().join(name), root.join(name)).unwrap();
        }
        assert!(MetaLog::open(rig.fs.clone(), &root).err().unwrap().is_lost());
        // An interrupted creation leaves no entries.
        std::fs::write(rig.segment(1), [0_u8; 9000]).unwrap();
        MetaLog::open(rig.fs.clone(), &root).unwrap();
    }

    #[test]
    fn a_log_whose_entries_are_all_removed_gives_no_offset_again() {
        let (mut rig, _) = crashed(SMALL, 8, 2);
        let end = rig.log.last().2;
        rig.log.set_log_start(end, Index(20));
        rig.settle();
        let start = rig.log.start();
        assert_eq!((start.first_index, start.next_offset), (Index(21), end));
        let root = rig.dir.path().to_owned();
        std::fs::remove_file(paths::meta_path(&root, 1)).unwrap();
        std::fs::remove_file(paths::meta_path(&root, 2)).unwrap();
        let meta = MetaLog::begin_anew(rig.fs.clone(), &root, true).unwrap();
        assert_eq!(meta.partitions()[&PARTITION].start(), start);
        drop(meta);
        assert_eq!(rig.restart().next_offset, end);
    }

    #[test]
    fn a_damaged_first_entry_hides_no_log() {
        let (mut rig, entries) = crashed(BIG, 8, 2);
        rig.damage(1, SEGMENT_HEADER_BYTES, |bytes| bytes[..30].fill(0xEE));
        let root = rig.dir.path().to_owned();
        drop(MetaLog::begin_anew(rig.fs.clone(), &root, true).unwrap());
        let recovered = rig.restart();
        assert_eq!((recovered.last_index, recovered.holes.len()), (Index(20), 1));
        let reader = rig.log.reader();
        assert_eq!(
            reader.entries(Index(FIRST + 1), Index(21), usize::MAX).unwrap(),
            stored_all(&entries[1..])
        );
    }
}
