//! The bytes of HTTP/2 frames as one buffer.

use std::collections::VecDeque;

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Frames below this size are joined. Otherwise many tiny ones would take far more memory than their bytes.
const JOINED_BYTES_MAX: usize = 1024;

/// Bytes that have arrived and were not read. A part that lies within one frame is taken without a copy.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// None of them is empty.
    queue: VecDeque<Bytes>,
    bytes: usize,
}

impl Frames {
    pub(super) fn push(&mut self, frame: Bytes) {
        self.bytes += frame.len();
        match self.queue.back_mut() {
            _ if frame.is_empty() => {}
            Some(last) if last.len().max(frame.len()) < JOINED_BYTES_MAX => {
                let mut joined = BytesMut::from(std::mem::take(last));
                joined.extend_from_slice(&frame);
                *last = joined.freeze();
            }
            _ => self.queue.push_back(frame),
        }
    }

    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.queue.len()
    }
}

impl Buf for Frames {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.queue.front().map_or(&[], |first| first)
    }

    fn advance(&mut self, mut count: usize) {
        self.bytes = self.bytes.checked_sub(count).expect("invariant: no more is read than remains");
        while let Some(first) = self.queue.front_mut() {
            if count < first.len() {
                return first.advance(count);
            }
            count -= first.len();
            self.queue.pop_front();
        }
    }

    fn copy_to_bytes(&mut self, length: usize) -> Bytes {
        if let Some(part) =
            self.queue.front().filter(|first| length <= first.len()).map(|first| first.slice(..length))
        {
            self.advance(length);
            return part;
        }
        let mut joined = BytesMut::with_capacity(length);
        joined.put(self.take(length));
        joined.freeze()
    }
}
