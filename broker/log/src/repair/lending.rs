//! Reads what another replica needs for its repair. This log may be damaged too, in other places.

use std::io;

use caudal_broker_base::ids::{Index, PartitionId};
use caudal_broker_base::mark;

use super::Stretch;
use super::sources::Sources;
use crate::producers::{ProducerFold, ProducerFrame};
use crate::{Entry, FRAME_HEADER_BYTES, Reader, SegmentHeader, footer, paths};

/// The result of [`Reader::lend`].
#[derive(Debug, PartialEq, Eq)]
pub enum Loan {
    /// At least the first requested entry, and the chain value before it.
    Entries { prev: u32, entries: Vec<Entry> },
    /// Every requested entry up to this one is damaged here.
    DamagedTo(Index),
}

impl Reader {
    /// Reads about `max_bytes` of the entries from `first` to `last`. `stretch` contains the first. Entries that the log has
    /// deleted since `stretch` was taken look damaged, so the caller must check its start again.
    ///
    /// # Errors
    /// The file system fails, or the segment has changed since `stretch` was taken.
    pub fn lend(
        &self,
        stretch: &Stretch,
        (first, last): (Index, Index),
        max_bytes: usize,
    ) -> io::Result<Loan> {
        let segments = self.shared().segments();
        let loan = match self.chained_entries(first, last.next(), max_bytes) {
            Ok((Some(prev), entries)) => return Ok(Loan::Entries { prev, entries }),
            Ok(_) => return Err(io::Error::other("the entries were truncated")),
            // To an ordinary read, the entries of a missing first segment are not damaged, but below the log's start.
            Err(_) => self.salvage(stretch, (first, last), max_bytes)?,
        };
        // A file that was truncated, deleted or replaced meanwhile looks damaged, and that must not count towards a loss.
        let is_unchanged = std::sync::Arc::ptr_eq(&segments, &self.shared().segments());
        if is_unchanged || matches!(loan, Loan::Entries { .. }) {
            return Ok(loan);
        }
        Err(io::Error::other("the segments have changed"))
    }

    /// Scans the whole file. An ordinary read also fails for intact entries that closely follow a damaged header.
    fn salvage(
        &self,
        stretch: &Stretch,
        (first, last): (Index, Index),
        max_bytes: usize,
    ) -> io::Result<Loan> {
        let mut sources = Sources::open(self.shared(), stretch)?;
        let Some((prev, entry)) = sources.entry(first, None)? else {
            return Ok(Loan::DamagedTo(sources.run_with(first).1.min(last)));
        };
        mark!("repair: an entry after a damaged header is lent");
        let mut bytes = entry.payload.len();
        let mut entries = vec![entry];
        for index in first.0 + 1..=last.min(stretch.goal.index).0 {
            if bytes >= max_bytes {
                break;
            }
            let Some((_, entry)) = sources.entry(Index(index), None)? else { break };
            bytes += FRAME_HEADER_BYTES + entry.payload.len();
            entries.push(entry);
        }
        Ok(Loan::Entries { prev, entries })
    }

    /// The batches that producers may still retry at the log's stored start; `None` if their file is damaged.
    pub fn producers_at_start(&self, partition: PartitionId, generation: u64) -> Option<Vec<ProducerFrame>> {
        Some(self.first_producers(partition, generation)?.retriable_batches())
    }

    pub(crate) fn first_producers(&self, partition: PartitionId, generation: u64) -> Option<ProducerFold> {
        let shared = self.shared();
        if !shared.fs.exists(&paths::index_path(&shared.dir, 0)).ok()? {
            return Some(ProducerFold::default());
        }
        let header = SegmentHeader { partition, generation, sequence: 0 };
        Some(footer::read(&*shared.fs, &shared.dir, &header)?.producers)
    }
}
