//! The buffers to send, without copying them together.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};

pub(super) struct Chunks(pub(super) VecDeque<Bytes>);

impl Buf for Chunks {
    fn remaining(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    fn chunk(&self) -> &[u8] {
        self.0.front().map_or(&[], |chunk| chunk)
    }

    fn advance(&mut self, mut sent: usize) {
        while let Some(chunk) = self.0.front_mut() {
            if chunk.len() > sent {
                return chunk.advance(sent);
            }
            sent -= chunk.len();
            self.0.pop_front();
        }
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let both = slices.iter_mut().zip(&self.0);
        both.map(|(slice, chunk)| *slice = IoSlice::new(chunk)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_sent_whole_and_in_order() {
        let mut chunks = Chunks(["ab", "cde", "f"].map(Bytes::from).into());
        let mut slices = [IoSlice::new(&[]); 2];
        assert_eq!((chunks.remaining(), chunks.chunks_vectored(&mut slices)), (6, 2));
        assert_eq!((&*slices[0], &*slices[1]), (&b"ab"[..], &b"cde"[..]));
        chunks.advance(3);
        assert_eq!((chunks.remaining(), chunks.chunk()), (3, &b"de"[..]));
        chunks.advance(3);
        assert_eq!((chunks.remaining(), chunks.chunk()), (0, &b""[..]));
    }
}
