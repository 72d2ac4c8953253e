//! Offsets by time and by term, and the ages of records, in the remote store.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Reader;
use caudal_broker_tiered::{Group, Objects};
use caudal_proto::sparse::SparseRange;

use super::limits::AGE_WAIT;
use super::{Cold, History, OnMiss, until_done};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lookup {
    /// The first record whose timestamp is at or after this.
    Since(i64),
    /// The first record with the largest timestamp.
    Newest,
    EndOfTerm(Term),
    /// The start of the first object that has a batch which was appended at or after this time.
    AppendedSince(i64),
}

/// An offset with its timestamp. For [`Lookup::EndOfTerm`], with the newest term up to the requested one.
pub type Found = Option<(Offset, i64)>;

impl History {
    /// `None` if all records from `from` on are local.
    fn cold_from(reader: &Reader, from: Offset) -> Option<History> {
        History::of(reader).filter(|history| from.max(history.log_start) < history.local_start)
    }

    fn look_up(&self, objects: Objects<'_>, lookup: Lookup) -> Result<Found, caudal_broker_tiered::Error> {
        let History { head, log_start, .. } = *self;
        match lookup {
            Lookup::Since(timestamp) => objects.offset_for_time(&head, log_start, timestamp),
            Lookup::AppendedSince(time) => {
                let point = objects.retention_point(&head, log_start, Some(time), None)?;
                Ok(point.oldest_append_time.map(|appended| (point.log_start, appended)))
            }
            Lookup::Newest => objects.newest_record(&head, log_start),
            Lookup::EndOfTerm(term) => Ok(objects
                .end_of_term(&head, log_start, term)?
                .map(|end| (end.next_offset, end.term.0.cast_signed()))),
        }
    }
}

impl Cold {
    /// Starts to search at least the offsets below the current local start. The search continues if the future is dropped.
    ///
    /// # Errors
    /// `RemoteUnavailable`, also for an unreadable object that may hold the result: to skip it would skip records.
    pub fn look_up(
        self: &Arc<Self>,
        reader: &Reader,
        lookup: Lookup,
    ) -> impl Future<Output = Result<Found, Refusal>> + Send + use<> {
        let may_match = |History { head, .. }: &History| match lookup {
            Lookup::Since(timestamp) => timestamp <= head.link.max_timestamp,
            Lookup::EndOfTerm(term) => term < head.link.term,
            Lookup::AppendedSince(time) => time <= head.link.append_time,
            Lookup::Newest => true,
        };
        let (cold, history) = (Arc::clone(self), History::cold_from(reader, Offset(0)).filter(may_match));
        let found = until_done(move || {
            let Some(history) = history else { return Ok(None) };
            let key = (history.partition, (history.head.link.object, history.log_start, lookup));
            cold.get(&cold.lookups, key, OnMiss::Download, move |objects| history.look_up(objects, lookup))
        });
        async {
            found.await.map_err(|refusal| match refusal {
                Refusal::ObjectDamaged { why, .. } => Refusal::RemoteUnavailable { why },
                other => other,
            })
        }
    }

    /// Fetches the headers for `record_at` and [`Cold::sparse_ranges`], but waits only briefly. `None` if they need none.
    pub fn prepare_lag(
        self: &Arc<Self>,
        reader: &Reader,
        from: Offset,
        with_records: bool,
    ) -> Option<impl Future<Output = ()> + Send + use<>> {
        let (cold, history) = (Arc::clone(self), History::cold_from(reader, from)?);
        let from = from.max(history.log_start);
        let header = until_done(move || {
            let newest = cold.index(&history, Group::of(&history.head), OnMiss::Download);
            let own = match with_records {
                true => cold.chunk_at(&history, from, OnMiss::Download).map(drop),
                false => cold.header_at(&history, from, OnMiss::Download).1.map(drop),
            };
            own.and(newest)
        });
        Some(async { drop(tokio::time::timeout(AGE_WAIT, header).await) })
    }

    /// The first record from an offset on and its append time, as far as cached headers tell; `None` if the offset is local.
    /// With its object's header, the time is that of the first batch of its block.
    pub(crate) fn record_at(&self, reader: &Reader, from: Offset) -> Option<(Offset, i64)> {
        let history = History::cold_from(reader, from)?;
        let from = from.max(history.log_start);
        let (group, header) = self.header_at(&history, from, OnMiss::Report);
        let block = header.ok().and_then(|header| header.blocks.get(header.block_at(from)).copied());
        Some(block.map_or((from, group.link.append_time), |block| {
            (from.max(Offset(block.first)), block.append_time)
        }))
    }

    /// As [`Reader::sparse_ranges`], with those of the remote store if the head's header is cached.
    pub fn sparse_ranges(&self, reader: &Reader, from: Offset) -> Vec<SparseRange> {
        let Some(history) = History::cold_from(reader, from) else { return reader.sparse_ranges(from) };
        let clipped = |range: &SparseRange| SparseRange {
            first_offset: range.first_offset.max(from.0),
            next_offset: range.next_offset.min(history.local_start.0),
            ..*range
        };
        let header = self.index(&history, Group::of(&history.head), OnMiss::Report);
        let remote = header.iter().flat_map(|header| &header.sparse).map(clipped);
        remote
            .filter(|range| range.next_offset - range.first_offset > range.records)
            .chain(reader.sparse_ranges(history.local_start))
            .collect()
    }
}
