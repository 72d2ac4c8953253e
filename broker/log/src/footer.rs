//! The `.idx` file of a segment: a summary of its frames, so that opening a log need not read them all.
//!
//! It is a cache: written when a segment is sealed, when a log is closed and by an [`IndexJob`](super::IndexJob), and checked by
//! its own checksum. If it contradicts a frame, the frame is right, and a scan builds the file again.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, PartitionId, Position, Term};
use prost::Message;

use super::contents::{Contents, Indexes, OtherEntry};
use super::damage::{Hole, OffsetRange};
use super::index::{IndexEntry, SparseIndex};
use super::limits::UNINDEXED_GAP_OFFSETS;
use super::losses::SegmentLosses;
use super::outcomes::Outcomes;
use super::producers::{OpenTransaction, ProducerFold, ProducerFrame};
use super::segment::SegmentHeader;
use super::sparse_ranges::SparseRanges;
use super::time_index::{TimeEntry, TimeIndex};
use super::{File, Fs, Head, Kind, LogStart, OpenMode, Tip, is_no_space, paths};

const MAGIC: [u8; 4] = *b"CDLI";

const VERSION: u32 = 1;

/// Magic, version, and the length and checksum of the rest.
const HEAD_BYTES: usize = 16;

/// The largest footer that is read: no segment has a larger one.
const BYTES_MAX: u64 = 256 * 1024 * 1024;

#[derive(Clone, PartialEq, Message)]
struct TipRecord {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(int64, tag = "3")]
    next_offset: i64,
    #[prost(int64, tag = "4")]
    append_time: i64,
    #[prost(fixed32, tag = "5")]
    chain: u32,
}

#[derive(Clone, PartialEq, Message)]
struct ProducerRecord {
    #[prost(int64, tag = "1")]
    producer_id: i64,
    #[prost(int32, tag = "2")]
    epoch: i32,
    #[prost(int32, tag = "3")]
    first_sequence: i32,
    #[prost(uint32, tag = "4")]
    count: u32,
    #[prost(int64, tag = "5")]
    base_offset: i64,
    #[prost(uint64, tag = "6")]
    index: u64,
    #[prost(uint64, tag = "7")]
    term: u64,
    #[prost(int64, tag = "8")]
    append_time: i64,
    #[prost(int64, optional, tag = "9")]
    open_offset: Option<i64>,
    #[prost(int64, tag = "10")]
    open_ms: i64,
    #[prost(int32, optional, tag = "11")]
    marker: Option<i32>,
}

#[derive(Clone, PartialEq, Message)]
struct HoleRecord {
    #[prost(uint64, tag = "1")]
    first_index: u64,
    #[prost(uint64, tag = "2")]
    last_index: u64,
    #[prost(int64, tag = "3")]
    first_offset: i64,
    #[prost(int64, tag = "4")]
    next_offset: i64,
}

