//! Collects batches into blocks, and writes them to an unfinished clean file.

use std::io::{self, IoSlice};
use std::sync::Arc;

use caudal_broker_base::ids::Offset;
use caudal_proto::batch::Header;
use caudal_proto::checksum;

use crate::File;
use crate::clean::format::{BLOCK_HEADER_BYTES, Block, SUMMARY_BYTES, Summary, put_batch};
use crate::limits::{CLEAN_BLOCK_BYTES, CLEAN_SYNC_BYTES};

pub(super) struct BlockFile {
    file: Arc<dyn File>,
    number: u64,
    /// The header of the current block, as far as it is known.
    block: Block,
    payload: Vec<u8>,
    /// The headers of the written blocks.
    index: Vec<u8>,
    max_timestamp: Option<i64>,
    synced_to: u64,
}

fn empty_at(position: u64) -> Block {
    Block { position, length: 0, crc: 0, next: Offset(0), max_timestamp: i64::MIN }
}

impl BlockFile {
    pub(super) fn new(file: Arc<dyn File>, number: u64) -> BlockFile {
        let (block, (payload, index)) = (empty_at(SUMMARY_BYTES as u64), Default::default());
        BlockFile { file, number, block, payload, index, max_timestamp: None, synced_to: 0 }
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// An upper bound of the finished file's size with one more batch.
    pub(super) fn size_with(&self, batch_bytes: usize) -> u64 {
        let headers = self.index.len() + 5 * BLOCK_HEADER_BYTES;
        self.block.position + (self.payload.len() + batch_bytes + headers + SUMMARY_BYTES) as u64
    }

    pub(super) fn push(&mut self, append_time: i64, batch: &[u8]) -> io::Result<()> {
        let header = Header::parse(batch).map_err(io::Error::other)?;
        if self.payload.len() + batch.len() > CLEAN_BLOCK_BYTES {
            self.write_block()?;
        }
        put_batch(&mut self.payload, append_time, batch);
        self.block.next = Offset(header.last_offset().saturating_add(1));
        self.block.max_timestamp = self.block.max_timestamp.max(header.max_timestamp);
        self.max_timestamp = self.max_timestamp.max(Some(header.max_timestamp));
        Ok(())
    }

    /// Writes the rest and syncs the file. Returns the summary that it contains.
    pub(super) fn finish(&mut self, summary: Summary) -> io::Result<Summary> {
        self.write_block()?;
        let summary = Summary {
            number: self.number,
            blocks: (self.index.len() / BLOCK_HEADER_BYTES) as u32,
            index_position: self.block.position,
            max_timestamp: self.max_timestamp,
            ..summary
        };
        let bytes = summary.to_bytes();
        self.file.write_at(&[IoSlice::new(&self.index), IoSlice::new(&bytes)], summary.index_position)?;
        self.file.write_at(&[IoSlice::new(&bytes)], 0)?;
        self.file.set_len(summary.file_bytes())?;
        self.file.sync()?;
        Ok(summary)
    }

    fn write_block(&mut self) -> io::Result<()> {
        if self.payload.is_empty() {
            return Ok(());
        }
        let block =
            Block { length: self.payload.len() as u32, crc: checksum::crc32c(&self.payload), ..self.block };
        let header = block.to_bytes(self.number);
        self.file.write_at(&[IoSlice::new(&header), IoSlice::new(&self.payload)], block.position)?;
        self.index.extend_from_slice(&header);
        self.payload.clear();
        self.block = empty_at(block.end());
        if block.end() - self.synced_to >= CLEAN_SYNC_BYTES {
            self.synced_to = block.end();
            self.file.sync()?;
        }
        Ok(())
    }
}
