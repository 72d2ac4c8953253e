//! What the journal must contain, in a separate file. Without it, a truncated or deleted journal would look complete.
//!
//! It is written after each sync of the journal, so it may say less than is true, but never more.

use std::io::{self, IoSlice};

use bytes::{Buf, BufMut};

use super::block::Epoch;
use crate::File;

const MAGIC: &[u8; 8] = b"CAUDJRNL";
const SUMMED_BYTES: usize = 64;
pub(super) const BYTES: usize = SUMMED_BYTES + 4;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Mark {
    /// Epochs up to this sequence must not be replayed.
    pub(super) freed: u64,
    /// By [`slot`].
    pub(super) files: [Synced; 2],
}

/// How far a file has been synced; all zeros for a free one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Synced {
    pub(super) epoch: Epoch,
    pub(super) end: u64,
}

/// Which of the two files an epoch uses.
pub(super) fn slot(sequence: u64) -> usize {
    usize::from(sequence.is_multiple_of(2))
}

impl Mark {
    pub(super) fn is_empty(&self) -> bool {
        self.files.iter().all(|file| file.end == 0)
    }

    /// It lies within one sector, so a power cut leaves the old or the new one.
    pub(super) fn write(&self, file: &dyn File) -> io::Result<()> {
        let mut bytes = [0; BYTES];
        let mut rest = &mut bytes[..];
        rest.put_slice(MAGIC);
        rest.put_u64_le(self.freed);
        for Synced { epoch, end } in self.files {
            [epoch.sequence, epoch.salt, end].into_iter().for_each(|number| rest.put_u64_le(number));
        }
        let sum = crc32fast::hash(&bytes[..SUMMED_BYTES]);
        bytes[SUMMED_BYTES..].copy_from_slice(&sum.to_le_bytes());
        file.write_at(&[IoSlice::new(&bytes)], 0)
    }

    pub(super) fn parse(bytes: &[u8]) -> Option<Mark> {
        let (summed, sum) = bytes.get(..BYTES)?.split_at(SUMMED_BYTES);
        let mut rest = summed.strip_prefix(MAGIC).filter(|_| sum == crc32fast::hash(summed).to_le_bytes())?;
        let mut number = || rest.get_u64_le();
        let freed = number();
        let files =
            [(); 2].map(|()| Synced { epoch: Epoch { sequence: number(), salt: number() }, end: number() });
        Some(Mark { freed, files })
    }
}