/// Lists of equal length that belong together. Packed numbers keep them small.
#[derive(Clone, PartialEq, Message)]
struct FooterRecord {
    #[prost(bytes = "vec", tag = "1")]
    partition: Vec<u8>,
    #[prost(uint64, tag = "2")]
    generation: u64,
    #[prost(uint64, tag = "3")]
    sequence: u64,
    #[prost(message, optional, tag = "4")]
    base: Option<TipRecord>,
    #[prost(message, optional, tag = "5")]
    tip: Option<TipRecord>,
    #[prost(uint64, optional, tag = "6")]
    last_position: Option<u64>,
    #[prost(uint64, tag = "7")]
    end: u64,
    #[prost(int64, optional, tag = "8")]
    first_append_time: Option<i64>,
    #[prost(int64, optional, tag = "9")]
    max_timestamp: Option<i64>,
    #[prost(uint64, repeated, tag = "10")]
    index_indexes: Vec<u64>,
    #[prost(int64, repeated, tag = "11")]
    index_offsets: Vec<i64>,
    #[prost(uint64, repeated, tag = "12")]
    index_positions: Vec<u64>,
    #[prost(int64, repeated, tag = "13")]
    time_timestamps: Vec<i64>,
    #[prost(uint64, repeated, tag = "14")]
    time_positions: Vec<u64>,
    #[prost(uint64, repeated, tag = "15")]
    term_indexes: Vec<u64>,
    #[prost(uint64, repeated, tag = "16")]
    terms: Vec<u64>,
    #[prost(uint64, repeated, tag = "17")]
    other_indexes: Vec<u64>,
    #[prost(uint32, repeated, tag = "18")]
    other_kinds: Vec<u32>,
    #[prost(uint64, repeated, tag = "19")]
    other_positions: Vec<u64>,
    #[prost(message, repeated, tag = "20")]
    producers: Vec<ProducerRecord>,
    #[prost(message, repeated, tag = "21")]
    holes: Vec<HoleRecord>,
    /// The transaction markers, by producer id. The id is stored as the difference to the one before.
    #[prost(int64, repeated, tag = "22")]
    marker_producers: Vec<i64>,
    #[prost(int64, repeated, tag = "23")]
    marker_offsets: Vec<i64>,
    #[prost(bool, repeated, tag = "24")]
    marker_commits: Vec<bool>,
    /// The first and the last offset of each range that may have held markers.
    #[prost(int64, repeated, tag = "25")]
    unknown: Vec<i64>,
    /// Absent before release 0.4.0.
    #[prost(message, optional, tag = "26")]
    sparse_ranges: Option<SparseRanges>,
    /// Only for segment 0 of a tiered log: copies of the meta record's fields.
    #[prost(bytes = "bytes", tag = "27")]
    head: bytes::Bytes,
    #[prost(int64, tag = "28")]
    log_start: i64,
    /// The offset after each loss that an operator must accept. Absent before release 0.8.0, like the next field.
    #[prost(int64, repeated, tag = "29")]
    flagged_ends: Vec<i64>,
    /// The first and the last offset of each range that was found damaged after the frames were indexed.
    #[prost(int64, repeated, tag = "30")]
    damaged: Vec<i64>,
}

impl From<Tip> for TipRecord {
    fn from(tip: Tip) -> TipRecord {
        TipRecord {
            index: tip.index.0,
            term: tip.term.0,
            next_offset: tip.next_offset.0,
            append_time: tip.append_time,
            chain: tip.chain,
        }
    }
}

impl From<TipRecord> for Tip {
    fn from(record: TipRecord) -> Tip {
        Tip {
            index: Index(record.index),
            term: Term(record.term),
            next_offset: Offset(record.next_offset),
            append_time: record.append_time,
            chain: record.chain,
        }
    }
}

impl From<ProducerFrame> for ProducerRecord {
    fn from(batch: ProducerFrame) -> ProducerRecord {
        ProducerRecord {
            producer_id: batch.producer_id,
            epoch: i32::from(batch.epoch),
            first_sequence: batch.first_sequence,
            count: batch.count,
            base_offset: batch.base_offset.0,
            index: batch.index.0,
            term: batch.term.0,
            append_time: batch.append_time,
            open_offset: batch.open.map(|open| open.first_offset.0),
            open_ms: batch.open.map_or(0, |open| open.append_time),
            marker: batch.marker,
        }
    }
}

impl ProducerRecord {
    fn batch(&self) -> Option<ProducerFrame> {
        Some(ProducerFrame {
            producer_id: self.producer_id,
            epoch: i16::try_from(self.epoch).ok()?,
            first_sequence: self.first_sequence,
            count: self.count,
            base_offset: Offset(self.base_offset),
            index: Index(self.index),
            term: Term(self.term),
            append_time: self.append_time,
            open: self
                .open_offset
                .map(|offset| OpenTransaction { first_offset: Offset(offset), append_time: self.open_ms }),
            marker: self.marker,
        })
    }
}

