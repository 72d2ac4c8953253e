//! Lookups in partitions whose oldest records are only in the remote store.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::{Reader, TermEnd};
use caudal_broker_runtime::remote::cold::Lookup;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_proto::v1::list_offsets_item::At;
use futures_util::future::join_all;

use super::{PartitionHandle, Time};
use crate::RequestContext;
use crate::limits::OMITTED_OFFSETS_DOWNLOADED_MAX;

impl From<Time> for Lookup {
    fn from(time: Time) -> Lookup {
        match time {
            Time::Since(timestamp) => Lookup::Since(timestamp),
            Time::Newest => Lookup::Newest,
        }
    }
}

impl PartitionHandle {
    /// The first offset on this broker's disk.
    pub fn local_start(&self) -> Offset {
        self.0.reader().map_or(Offset(0), |reader| reader.local_start()).max(self.log_start())
    }

    /// The offset after the uploaded records; `None` if the topic is not tiered, or nothing was uploaded.
    pub fn remote_end(&self) -> Option<Offset> {
        let head = self.0.reader()?.head().filter(|_| self.0.config().tiering.enabled)?;
        Some(head.link.end).filter(|end| end.0 > 0)
    }
}

impl RequestContext {
    /// Starts the remote part of [`RequestContext::offset_by_time`], so that a request's partitions wait for the store together.
    pub fn start_search(&self, partition: &PartitionHandle, time: Time) {
        drop(partition.0.reader().map(|reader| self.readers.cold().look_up(&reader, time.into())));
    }

    /// The same for the items of `ListOffsets`.
    pub(crate) async fn prepare_lookups(&self, items: Vec<(Arc<PartitionView>, At)>) {
        let mut headers = Vec::new();
        for (view, at) in items.into_iter().filter(|(view, _)| view.state().ready) {
            match (at, view.reader()) {
                (At::TimestampMs(ms), _) => self.start_search(&PartitionHandle(view), Time::Since(ms)),
                (At::Offset(from), Some(reader)) => {
                    // A consumer has no lag if only markers and aborted records remain, which takes the records to tell.
                    let is_near_end =
                        view.high_watermark().0.saturating_sub(from) <= OMITTED_OFFSETS_DOWNLOADED_MAX;
                    headers.extend(self.readers.cold().prepare_lag(&reader, Offset(from), is_near_end));
                }
                _ => {}
            }
        }
        join_all(headers).await;
    }

    /// Fetches the sparse ranges of recovered partitions, whose skipped offsets would count as billions of records.
    pub(crate) async fn prepare_record_counts(&self) {
        if !self.views.catalog().uses_store() {
            return;
        }
        let mut views = self.views.all();
        views.retain(|view| {
            view.reader().and_then(|it| it.head()).is_some_and(|head| head.adopted_end > view.log_start())
        });
        self.prepare_lookups(views.into_iter().map(|view| (view, At::Offset(0))).collect()).await;
    }

    /// The end of a term, given its end in the local segments.
    pub(super) async fn end_of_term(
        &self,
        reader: &Reader,
        term: Term,
        local: Option<TermEnd>,
    ) -> Result<Option<TermEnd>, Refusal> {
        if local.is_some_and(|end| end.next_offset > reader.local_start()) {
            return Ok(local);
        }
        let remote = self.readers.cold().look_up(reader, Lookup::EndOfTerm(term)).await?;
        Ok(remote
            .map(|(next_offset, term)| TermEnd { term: Term(term.cast_unsigned()), next_offset })
            .or(local))
    }
}
