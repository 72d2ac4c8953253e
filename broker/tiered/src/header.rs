//! The header of an object: a magic number, a checksum, a version, its length, and a Protobuf message.

use bytes::{Buf, BufMut};
use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use caudal_broker_log::{Head, Link, OffsetRange, Tip};
use caudal_proto::sparse::SparseRange;
use prost::Message as _;

use crate::limits::HEADER_BYTES_MAX;
use crate::{Block, Defect};

const MAGIC: [u8; 4] = *b"CDLT";
const VERSION: u32 = 1;
const PREFIX_BYTES: usize = 16;

/// Describes an object, and indexes all objects before it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Header {
    /// Summarizes this object alone.
    pub own: Link,
    /// Summarize all earlier objects, the oldest first. Expired ones stay.
    pub links: Vec<Link>,
    /// The object covers the offsets from here to `own.end`. Its first batch may begin earlier.
    pub first: Offset,
    pub log_start: Offset,
    /// The size of the blocks of all objects that end above the log start.
    pub retained_bytes: u64,
    pub blocks: Vec<Block>,
    /// The terms that begin in this object, each with the offset at which the one before it ends.
    pub terms: Vec<(Term, Offset)>,
    /// Records that no replica had at the time of the upload.
    pub lost: Vec<OffsetRange>,
    /// The sparse ranges of the whole history, for consumer lag.
    pub sparse: Vec<SparseRange>,
    /// The first frame of the log that reaches the object's end; `None` if the log no longer had it.
    pub last_frame: Option<Tip>,
    /// Whether compaction has removed records from the object's range.
    pub is_compacted: bool,
    /// Set if this stands in for an unreadable header: then only `own`, `links` and `first` are known. It is not stored.
    pub defect: Option<Defect>,
}

/// New fields may be added; a field's number is never used again.
#[derive(prost::Message)]
struct Stored {
    #[prost(bytes = "vec", tag = "1")]
    partition: Vec<u8>,
    /// The last one is the object's own, without the length and the checksum of the header.
    #[prost(bytes = "vec", tag = "2")]
    links: Vec<u8>,
    #[prost(int64, tag = "3")]
    first: i64,
    #[prost(int64, tag = "4")]
    log_start: i64,
    #[prost(uint64, tag = "5")]
    retained_bytes: u64,
    #[prost(message, repeated, tag = "6")]
    blocks: Vec<Block>,
    /// Pairs of a term and an offset.
    #[prost(int64, repeated, tag = "7")]
    terms: Vec<i64>,
    /// Pairs of a first and a last offset.
    #[prost(int64, repeated, tag = "8")]
    lost: Vec<i64>,
    #[prost(message, repeated, tag = "9")]
    sparse: Vec<SparseRange>,
    #[prost(message, optional, tag = "10")]
    last_frame: Option<StoredFrame>,
    #[prost(bool, tag = "11")]
    is_compacted: bool,
}

#[derive(prost::Message)]
struct StoredFrame {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(int64, tag = "3")]
    append_time: i64,
    #[prost(fixed32, tag = "4")]
    chain: u32,
}

impl Header {
    /// The head of the history that ends with this object.
    pub fn head(&self) -> Head {
        let link = self.merged(&self.links);
        Head { link, log_start: self.log_start, bytes: self.retained_bytes, adopted_end: Offset(0) }
    }

    /// The links of the next object. Whenever `fan_out` links have the same size, they become one.
    pub(crate) fn links_of_child(&self, fan_out: u64) -> Vec<Link> {
        let number = self.own.object.number;
        let sizes = std::iter::successors(Some(1_u64), |size| size.checked_mul(fan_out));
        let size = sizes.take_while(|size| number.is_multiple_of(*size)).last().unwrap_or(1);
        let kept = self.links.partition_point(|link| link.object.number <= number.saturating_sub(size));
        self.links[..kept].iter().copied().chain([self.merged(&self.links[kept..])]).collect()
    }

    fn merged(&self, earlier: &[Link]) -> Link {
        let max_timestamp =
            earlier.iter().map(|link| link.max_timestamp).fold(self.own.max_timestamp, i64::max);
        Link { max_timestamp, ..self.own }
    }

