//! Collects frames for one `pwritev`. Payloads of 4 KiB or more are not copied.

use std::cell::Cell;
use std::io::IoSlice;
use std::ops::Range;

use bytes::Bytes;

use super::frame::STAMPED_BYTES;
use super::{Entry, FRAME_HEADER_BYTES, FrameHeader, Kind};

/// Smaller payloads are copied next to their headers: a slice of their own would cost more than the copy.
const COPIED_BYTES_MAX: usize = 4096;

/// How much scratch memory is kept from one write to the next.
const SCRATCH_BYTES_KEPT: usize = 256 * 1024;

/// The frames of one write, in order. The memory is used again for the next write.
#[derive(Default)]
pub struct Gather {
    scratch: Vec<u8>,
    pieces: Vec<Piece>,
    headers: Vec<FrameHeader>,
    bytes: u64,
}

enum Piece {
    Scratch(Range<usize>),
    Payload(Bytes),
}

impl Gather {
    /// Lends the thread's buffers for one write. If each log had its own, each would keep the memory of its largest write.
    pub(crate) fn shared<T>(write: impl FnOnce(&mut Gather) -> T) -> T {
        thread_local!(static SHARED: Cell<Gather> = Cell::default());
        let mut gather = SHARED.take();
        let result = write(&mut gather);
        gather.clear();
        SHARED.set(gather);
        result
    }

    /// Removes all frames, and releases all payloads.
    pub fn clear(&mut self) {
        self.scratch.clear();
        self.scratch.shrink_to(SCRATCH_BYTES_KEPT);
        self.pieces.clear();
        self.headers.clear();
        self.bytes = 0;
    }

    /// Adds the frame of an entry that follows the chain value `prev`, and returns its header. The first bytes of a batch are
    /// filled in; the entry's payload is not changed.
    pub fn push(&mut self, entry: &Entry, prev: u32) -> FrameHeader {
        let (header, bytes) = FrameHeader::with_bytes(entry, prev);
        self.copy(&bytes);
        let mut from = 0;
        if header.kind == Kind::Batch {
            self.copy(&header.stamp());
            from = STAMPED_BYTES;
        }
        if entry.payload.len() < COPIED_BYTES_MAX {
            self.copy(&entry.payload[from..]);
        } else {
            self.pieces.push(Piece::Payload(entry.payload.slice(from..)));
        }
        self.bytes += FRAME_HEADER_BYTES as u64 + entry.payload.len() as u64;
        self.headers.push(header);
        header
    }

    /// Adds zeros after the last frame, in the place of the next header. They do not count as bytes of frames.
    pub fn push_zeros(&mut self, length: usize) {
        self.copy(&[0; FRAME_HEADER_BYTES][..length.min(FRAME_HEADER_BYTES)]);
    }

    /// The frames' headers, in order.
    pub fn headers(&self) -> &[FrameHeader] {
        &self.headers
    }

    /// The total size of the frames.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bytes to write, in order.
    pub fn slices(&self) -> Vec<IoSlice<'_>> {
        self.pieces
            .iter()
            .map(|piece| match piece {
                Piece::Scratch(range) => IoSlice::new(&self.scratch[range.clone()]),
                Piece::Payload(bytes) => IoSlice::new(bytes),
            })
            .collect()
    }

    fn copy(&mut self, bytes: &[u8]) {
        let start = self.scratch.len();
        self.scratch.extend_from_slice(bytes);
        let end = self.scratch.len();
        match self.pieces.last_mut() {
            Some(Piece::Scratch(range)) if range.end == start => range.end = end,
            _ => self.pieces.push(Piece::Scratch(start..end)),
        }
    }
}
