//! Downloads and verifies blocks, and reads batches from them as the local log would.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::Offset;
use caudal_broker_log::limits::{READ_OMITTED_BYTES_MAX, UNINDEXED_GAP_OFFSETS};
use caudal_broker_log::{Decision, Fate, Head, OffsetRange, ReadBatches, ReadLimit, StoredBatch, Visibility};

use crate::limits::CHUNK_BYTES;
use crate::{Block, Defect, Error, Header, Objects, block};

/// Consecutive blocks of an object, downloaded and verified.
#[derive(Debug, Default)]
pub struct Chunk {
    /// The number of the first block.
    start: usize,
    payloads: Vec<Result<Bytes, Defect>>,
}

impl Chunk {
    pub fn is_intact(&self) -> bool {
        self.payloads.iter().all(Result::is_ok)
    }

    pub fn bytes(&self) -> usize {
        self.payloads.iter().flatten().map(Bytes::len).sum()
    }
}

impl Header {
    /// The number of the first block with a record at or after an offset, or else the number of blocks.
    pub fn block_at(&self, offset: Offset) -> usize {
        self.blocks.partition_point(|block| block.next <= offset.0)
    }

    /// The blocks to download for a read from an offset; none if the object has no more records. Readers share these ranges.
    pub fn chunk_at(&self, offset: Offset) -> Range<usize> {
        let number = |block: &Block| block.position / CHUNK_BYTES;
        let wanted = self.blocks.get(self.block_at(offset)).map_or(u64::MAX, number);
        self.blocks.partition_point(|block| number(block) < wanted)
            ..self.blocks.partition_point(|block| number(block) <= wanted)
    }
}

/// A read in progress.
#[derive(Debug)]
pub struct Read {
    pub out: ReadBatches,
    end: Offset,
    limit: ReadLimit,
    visibility: Visibility,
    decisions: Arc<[Decision]>,
    is_full: bool,
}

impl Read {
    /// The arguments are those of `Reader::read_visible`.
    pub fn new((from, end): (Offset, Offset), limit: ReadLimit, visibility: Visibility) -> Read {
        Read {
            out: ReadBatches::empty(from),
            end,
            limit,
            visibility,
            decisions: Arc::default(),
            is_full: false,
        }
    }

    /// The start of a transaction may have been uploaded as committed before its end was lost.
    pub fn with_decisions(self, decisions: Arc<[Decision]>) -> Read {
        Read { decisions, ..self }
    }

    pub fn is_done(&self) -> bool {
        self.is_full
            || self.out.next_offset >= self.end
            || self.out.omitted_bytes >= READ_OMITTED_BYTES_MAX
            || !self.limit.allows(&self.out, 1)
    }

    /// Passes offsets without records.
    fn skip_to(&mut self, header: &Header, next: Offset) -> Result<(), Error> {
        let (from, next) = (self.out.next_offset, next.min(self.end));
        if next <= from {
            return Ok(());
        }
        if let Some(lost) = header.lost.iter().find(|lost| lost.last >= from && lost.first < next) {
            return Err(Error::Lost(OffsetRange { first: lost.first.max(from), ..*lost }));
        }
        self.out.has_omitted |= header.is_compacted || next.0 - from.0 < UNINDEXED_GAP_OFFSETS;
        self.out.next_offset = next;
        Ok(())
    }

    fn add(&mut self, header: &Header, batch: StoredBatch, fate: Fate) -> Result<(), Error> {
        let (next, bytes, Visibility { committed_only, markers }) =
            (batch.next(), batch.bytes.len(), self.visibility);
        // Batches of different clean files may overlap. A client can only skip the start of a first batch.
        let overlaps = batch.first() < self.out.next_offset && !self.out.batches.is_empty();
        self.is_full = overlaps || !self.limit.allows(&self.out, bytes);
        if self.is_full {
            return Ok(());
        }
        self.skip_to(header, batch.first())?;
        let is_hidden = self.decisions.iter().any(|decision| decision.hides(&batch.header));
        let fate = if is_hidden { Fate::Aborted } else { fate };
        let out = &mut self.out;
        if next > self.end {
            self.is_full = true;
        } else if committed_only && fate == Fate::Unknown {
            return Err(Error::Lost(range(out.next_offset, next)));
        } else if (committed_only && fate == Fate::Aborted) || (!markers && batch.header.is_control()) {
            (out.next_offset, out.has_omitted) = (next, true);
            out.omitted_bytes += if committed_only { bytes } else { 0 };
        } else {
            (out.next_offset, out.bytes) = (next, out.bytes + bytes);
            out.batches.push(batch.bytes);
        }
        Ok(())
    }
}