fn record(header: &SegmentHeader, contents: &Contents) -> FooterRecord {
    let indexes = contents.indexes.read();
    let (sparse, time) = (indexes.0.entries(), indexes.1.entries());
    let outcomes = contents.indexes.outcomes();
    let difference = |before: &mut i64, (id, _): &(i64, Offset)| Some(id - std::mem::replace(before, *id));
    FooterRecord {
        marker_producers: outcomes.markers.keys().scan(0, difference).collect(),
        marker_offsets: outcomes.markers.keys().map(|(_, offset)| offset.0).collect(),
        marker_commits: outcomes.markers.values().copied().collect(),
        unknown: encode_ranges(&outcomes.unknown),
        flagged_ends: outcomes.losses.flagged_ends.iter().map(|offset| offset.0).collect(),
        damaged: encode_ranges(&outcomes.losses.damaged),
        sparse_ranges: Some(contents.indexes.sparse_ranges()),
        head: bytes::Bytes::new(),
        log_start: 0,
        partition: header.partition.to_bytes().to_vec(),
        generation: header.generation,
        sequence: header.sequence,
        base: Some(contents.base.into()),
        tip: Some(contents.tip.into()),
        last_position: contents.last_position,
        end: contents.end,
        first_append_time: contents.first_append_time,
        max_timestamp: contents.max_timestamp,
        index_indexes: sparse.iter().map(|entry| entry.index.0).collect(),
        index_offsets: sparse.iter().map(|entry| entry.offset.0).collect(),
        index_positions: sparse.iter().map(|entry| entry.position.0).collect(),
        time_timestamps: time.iter().map(|entry| entry.timestamp).collect(),
        time_positions: time.iter().map(|entry| entry.position.0).collect(),
        term_indexes: contents.terms.iter().map(|(index, _)| index.0).collect(),
        terms: contents.terms.iter().map(|(_, term)| term.0).collect(),
        other_indexes: contents.others.iter().map(|other| other.index.0).collect(),
        other_kinds: contents.others.iter().map(|other| other.kind as u32).collect(),
        other_positions: contents.others.iter().map(|other| other.position.0).collect(),
        producers: contents.producers.batches().into_iter().map(ProducerRecord::from).collect(),
        holes: contents
            .holes
            .iter()
            .map(|hole| HoleRecord {
                first_index: hole.first_index.0,
                last_index: hole.last_index.0,
                first_offset: hole.first_offset.0,
                next_offset: hole.next_offset.0,
            })
            .collect(),
    }
}

fn encode_ranges(ranges: &[OffsetRange]) -> Vec<i64> {
    ranges.iter().flat_map(|range| [range.first.0, range.last.0]).collect()
}

fn decode_ranges(ends: &[i64]) -> Vec<OffsetRange> {
    ends.chunks_exact(2).map(|ends| OffsetRange { first: Offset(ends[0]), last: Offset(ends[1]) }).collect()
}

impl FooterRecord {
    fn sparse(&self) -> SparseIndex {
        let keys = self.index_indexes.iter().zip(&self.index_offsets).zip(&self.index_positions);
        SparseIndex::from_entries(
            keys.map(|((&index, &offset), &position)| IndexEntry {
                index: Index(index),
                offset: Offset(offset),
                position: Position(position),
            })
            .collect(),
        )
    }

    fn time(&self) -> TimeIndex {
        let pairs = self.time_timestamps.iter().zip(&self.time_positions);
        TimeIndex::from_entries(
            pairs
                .map(|(&timestamp, &position)| TimeEntry { timestamp, position: Position(position) })
                .collect(),
        )
    }

