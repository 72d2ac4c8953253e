//! GetShardIterator and GetRecords, and the read that subscriptions share with them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::skip_accepted_loss;
use caudal_broker_api::{Boxed, RequestContext};
use caudal_proto::v1::list_offsets_item::At;
use caudal_proto::v1::{self, Reason};
use tokio::time::timeout;

use crate::error::{Error, Kind, Result, check};
use crate::generations::Shard;
use crate::limits::{FETCH_BYTES, FETCHES_MAX, GET_RECORDS_MAX, INLINE_BYTES_MAX, RESPONSE_BYTES_MAX};
use crate::names::{Token, shard_id};
use crate::operations::{Call, Reply};
use crate::page::Page;
use crate::position::{self, Position};
use crate::stream::{Stream, Streams, by_id, importing};
use crate::wire::{Encoding, ITEM, Writer};

pub(crate) async fn get_iterator(call: Call) -> Result<Reply> {
    let fields =
        ["ShardIteratorType", "StartingSequenceNumber", "Timestamp"].map(|name| call.request.get(name));
    let (topic, mut out) = (call.topic().await?, call.writer());
    out.text("ShardIterator", &iterator(position::resolve(&call, &topic, fields).await?));
    Ok(out.into())
}

pub(crate) async fn get_records(call: Call) -> Result<Reply> {
    let (topic, [shard, offset], epoch) = Token::Iterator.read(call.request.get("ShardIterator"))?;
    let from = Position { topic, shard, offset: offset.cast_signed(), epoch };
    let read = Read {
        from,
        limit: call
            .limit("Limit", GET_RECORDS_MAX)
            .map_err(|error| Error { kind: Kind::InvalidArgument, ..error })?,
        fetches: FETCHES_MAX,
        wait_ms: 0,
        encoding: call.request.encoding,
    };
    let mut page = read.page(&call.streams).await?;
    if !page.is_last {
        page.out.text("NextShardIterator", &iterator(page.next));
    }
    Ok(page.out.into())
}

fn iterator(position: Position) -> String {
    Token::Iterator.encode(position.topic, [position.shard, position.offset.unsigned_abs()], position.epoch)
}

#[derive(Clone, Copy)]
pub(crate) struct Read {
    pub(crate) from: Position,
    pub(crate) limit: usize,
    /// How many fetches may fill the page.
    pub(crate) fetches: u32,
    pub(crate) wait_ms: u32,
    pub(crate) encoding: Encoding,
}