impl Objects<'_> {
    /// Downloads blocks with one request. Damaged or missing ones fail only the reads that need them.
    pub fn download(&self, header: &Header, numbers: Range<usize>) -> Result<Chunk, Error> {
        let (start, blocks) = (numbers.start, &header.blocks[numbers]);
        let (Some(first), Some(last)) = (blocks.first(), blocks.last()) else { return Ok(Chunk::default()) };
        let base = u64::from(header.own.header_bytes);
        let mut bytes = match self.get(header.own.object, base + first.position..base + last.end()) {
            Err(Error::Object { defect, .. }) => {
                return Ok(Chunk { start, payloads: vec![Err(defect); blocks.len()] });
            }
            // A response can be a small part of its connection's buffer, which a cached chunk would keep without counting it.
            bytes => Bytes::copy_from_slice(&bytes?),
        };
        let verified = |block: &Block| {
            let payload = bytes.split_to(bytes.len().min(block.length as usize));
            if block.matches(&payload) { Ok(payload) } else { Err(Defect::Damaged) }
        };
        Ok(Chunk { start, payloads: blocks.iter().map(verified).collect() })
    }

    /// Continues a read with the [chunk at](Header::chunk_at) its next offset. It sends no request. After an error, the batches
    /// that were read before are still valid.
    pub fn read_chunk(&self, read: &mut Read, header: &Header, chunk: &Chunk) -> Result<(), Error> {
        let from = read.out.next_offset;
        self.check_readable(header, from)?;
        if header.block_at(from) == header.blocks.len() {
            return read.skip_to(header, header.own.end);
        }
        for number in header.block_at(from)..chunk.start + chunk.payloads.len() {
            let batches = block::batches(self.payload(header, chunk, number, read.out.next_offset)?);
            for (batch, fate) in batches.filter(|(batch, _)| batch.next() > from) {
                read.add(header, batch, fate)?;
                if read.is_done() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// As `Reader::read_visible`, for offsets from the head's log start to its end. Nothing is cached.
    pub fn read(
        &self,
        head: &Head,
        (from, end): (Offset, Offset),
        limit: ReadLimit,
        visibility: Visibility,
    ) -> Result<ReadBatches, Error> {
        let mut read = Read::new((from, end.min(head.link.end)), limit, visibility);
        while !read.is_done() {
            let step = self.find(head, read.out.next_offset).and_then(|header| {
                let chunk = self.download(&header, header.chunk_at(read.out.next_offset))?;
                self.read_chunk(&mut read, &header, &chunk)
            });
            match step {
                Err(_) if !read.out.batches.is_empty() => break,
                step => step?,
            }
        }
        Ok(read.out)
    }

    /// Downloads a whole object, and returns the offsets of its unreadable blocks.
    pub fn verify(&self, header: &Header) -> Result<Vec<OffsetRange>, Error> {
        self.check_readable(header, header.first)?;
        let chunk = self.download(header, 0..header.blocks.len())?;
        let damaged = header.blocks.iter().zip(&chunk.payloads).filter(|(_, payload)| payload.is_err());
        Ok(damaged
            .map(|(block, _)| range(header.first.max(Offset(block.first)), Offset(block.next)))
            .collect())
    }

    /// Fails for a header that stands in for an unreadable one.
    pub(crate) fn check_readable(&self, header: &Header, from: Offset) -> Result<(), Error> {
        let offsets = Some(range(from.max(header.first), header.own.end));
        header.defect.map_or(Ok(()), |defect| Err(self.defective(header.own.object, defect, offsets)))
    }

    /// A block of a chunk, for a read from an offset.
    pub(crate) fn payload(
        &self,
        header: &Header,
        chunk: &Chunk,
        number: usize,
        from: Offset,
    ) -> Result<Bytes, Error> {
        chunk.payloads[number - chunk.start].clone().map_err(|defect| {
            let next =
                if defect == Defect::Missing { header.own.end } else { Offset(header.blocks[number].next) };
            self.defective(header.own.object, defect, Some(range(from, next)))
        })
    }
}

fn range(first: Offset, next: Offset) -> OffsetRange {
    OffsetRange { first, last: Offset(next.0.saturating_sub(1)) }
}