    fn outcomes(&self) -> Outcomes {
        let ids = self.marker_producers.iter().scan(0_i64, |id, difference| {
            *id = id.wrapping_add(*difference);
            Some(*id)
        });
        let keys = ids.zip(self.marker_offsets.iter().copied().map(Offset));
        Outcomes {
            markers: keys.zip(self.marker_commits.iter().copied()).collect(),
            unknown: decode_ranges(&self.unknown),
            losses: self.losses(),
        }
    }

    fn losses(&self) -> SegmentLosses {
        // An unknown range is either a hole, or replaced by loss entries.
        let mut replaced = decode_ranges(&self.unknown);
        replaced.retain(|range| {
            self.holes.iter().all(|hole| {
                hole.first_offset != range.first.0 || hole.next_offset != range.last.0.saturating_add(1)
            })
        });
        SegmentLosses {
            replaced,
            flagged_ends: self.flagged_ends.iter().copied().map(Offset).collect(),
            damaged: decode_ranges(&self.damaged),
        }
    }

    /// `None` if an older release has written the file, and the segment seems to skip offsets: only a scan finds them.
    fn known_sparse_ranges(&self) -> Option<SparseRanges> {
        self.sparse_ranges.clone().or_else(|| {
            let (first, next) = (self.base.as_ref()?.next_offset, self.tip.as_ref()?.next_offset);
            let offsets = [&[first][..], &self.index_offsets, &[next]].concat();
            let is_dense =
                offsets.windows(2).all(|pair| pair[1].saturating_sub(pair[0]) < UNINDEXED_GAP_OFFSETS);
            is_dense.then(SparseRanges::default)
        })
    }

    fn others(&self) -> Option<Vec<OtherEntry>> {
        let fields = self.other_indexes.iter().zip(&self.other_kinds).zip(&self.other_positions);
        fields
            .map(|((&index, &kind), &position)| {
                let kind = Kind::from_byte(u8::try_from(kind).ok()?)?;
                Some(OtherEntry { index: Index(index), kind, position: Position(position) })
            })
            .collect()
    }

    fn contents(&self, header: &SegmentHeader) -> Option<Contents> {
        let named = self.partition[..] == header.partition.to_bytes()
            && (self.generation, self.sequence) == (header.generation, header.sequence);
        if !named {
            return None;
        }
        let mut producers = ProducerFold::default();
        for producer in &self.producers {
            producers.push(producer.batch()?);
        }
        let indexes =
            Arc::new(Indexes::new(self.sparse(), self.time(), self.outcomes(), self.known_sparse_ranges()?));
        let contents = Contents {
            tip: self.tip.clone()?.into(),
            last_position: self.last_position,
            end: self.end,
            first_append_time: self.first_append_time,
            max_timestamp: self.max_timestamp,
            terms: self.term_indexes.iter().zip(&self.terms).map(|(&i, &t)| (Index(i), Term(t))).collect(),
            others: self.others()?,
            holes: self
                .holes
                .iter()
                .map(|hole| Hole {
                    first_index: Index(hole.first_index),
                    last_index: Index(hole.last_index),
                    first_offset: Offset(hole.first_offset),
                    next_offset: Offset(hole.next_offset),
                })
                .collect(),
            ..Contents::empty(self.base.clone()?.into(), producers)
        };
        Some(contents.resume(indexes))
    }
}

/// The bytes of a segment's `.idx` file.
pub(super) fn encode(header: &SegmentHeader, contents: &Contents) -> Vec<u8> {
    encode_record(&record(header, contents))
}

fn encode_record(record: &FooterRecord) -> Vec<u8> {
    let body = record.encode_to_vec();
    let mut bytes = Vec::with_capacity(HEAD_BYTES + body.len());
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&VERSION.to_le_bytes());
    bytes.extend_from_slice(&(body.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&crc32fast::hash(&body).to_le_bytes());
    bytes.extend_from_slice(&body);
    bytes
}

fn decode(header: &SegmentHeader, bytes: &[u8]) -> Option<Contents> {
    decode_record(bytes)?.contents(header)
}

