//! Collects frames for a socket. Large values are not copied.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{BufMut, Bytes};

use crate::field::Field;

/// Shorter values are copied, because a separate slice would cost more in the system call.
const SLICE_MIN: usize = 512;

/// Enough for most frames.
const FRAME_BYTES: usize = 256;

/// The memory that each list keeps for the next frames. An idle connection must stay small.
const KEPT_BYTES: usize = 1024;

/// Frames to send.
#[derive(Debug, Default)]
pub struct Output {
    /// Everything that is not in `slices`.
    bytes: Vec<u8>,
    /// How much of `bytes` has been sent.
    sent: usize,
    /// Unsent values that were not copied, each with the position in `bytes` before which it belongs. Invariant: the positions
    /// do not decrease, and none is below `sent`.
    slices: VecDeque<(usize, Bytes)>,
}

impl Output {
    /// Appends a frame: its length, and everything that `write` adds.
    pub(crate) fn frame(&mut self, version: i16, flexible: bool, write: impl FnOnce(&mut Writer<'_>)) {
        let (start, slices) = (self.bytes.len(), self.slices.len());
        self.bytes.reserve(FRAME_BYTES);
        self.bytes.put_i32(0);
        write(&mut self.writer(version, flexible));
        let sliced: usize = self.slices.range(slices..).map(|(_, slice)| slice.len()).sum();
        let length = (self.bytes.len() - start - 4 + sliced) as i32;
        self.bytes[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }

    /// Writes without a frame.
    pub(crate) fn writer(&mut self, version: i16, flexible: bool) -> Writer<'_> {
        Writer { output: self, version, flexible }
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// How many bytes there are to send.
    pub fn len(&self) -> usize {
        self.bytes.len() - self.sent + self.slices.iter().map(|(_, slice)| slice.len()).sum::<usize>()
    }

    /// What there is to send, if it is one piece of memory.
    pub fn contiguous(&self) -> Option<&[u8]> {
        self.slices.is_empty().then(|| &self.bytes[self.sent..])
    }

    /// Fills `pieces` with the beginning of what there is to send, until they have `bytes` or more. Returns how many it has filled.
    pub fn pieces<'a>(&'a self, pieces: &mut [IoSlice<'a>], mut bytes: usize) -> usize {
        let mut count = 0;
        let mut from = self.sent;
        let values = self.slices.iter().map(|(at, slice)| (*at, &slice[..]));
        for (at, value) in values.chain([(self.bytes.len(), &[][..])]) {
            for piece in [&self.bytes[from..at], value].into_iter().filter(|piece| !piece.is_empty()) {
                let Some(free) = pieces.get_mut(count).filter(|_| bytes > 0) else { return count };
                *free = IoSlice::new(piece);
                count += 1;
                bytes = bytes.saturating_sub(piece.len());
            }
            from = at;
        }
        count
    }

    /// Removes bytes that were sent.
    ///
    /// # Panics
    /// There are fewer.
    pub fn advance(&mut self, mut count: usize) {
        while let Some((at, value)) = self.slices.front_mut() {
            let before = count.min(*at - self.sent);
            self.sent += before;
            count -= before;
            if count < value.len() {
                return bytes::Buf::advance(value, count);
            }
            count -= value.len();
            self.slices.pop_front();
        }
        self.sent += count;
        assert!(self.sent <= self.bytes.len(), "invariant: no more is sent than there is");
        if self.sent == self.bytes.len() {
            self.sent = 0;
            self.bytes.clear();
            if self.bytes.capacity() > KEPT_BYTES {
                self.bytes = Vec::new();
            }
            if self.slices.capacity() * size_of::<(usize, Bytes)>() > KEPT_BYTES {
                self.slices = VecDeque::new();
            }
        }
    }

    /// Takes everything that was collected, as chunks to send in this order.
    pub fn take(&mut self) -> Vec<Bytes> {
        debug_assert_eq!(self.sent, 0, "a part has been sent");
        let mut bytes = Bytes::from(std::mem::take(&mut self.bytes));
        let mut chunks = Vec::with_capacity(2 * self.slices.len() + 1);
        let mut cut = 0;
        for (at, slice) in self.slices.drain(..) {
            if at > cut {
                chunks.push(bytes.split_to(at - cut));
                cut = at;
            }
            chunks.push(slice);
        }
        if !bytes.is_empty() {
            chunks.push(bytes);
        }
        chunks
    }
}

/// Writes one message.
#[derive(Debug)]
pub struct Writer<'a> {
    output: &'a mut Output,
    version: i16,
    flexible: bool,
}

impl Writer<'_> {
    /// The version of the message.
    pub fn version(&self) -> i16 {
        self.version
    }

    pub(crate) fn bytes(&mut self) -> &mut Vec<u8> {
        &mut self.output.bytes
    }

    /// Writes bytes. If there are many, they are not copied.
    pub(crate) fn slice(&mut self, bytes: &Bytes) {
        if bytes.len() < SLICE_MIN {
            self.bytes().put_slice(bytes);
        } else {
            self.output.slices.push_back((self.output.bytes.len(), bytes.clone()));
        }
    }

    /// Writes a length, or null; see [`Reader::length`](crate::reader::Reader::length).
    pub(crate) fn length(&mut self, length: Option<usize>, wide: bool) {
        match (self.flexible, wide) {
            (true, _) => self.varint(length.map_or(0, |length| length as u32 + 1)),
            (false, true) => self.bytes().put_i32(length.map_or(-1, |length| length as i32)),
            (false, false) => self.bytes().put_i16(length.map_or(-1, |length| length as i16)),
        }
    }

    pub(crate) fn varint(&mut self, mut number: u32) {
        while number > 0x7f {
            self.bytes().put_u8(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes().put_u8(number as u8);
    }

    /// Starts the tagged fields at the end of a structure, if the version has them. Returns the position of their number.
    pub(crate) fn tags(&mut self) -> Option<usize> {
        self.flexible.then(|| {
            self.bytes().put_u8(0);
            self.bytes().len() - 1
        })
    }

    /// Writes a tagged field, unless it has its default value, and counts it at `tags`. No tagged field has a value that is
    /// long enough to be a separate slice.
    pub(crate) fn tag<T: Field + PartialEq>(&mut self, tags: usize, tag: u32, value: &T, default: T) {
        if *value == default {
            return;
        }
        self.bytes()[tags] += 1;
        self.varint(tag);
        let start = self.bytes().len();
        value.write(self);
        let end = self.bytes().len();
        self.varint((end - start) as u32);
        // The size comes first, but is known only afterwards.
        let size = self.bytes().len() - end;
        self.bytes()[start..].rotate_right(size);
    }
}