impl Read {
    /// A response with `Records`, `MillisBehindLatest`, and `ChildShards` at the end of a closed shard.
    pub(crate) fn page(mut self, streams: &Streams) -> Boxed<'_, Result<Page>> {
        Box::pin(async move {
            let (stream, shard, fetched) = loop {
                let (stream, shard) = streams.shard(self.from.topic, self.from.shard).await?;
                self.from.offset = self.from.offset.max(shard.start);
                let mut fetched = self.fetch(streams, &stream, &shard, self.limit * 1024).await?;
                match check(fetched.error.take()) {
                    Ok(()) => break (stream, shard, fetched),
                    Err(error) if error.is_growth() => drop(streams.open_grown(&stream.topic).await?),
                    Err(error)
                        if error.reason == Reason::OffsetOutOfRange
                            && self.from.offset < fetched.log_start =>
                    {
                        self.from.offset = fetched.log_start
                    }
                    Err(error)
                        if error.reason == Reason::OffsetOutOfRange && stream.topic.config.importing =>
                    {
                        return Err(importing(&stream.topic));
                    }
                    Err(error) => return Err(error),
                }
            };
            let (end, stable) = (shard.end.unwrap_or(i64::MAX), fetched.last_stable_offset);
            let mut page = self.collect(streams, &stream, &shard, fetched).await?;
            page.is_last = page.next.offset >= end;
            let is_behind = page.next.offset < stable.min(end);
            let behind_ms = if is_behind { unread_age_ms(streams, &shard, &page).await } else { 0 };
            page.out.end().number("MillisBehindLatest", behind_ms);
            if page.is_last {
                write_children(&mut page.out, &stream, shard);
            }
            Ok(page)
        })
    }

    /// Fills a page from the first fetch and from further ones. If one of those fails, the next request reports it.
    async fn collect(
        mut self,
        streams: &Streams,
        stream: &Stream,
        shard: &Shard,
        mut fetched: v1::FetchResult,
    ) -> Result<Page> {
        let (end, mut bytes) = (shard.end.unwrap_or(i64::MAX), 0);
        let mut page = Page::new(self.encoding, self.from, shard.numbering_in(self.from.epoch), self.limit);
        for round in 1..=self.fetches {
            let before = page.records;
            bytes += fetched.batches.iter().map(Bytes::len).sum::<usize>();
            page = fill(&streams.context, page, fetched.batches, end).await?;
            page.next.offset = fetched.next_offset.unwrap_or(page.next.offset);
            // A fetch without records has met a quota, or as many aborted records as one request may read.
            let has_more = page.records > before && page.next.offset < fetched.last_stable_offset.min(end);
            let Some(missing) = page.missing_bytes(bytes).filter(|_| has_more && round < self.fetches) else {
                break;
            };
            // A request that waits for the client's memory budget is not counted in it, so it must not hold a page.
            if let Some(slot) = streams.context.slot()
                && timeout(Duration::ZERO, slot.builds(page.out.bytes())).await.is_err()
            {
                break;
            }
            self.from = page.next;
            fetched =
                match self.fetch(streams, stream, shard, missing.max(FETCH_BYTES.start() << round)).await {
                    Ok(more) if more.error.is_none() => more,
                    _ => break,
                };
        }
        Ok(page)
    }

    async fn fetch(
        &self,
        streams: &Streams,
        stream: &Stream,
        shard: &Shard,
        bytes: usize,
    ) -> Result<v1::FetchResult> {
        let Position { topic, offset, .. } = self.from;
        if shard.end.is_some_and(|end| offset >= end) {
            return Ok(v1::FetchResult::default());
        }
        let item = v1::FetchItem {
            topic: Some(by_id(topic)),
            partition: Some(shard.partition),
            offset,
            ..Default::default()
        };
        let request = v1::FetchRequest {
            items: vec![item],
            max_bytes: bytes.clamp(*FETCH_BYTES.start(), *FETCH_BYTES.end()) as u32,
            max_wait_ms: self.wait_ms,
            min_bytes: 1,
            format: v1::FetchFormat::Batches.into(),
            isolation: v1::Isolation::Committed.into(),
        };
        // The shard may have been closed meanwhile, and must not return the records of its children.
        let context = streams.context.with_partition_count(stream.topic.partition_count());
        let mut result = context
            .relay_fetch(request, streams.time_left())
            .await?
            .results
            .pop()
            .ok_or(Refusal::TimedOut)?;
        skip_accepted_loss(&mut result);
        Ok(result)
    }
}

async fn fill(context: &RequestContext, page: Page, batches: Vec<Bytes>, end: i64) -> Result<Page> {
    let (from, count) = (page.next.offset, page.wanted_records());
    if let Some(records) = context.inflated_batches().quick_page(&batches, from, count, INLINE_BYTES_MAX) {
        return page.filled(records.into_iter().map(Ok), end);
    }

    if let Some(slot) = context.slot() {
        slot.builds(RESPONSE_BYTES_MAX).await;
    }
    let inflated = Arc::clone(context.inflated_batches());
    context.offload(move || page.filled(inflated.page(&batches, from, count), end)).await?
}

/// 0 only if nothing but aborted records and transaction markers remain.
async fn unread_age_ms(streams: &Streams, shard: &Shard, page: &Page) -> u64 {
    let now_ms = streams.context.clock().now().wall_ms;
    let unread_ms = match page.unread_ms.filter(|ms| *ms >= 0) {
        Some(ms) => ms,
        None => match streams.offset(page.next.topic, shard.partition, At::Offset(page.next.offset)).await {
            Ok(found) if found.append_time_ms < 0 => return 0,
            Ok(found) => found.append_time_ms,
            Err(_) => now_ms,
        },
    };
    (now_ms - unread_ms).max(1).unsigned_abs()
}

fn write_children(out: &mut Writer, stream: &Stream, shard: Shard) {
    out.list("ChildShards");
    for child in shard.children.filter_map(|number| stream.generations.shard(number)) {
        child.write_hash_range(out.object(ITEM).ascii("ShardId", &shard_id(child.number)));
        out.list("ParentShards");
        for parent in child.parents {
            out.ascii(ITEM, &shard_id(parent));
        }
        out.end().end();
    }
    out.end();
}