fn decode_record(bytes: &[u8]) -> Option<FooterRecord> {
    let (head, body) = bytes.split_at_checked(HEAD_BYTES)?;
    let field = |at: usize| Some(u32::from_le_bytes(head[at..at + 4].try_into().ok()?));
    let fits = head[..4] == MAGIC && field(4)? == VERSION && field(8)? as usize == body.len();
    if !fits || field(12)? != crc32fast::hash(body) {
        return None;
    }
    FooterRecord::decode(body).ok()
}

/// Writes a segment's `.idx` file again, without a sync. If that fails there is none, which is no harm: it is a cache.
pub(super) fn write(fs: &dyn Fs, dir: &Path, header: &SegmentHeader, contents: &Contents) {
    let path = paths::index_path(dir, header.sequence);
    if write_file(fs, &path, &encode(header, contents)).is_err() {
        // A partly written file does no harm either: its checksum is wrong.
        let _ = fs.remove_file(&path);
    }
}

pub(super) fn write_file(fs: &dyn Fs, path: &Path, bytes: &[u8]) -> io::Result<Arc<dyn File>> {
    if fs.exists(path)? {
        fs.remove_file(path)?;
    }
    let file = fs.open(path, OpenMode::CreateNew)?;
    file.write_at(&[IoSlice::new(bytes)], 0)?;
    Ok(file)
}

/// The path and the bytes of the file that lists the producers before `start`, where the log begins: no frame of the log names
/// them. It is the `.idx` file of segment 0, which never exists.
pub(super) fn of_producers(
    dir: &Path,
    partition: PartitionId,
    start: &LogStart,
    producers: &[ProducerFrame],
) -> (PathBuf, Vec<u8>) {
    let header = SegmentHeader { partition, generation: start.generation, sequence: 0 };
    let fold = ProducerFold::of(producers);
    let mut record = record(&header, &Contents::empty(Tip::before(start), fold));
    if let Some(head) = start.head {
        (record.head, record.log_start) = (head.encode(), start.log_start.0);
    }
    (paths::index_path(dir, header.sequence), encode_record(&record))
}

/// The head and the log start in that file, for a log whose meta record is lost.
pub(super) fn read_head(fs: &dyn Fs, dir: &Path, partition: PartitionId) -> Option<(Head, Offset)> {
    let record = decode_record(&read_file(fs, dir, 0)?).filter(|it| it.partition == partition.to_bytes())?;
    Some((Head::decode(&record.head)?, Offset(record.log_start)))
}

/// Writes a whole file, durably. If the disk is full, nothing is left of it.
pub(super) fn write_whole(fs: &dyn Fs, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let written = write_file(fs, &new, bytes).and_then(|file| file.sync());
    if let Err(error) = written {
        if is_no_space(&error) {
            // If it cannot be removed, it will be overwritten later.
            let _ = fs.remove_file(&new);
        }
        return Err(error);
    }
    fs.rename(&new, path)?;
    path.parent().map_or(Ok(()), |folder| fs.sync_dir(folder))
}

/// Reads a segment's `.idx` file; `None` if there is none or it cannot be trusted.
pub(super) fn read(fs: &dyn Fs, dir: &Path, header: &SegmentHeader) -> Option<Contents> {
    decode(header, &read_file(fs, dir, header.sequence)?)
}

fn read_file(fs: &dyn Fs, dir: &Path, sequence: u64) -> Option<Vec<u8>> {
    let file = fs.open(&paths::index_path(dir, sequence), OpenMode::Read).ok()?;
    let length = file.len().ok().filter(|&length| length <= BYTES_MAX)?;
    let mut bytes = vec![0; usize::try_from(length).ok()?];
    let read = read_whole(&*file, &mut bytes).ok()?;
    bytes.truncate(read);
    Some(bytes)
}

