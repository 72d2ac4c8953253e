//! Reserves disk space before Raft gets an entry, so that a full disk means a refusal and not a crash.

use std::io;

use super::Log;
use super::roll::{Next, Prepared};
use crate::limits::LOG_SPARE_BYTES;
use crate::segment::SEGMENT_HEADER_BYTES;
use crate::{Fatal, Fs, Kind, OpenMode};

/// What disk space is needed for. Each log keeps a reserve that records may not use. So even on a full disk it accepts entries
/// that free space, and the first entry of a new leader, without which nothing can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoomFor {
    /// The first entry of a new leader.
    Election,
    /// A new log start, a change of the voters, or a command of the control partition.
    Upkeep,
    /// What clients write.
    Records,
}

impl RoomFor {
    /// The purpose of an entry. `records` says whether the commands in this log are written by clients.
    pub fn entry(kind: Kind, records: bool) -> RoomFor {
        match kind {
            Kind::Noop => RoomFor::Election,
            Kind::Command if !records => RoomFor::Upkeep,
            Kind::SetLogStart | Kind::ConfChange | Kind::ConfChangeV2 | Kind::Loss | Kind::Tiered => {
                RoomFor::Upkeep
            }
            Kind::Batch | Kind::Command => RoomFor::Records,
        }
    }
}

/// The disk has no room; nothing changed.
#[derive(Debug, thiserror::Error)]
#[error("not enough disk space for {bytes} bytes: {source}")]
pub struct NoSpace {
    /// How many bytes were asked for.
    pub bytes: u64,
    /// The system's error.
    #[source]
    pub source: io::Error,
}

impl Log {
    /// Reserves room for entries of this total size, headers included. It comes after everything that was reserved before, and
    /// leaves the reserve for more urgent entries.
    ///
    /// If the entries do not fit into the active segment, the next one is made large enough. If that is still being created,
    /// the entries wait in memory. A reservation that is not used before the next plan expires.
    ///
    /// # Errors
    /// There is no room; nothing changed.
    pub fn reserve(&mut self, bytes: u64, what: RoomFor) -> Result<(), NoSpace> {
        self.take_room(bytes, what)?;
        self.reserved += bytes;
        Ok(())
    }

    /// Whether there is room for records of this size.
    pub fn has_room(&mut self, bytes: u64) -> bool {
        self.take_room(bytes, RoomFor::Records).is_ok()
    }

    /// Whether entries wait because the disk is full.
    pub fn waits_for_room(&self) -> bool {
        self.active.full && !self.waiting.is_empty()
    }

    /// Writes the entries that wait for room, if there is some now.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub fn write_again(&mut self) -> Result<(), Fatal> {
        if self.waits_for_room() { self.advance() } else { Ok(()) }
    }

    /// How much room is kept for the first entries of new leaders. A log without records has only a small file.
    pub(super) fn room_for_elections(&self) -> u64 {
        (LOG_SPARE_BYTES / 2).min(self.active.allocated() / 4)
    }

    fn take_room(&mut self, bytes: u64, what: RoomFor) -> Result<(), NoSpace> {
        let limit = self.limit();
        let spare = match what {
            RoomFor::Election => 0,
            RoomFor::Upkeep => self.room_for_elections(),
            RoomFor::Records => LOG_SPARE_BYTES,
        };
        let needed = self.waiting_bytes + self.reserved + bytes + spare;
        let end = self.active.contents.end + needed;
        let refused = |source| NoSpace { bytes, source };
        if self.waits_for_room() {
            return Err(refused(io::ErrorKind::StorageFull.into()));
        }
        if end <= self.active.allocated() {
            return Ok(());
        }
        if end <= limit || self.active.contents.is_empty() {
            return self.active.reserve(end, limit).map_err(refused);
        }
        self.active.reserve(limit, limit).map_err(refused)?;
        match &mut self.next {
            Next::Ready(next) => {
                let end = (SEGMENT_HEADER_BYTES + needed).min(limit.max(SEGMENT_HEADER_BYTES + bytes));
                match next.reserve(&*self.fs, end) {
                    // Another program has deleted the file, so a job creates it again.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => self.next = Next::None,
                    reserved => reserved.map_err(refused)?,
                }
                Ok(())
            }
            Next::Refused { .. } => Err(refused(io::ErrorKind::StorageFull.into())),
            Next::None | Next::Preparing => Ok(()),
        }
    }
}

impl Prepared {
    /// Reserves disk space up to `end`.
    fn reserve(&mut self, fs: &dyn Fs, end: u64) -> io::Result<()> {
        if end > self.allocated {
            let file = fs.open(&self.path, OpenMode::ReadWrite)?;
            let length = file.len()?;
            if end > length {
                file.allocate(end)?;
            }
            self.allocated = end.max(length);
        }
        Ok(())
    }
}
