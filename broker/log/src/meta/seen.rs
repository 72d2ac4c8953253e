//! How far the meta log was synced, in a file beside it. Without it, a meta log that lost its last records would look complete.
//!
//! The file is written after each sync of the meta log. It is synced only when another broker may rely on this one's votes for
//! the first time. So it may say that less was synced than is true, but never more. An older broker does not know the file and
//! does not update it, which has the same effect.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use super::open::open_or_create;
use crate::pages::{is_bad_sector, sync_anew};
use crate::{File, Fs, OpenMode, PartitionMeta, is_no_space, paths};

const MAGIC: &[u8; 8] = b"CAUDSEEN";
const BYTES: usize = 24;
const SUMMED_BYTES: usize = 20;

/// The content of the file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SyncedMark {
    /// Every record below this number was synced.
    pub(super) next_record: u64,
    /// A partition had voters on other brokers, which may rely on this one's votes.
    pub(super) has_remote_voters: bool,
}

impl SyncedMark {
    /// Takes a partition's record into account.
    pub(super) fn note(&mut self, meta: &PartitionMeta) {
        self.has_remote_voters |= !meta.removed && !meta.is_alone();
    }

    fn encode(self) -> [u8; BYTES] {
        let mut bytes = [0; BYTES];
        bytes[..8].copy_from_slice(MAGIC);
        bytes[8..16].copy_from_slice(&self.next_record.to_le_bytes());
        bytes[16] = u8::from(self.has_remote_voters);
        let sum = crc32fast::hash(&bytes[..SUMMED_BYTES]);
        bytes[SUMMED_BYTES..].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8; BYTES]) -> Option<SyncedMark> {
        let sum = crc32fast::hash(&bytes[..SUMMED_BYTES]).to_le_bytes();
        let next_record = u64::from_le_bytes(bytes[8..16].try_into().ok()?);
        (&bytes[..8] == MAGIC && bytes[SUMMED_BYTES..] == sum)
            .then_some(SyncedMark { next_record, has_remote_voters: bytes[16] != 0 })
    }
}

/// The content of a data folder's file; `None` if there is none or it does not validate.
pub(super) fn read(fs: &dyn Fs, root: &Path) -> Option<SyncedMark> {
    let file = fs.open(&paths::meta_seen_path(root), OpenMode::Read).ok()?;
    let mut bytes = [0; BYTES];
    let read = file.read_at(&mut bytes, 0).ok()?;
    SyncedMark::decode(&bytes).filter(|_| read == BYTES)
}

/// Makes the file durable. It shows that records are missing, and the next start must see that too.
pub(super) fn keep(fs: &dyn Fs, root: &Path) -> io::Result<()> {
    match fs.open(&paths::meta_seen_path(root), OpenMode::ReadWrite) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        opened => sync_anew(&*opened?),
    }
}

/// The file, and what to write into it next.
pub(super) struct SyncedMarkFile {
    /// `None` if there was no disk space for it.
    file: Option<Arc<dyn File>>,
    pub(super) mark: SyncedMark,
    /// What this process last wrote into it.
    saved: Option<SyncedMark>,
}

impl SyncedMarkFile {
    pub(super) fn open(fs: &dyn Fs, root: &Path, mark: SyncedMark) -> io::Result<SyncedMarkFile> {
        let path = paths::meta_seen_path(root);
        let opened = open_or_create(fs, &path).and_then(|file| match file.read_at(&mut [0; BYTES], 0) {
            // A file that cannot be read cannot be overwritten in part either.
            Err(error) if is_bad_sector(&error) => {
                fs.remove_file(&path)?;
                open_or_create(fs, &path)
            }
            _ => Ok(file),
        });
        match opened {
            Err(error) if !is_no_space(&error) => Err(error),
            opened => Ok(SyncedMarkFile { file: opened.ok(), mark, saved: None }),
        }
    }

    /// Makes the last content durable, for when the meta log itself cannot tell the same.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.as_ref().map_or(Ok(()), |file| file.sync())
    }

    /// Notes that every record below this number is synced.
    pub(super) fn synced(&mut self, next_record: u64) -> io::Result<()> {
        self.mark.next_record = next_record;
        let Some(file) = self.file.as_ref().filter(|_| self.saved != Some(self.mark)) else { return Ok(()) };
        // Two facts must survive a power cut. If other brokers may rely on this one's votes, it must not believe that it is
        // alone. If it is alone, it must know that no other broker can help it.
        let others = self.mark.has_remote_voters && !self.saved.is_some_and(|saved| saved.has_remote_voters);
        let lasts = others || self.saved.is_none();
        let written = file.write_at(&[IoSlice::new(&self.mark.encode())], 0);
        match written.and_then(|()| if lasts { file.sync() } else { Ok(()) }) {
            // The file says less than is true, as it may after a power cut.
            Err(error) if is_no_space(&error) && !others => return Ok(()),
            Err(error) if is_no_space(&error) => {
                // An empty file says nothing, so it says nothing wrong.
                file.set_len(0).and_then(|()| file.sync())?;
                self.file = None;
            }
            written => written?,
        }
        self.saved = Some(self.mark);
        Ok(())
    }
}