fn read_whole(file: &dyn File, bytes: &mut [u8]) -> io::Result<usize> {
    file.read_at(bytes, 0)
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::TopicId;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index as Place;

    use super::*;

    const HEADER: SegmentHeader = SegmentHeader {
        partition: PartitionId { topic: TopicId::CONTROL, partition: 1 },
        generation: 2,
        sequence: 3,
    };

    fn contents() -> Contents {
        let tip = |index, next_offset| Tip {
            index: Index(index),
            term: Term(1),
            next_offset: Offset(next_offset),
            append_time: 1000,
            chain: 7,
        };
        let mut producers = ProducerFold::default();
        for number in 1..4 {
            producers.push(ProducerFrame {
                open: None,
                marker: None,
                producer_id: number,
                epoch: 0,
                first_sequence: 0,
                count: 10,
                base_offset: Offset(10 * number),
                index: Index(number as u64),
                term: Term(1),
                append_time: 1000,
            });
        }
        let entry = |number: u64| IndexEntry {
            index: Index(number),
            offset: Offset(10 * number as i64),
            position: Position(4096 * number),
        };
        let time = |number: u64| TimeEntry { timestamp: number as i64, position: Position(4096 * number) };
        let indexes = Indexes::new(
            SparseIndex::from_entries((1..9).map(entry).collect()),
            TimeIndex::from_entries((1..9).map(time).collect()),
            Outcomes::default(),
            SparseRanges::default(),
        );
        let holes = vec![Hole {
            first_index: Index(4),
            last_index: Index(5),
            first_offset: Offset(40),
            next_offset: Offset(60),
        }];
        let contents = Contents {
            tip: tip(9, 90),
            last_position: Some(9 * 4096),
            end: 10 * 4096,
            terms: vec![(Index(1), Term(1))],
            holes,
            ..Contents::empty(tip(0, 0), producers)
        };
        contents.resume(Arc::new(indexes))
    }

    #[test]
    fn a_changed_byte_is_found() {
        let bytes = encode(&HEADER, &contents());
        assert!(decode(&HEADER, &bytes).is_some());
        for at in 0..bytes.len() {
            let mut bytes = bytes.clone();
            bytes[at] ^= 1;
            assert!(decode(&HEADER, &bytes).is_none(), "{at}");
        }
    }

    #[test]
    fn a_file_of_an_older_release_is_rebuilt_only_if_it_hides_a_gap() {
        let mut contents = contents();
        let old = |contents: &Contents| FooterRecord { sparse_ranges: None, ..record(&HEADER, contents) };
        assert!(old(&contents).contents(&HEADER).is_some());
        contents.tip.next_offset.0 += 1_000_000;
        assert!(old(&contents).contents(&HEADER).is_none());
        assert!(decode(&HEADER, &encode(&HEADER, &contents)).is_some());
    }

    proptest! {
        #[test]
        fn a_true_checksum_does_not_make_a_file_true(
            changes in vec((any::<Place>(), any::<u8>()), 1..6),
            end in any::<Place>(),
        ) {
            let mut bytes = encode(&HEADER, &contents());
            for (at, byte) in changes {
                let at = HEAD_BYTES + at.index(bytes.len() - HEAD_BYTES);
                bytes[at] = byte;
            }
            bytes.truncate(HEAD_BYTES + end.index(2 * bytes.len()).min(bytes.len() - HEAD_BYTES));
            let body = bytes.split_off(HEAD_BYTES);
            bytes[8..12].copy_from_slice(&(body.len() as u32).to_le_bytes());
            bytes[12..].copy_from_slice(&crc32fast::hash(&body).to_le_bytes());
            bytes.extend(body);
            // It answers, and what it takes is written and read again as the same.
            if let Some(read) = decode(&HEADER, &bytes) {
                let again = decode(&HEADER, &encode(&HEADER, &read));
                prop_assert!(again.is_some_and(|again| record(&HEADER, &again) == record(&HEADER, &read)));
            }
        }
    }
}