    /// Encodes the header, and notes its length and checksum in its own link.
    pub(crate) fn seal(&mut self, partition: PartitionId) -> Vec<u8> {
        let mut links = Vec::new();
        self.links.iter().for_each(|link| link.put(&mut links));
        Link { header_bytes: 0, header_crc: 0, ..self.own }.put(&mut links);
        let content = Stored {
            partition: partition.to_bytes().to_vec(),
            links,
            first: self.first.0,
            log_start: self.log_start.0,
            retained_bytes: self.retained_bytes,
            blocks: self.blocks.clone(),
            terms: self.terms.iter().flat_map(|(term, offset)| [term.0.cast_signed(), offset.0]).collect(),
            lost: self.lost.iter().flat_map(|range| [range.first.0, range.last.0]).collect(),
            sparse: self.sparse.clone(),
            last_frame: self.last_frame.map(|Tip { index, term, append_time, chain, .. }| StoredFrame {
                index: index.0,
                term: term.0,
                append_time,
                chain,
            }),
            is_compacted: self.is_compacted,
        }
        .encode_to_vec();
        self.own.header_bytes = (PREFIX_BYTES + content.len()) as u32;
        let mut bytes = MAGIC.to_vec();
        [0, VERSION, self.own.header_bytes].into_iter().for_each(|field| bytes.put_u32_le(field));
        bytes.put_slice(&content);
        self.own.header_crc = crc32fast::hash(&bytes[8..]);
        bytes[4..8].copy_from_slice(&self.own.header_crc.to_le_bytes());
        bytes
    }

    /// The length of the header with which `bytes` begin.
    pub(crate) fn length(bytes: &[u8]) -> Option<u32> {
        let length = bytes.strip_prefix(&MAGIC)?.get(8..12)?.get_u32_le();
        (PREFIX_BYTES as u32..=HEADER_BYTES_MAX).contains(&length).then_some(length)
    }

    /// Parses the header with which `bytes` begin.
    pub(crate) fn parse(bytes: &[u8], partition: PartitionId) -> Result<Header, Defect> {
        let mut rest =
            Header::length(bytes).and_then(|length| bytes.get(4..length as usize)).ok_or(Defect::Damaged)?;
        let header_crc = rest.get_u32_le();
        if header_crc != crc32fast::hash(rest) {
            return Err(Defect::Damaged);
        }
        let (version, header_bytes) = (rest.get_u32_le(), rest.get_u32_le());
        if version != VERSION {
            return Err(Defect::Format(version));
        }
        let stored = Stored::decode(rest).map_err(|_| Defect::Damaged)?;
        let mut encoded = &stored.links[..];
        let mut links: Vec<Link> = std::iter::from_fn(|| Link::take(&mut encoded)).collect();
        let is_valid = encoded.is_empty()
            && stored.partition == partition.to_bytes()
            && links.is_sorted_by(|a, b| a.object.number < b.object.number && a.end <= b.end)
            && stored.blocks.first().is_none_or(|block| block.position == 0)
            && stored.blocks.is_sorted_by(|a, b| a.end() == b.position && a.next < b.next);
        let own = links.pop().filter(|_| is_valid).ok_or(Defect::Damaged)?;
        Ok(Header {
            own: Link { header_bytes, header_crc, ..own },
            links,
            first: Offset(stored.first),
            log_start: Offset(stored.log_start),
            retained_bytes: stored.retained_bytes,
            blocks: stored.blocks,
            terms: stored
                .terms
                .chunks_exact(2)
                .map(|pair| (Term(pair[0].cast_unsigned()), Offset(pair[1])))
                .collect(),
            lost: stored
                .lost
                .chunks_exact(2)
                .map(|pair| OffsetRange { first: Offset(pair[0]), last: Offset(pair[1]) })
                .collect(),
            sparse: stored.sparse,
            last_frame: stored.last_frame.map(|StoredFrame { index, term, append_time, chain }| Tip {
                index: Index(index),
                term: Term(term),
                next_offset: own.end,
                append_time,
                chain,
            }),
            is_compacted: stored.is_compacted,
            defect: None,
        })
    }
}
