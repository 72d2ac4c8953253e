//! Where each entry ends, from the last committed one on. Raft may still truncate entries after that, and then continues from
//! one of these ends.

use caudal_broker_base::ids::Index;

use super::Recovered;
use crate::reader::ReadError;
use crate::{EntryEnd, PartitionMeta, Tip};

/// The end of each entry, from [`PartitionMeta::known_commit`] to the last, according to its header.
///
/// # Errors
/// An entry is damaged but in none of the holes: an `.idx` file was trusted instead of its frame.
pub(super) fn entry_ends(recovered: &Recovered, meta: &PartitionMeta) -> Result<Vec<EntryEnd>, ReadError> {
    let (start, last) = (meta.start(), recovered.last_index);
    let before = end_of(&Tip::before(&start));
    let known = meta.known_commit().min(last);
    let (mut entry_ends, mut next) = (Vec::new(), known);
    if known < start.first_index {
        (entry_ends, next) = (vec![before], start.first_index);
    }
    let reader = recovered.log.reader();
    while next <= last {
        let hole = recovered.holes.iter().find(|hole| hole.has(next));
        let ahead = recovered.holes.iter().map(|hole| hole.first_index).filter(|first| *first > next).min();
        let end = hole.map_or(ahead.unwrap_or(last.next()), |hole| hole.last_index.next()).min(last.next());
        match (reader.entry_ends(next, end), hole) {
            (Ok(read), _) if Index(next.0 + read.len() as u64) == end => entry_ends.extend(read),
            // Its header is damaged too. The entry ends where the next intact one begins.
            (_, Some(hole)) => {
                let append_time = entry_ends.last().copied().unwrap_or(before).append_time;
                let damaged = EntryEnd { next_offset: hole.next_offset, append_time, chain: None };
                entry_ends.extend(std::iter::repeat_n(damaged, (end.0 - next.0) as usize));
            }
            (Ok(_), None) => return Err(ReadError::DamagedEntry { index: next }),
            (Err(error), None) => return Err(error),
        }
        next = end;
    }
    // The log continues from here, even after a damaged entry.
    if let Some(last) = entry_ends.last_mut() {
        *last = end_of(&recovered.tip());
    }
    Ok(entry_ends)
}

fn end_of(tip: &Tip) -> EntryEnd {
    EntryEnd { next_offset: tip.next_offset, append_time: tip.append_time, chain: Some(tip.chain) }
}

impl Recovered {
    /// The number of the segment with an entry.
    pub(super) fn segment_of(&self, index: Index) -> u64 {
        let segments = self.log.shared.segments();
        segments.sealed_at(index).map_or(self.log.active.sequence, |sealed| sealed.header.sequence)
    }

    fn tip(&self) -> Tip {
        Tip {
            index: self.last_index,
            term: self.last_term,
            next_offset: self.next_offset,
            append_time: self.append_time,
            chain: self.chain,
        }
    }
}
