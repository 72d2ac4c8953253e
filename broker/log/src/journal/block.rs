//! The format of a block: the records that one sync of the journal makes durable.

use bytes::{Buf, BufMut, Bytes};
use caudal_broker_base::ids::{PartitionId, TopicId};

use crate::{SegmentHeader, SegmentWrite};

const MAGIC: [u8; 4] = *b"CDLJ";
pub(super) const HEADER_BYTES: usize = 32;
/// The checksum covers everything from here to the end of the block.
const SUMMED_FROM: usize = 8;

const WRITE: u8 = 1;
const RELEASE: u8 = 2;

/// How much memory is kept from one block to the next.
const BYTES_KEPT: usize = 256 * 1024;

/// One use of a file. The blocks of its earlier uses may still be in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Epoch {
    /// Rises by one with each use of either file, from 1.
    pub(super) sequence: u64,
    pub(super) salt: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record {
    Write(SegmentWrite),
    /// The partition's earlier records must be ignored.
    Release(PartitionId),
}

/// A block that is being built.
#[derive(Default)]
pub(super) struct Block(Vec<u8>);

impl Block {
    /// Begins a block.
    pub(super) fn clear(&mut self) {
        self.0.resize(HEADER_BYTES, 0);
        self.0.shrink_to(BYTES_KEPT);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.0.len() as u64
    }

    pub(super) fn push_write(&mut self, write: &SegmentWrite) {
        self.0.put_u8(WRITE);
        self.0.put_slice(&write.segment.partition.to_bytes());
        self.0.put_u64_le(write.segment.generation);
        self.0.put_u64_le(write.segment.sequence);
        self.0.put_u64_le(write.position);
        self.0.put_u32_le(write.bytes.len() as u32);
        self.0.put_slice(&write.bytes);
    }

    pub(super) fn push_release(&mut self, partition: PartitionId) {
        self.0.put_u8(RELEASE);
        self.0.put_slice(&partition.to_bytes());
    }

    /// The bytes to write. They are valid only at this position.
    pub(super) fn finish(&mut self, epoch: Epoch, position: u64) -> &[u8] {
        let length = self.0.len() as u32;
        let mut header = &mut self.0[SUMMED_FROM..HEADER_BYTES];
        header.put_u64_le(epoch.sequence);
        header.put_u64_le(epoch.salt);
        header.put_u32_le(position as u32);
        header.put_u32_le(length);
        let sum = crc32fast::hash(&self.0[SUMMED_FROM..]);
        self.0[..4].copy_from_slice(&MAGIC);
        self.0[4..SUMMED_FROM].copy_from_slice(&sum.to_le_bytes());
        &self.0
    }
}

/// The epoch that a block's header names. Its checksum is not verified.
pub(super) fn claimed_epoch(bytes: &[u8]) -> Option<Epoch> {
    let mut header = bytes.strip_prefix(&MAGIC)?.get(4..20)?;
    Some(Epoch { sequence: header.get_u64_le(), salt: header.get_u64_le() })
}

/// The records of the block at this position of a file, and its end. `None` unless it is intact and of this epoch.
pub(super) fn parse(file: &Bytes, position: usize, epoch: Epoch) -> Option<(Vec<Record>, usize)> {
    let header = file.get(position..position + HEADER_BYTES).filter(|it| claimed_epoch(it) == Some(epoch))?;
    let [sum, written_at, length] = [4, 24, 28].map(|at| (&header[at..]).get_u32_le() as usize);
    let block = file.get(position..position + length).filter(|_| length >= HEADER_BYTES)?;
    if written_at != position || crc32fast::hash(&block[SUMMED_FROM..]) as usize != sum {
        return None;
    }
    let (mut rest, mut records) = (file.slice_ref(&block[HEADER_BYTES..]), Vec::new());
    while !rest.is_empty() {
        records.push(record(&mut rest)?);
    }
    Some((records, position + length))
}

fn record(rest: &mut Bytes) -> Option<Record> {
    let kind = rest.try_get_u8().ok()?;
    let topic = TopicId::from_slice(rest.get(..16)?)?;
    rest.advance(16);
    let partition = PartitionId { topic, partition: rest.try_get_i32().ok()? };
    if kind != WRITE {
        return (kind == RELEASE).then_some(Record::Release(partition));
    }
    let mut number = || rest.try_get_u64_le().ok();
    let (segment, position) =
        (SegmentHeader { partition, generation: number()?, sequence: number()? }, number()?);
    let length = rest.try_get_u32_le().ok()? as usize;
    (length <= rest.len())
        .then(|| Record::Write(SegmentWrite { segment, position, bytes: rest.split_to(length) }))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::rig::PARTITION;

    const EPOCH: Epoch = Epoch { sequence: 3, salt: 77 };

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_block_is_valid_only_unchanged_and_in_its_place(bytes in vec(any::<u8>(), 0..80), bit: usize) {
            let segment = SegmentHeader { partition: PARTITION, generation: 2, sequence: 5 };
            let write = SegmentWrite { segment, position: 4096, bytes: bytes.into() };
            let mut block = Block::default();
            block.clear();
            block.push_write(&write);
            block.push_release(PARTITION);
            let mut bytes = block.finish(EPOCH, 0).to_vec();
            let (twice, end) = (Bytes::from(bytes.repeat(2)), bytes.len());
            let records = vec![Record::Write(write), Record::Release(PARTITION)];
            prop_assert_eq!(parse(&twice, 0, EPOCH), Some((records, end)));
            prop_assert_eq!(parse(&twice, end, EPOCH), None);
            prop_assert_eq!(parse(&twice, 0, Epoch { salt: 78, ..EPOCH }), None);
            prop_assert_eq!(parse(&twice.slice(..bit % end), 0, EPOCH), None);
            bytes[bit / 8 % end] ^= 1 << (bit % 8);
            prop_assert_eq!(parse(&bytes.into(), 0, EPOCH), None);
        }

        #[test]
        fn arbitrary_content_is_rejected_or_encodes_to_itself(content in vec(0..3_u8, 0..70)) {
            let mut block = Block([&[0; HEADER_BYTES], &content[..]].concat());
            let bytes = Bytes::copy_from_slice(block.finish(EPOCH, 0));
            if let Some((records, _)) = parse(&bytes, 0, EPOCH) {
                block.clear();
                for record in records {
                    match record {
                        Record::Write(write) => block.push_write(&write),
                        Record::Release(partition) => block.push_release(partition),
                    }
                }
                prop_assert_eq!(block.finish(EPOCH, 0), &bytes[..]);
            }
        }
    }
}
