//! Reads one page of a key's history, newest first. The leaders do the search, with the topic's index if it has one.

use bytes::Bytes;
use caudal_broker_api::access::Operation;
use caudal_proto::batch::{self, Builder, Codec, Headers, INFLATE_BYTES_MAX, Record};
use caudal_proto::v1::{self, PartitionError};
use http::StatusCode;
use tokio::time::timeout;

use super::decode::{Decoded, Decoder};
use super::failed;
use crate::call::Call;
use crate::limits::{READ_PATIENCE, RECORDS_PER_PAGE, SCAN_BYTES, SCAN_MS};
use crate::reply::Failure;

#[derive(Default)]
pub(crate) struct History {
    /// Each with its partition.
    pub records: Vec<(i32, Record)>,
    /// The key and the value of each record.
    pub decoded: Vec<[Decoded; 2]>,
    /// Where the next page begins.
    pub cursor: String,
    pub end: End,
    pub elapsed_ms: u64,
}

/// Why a page ends. Only [`End::Start`] shows that there are no older records.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum End {
    /// Every partition was searched to its start.
    Start,
    FullPage,
    /// The budget of time or bytes ran out.
    #[default]
    Stopped,
    Failed(Failure),
}

impl History {
    /// Fails if the search cannot begin or continue. After any other error, the page has the records that were found before it.
    pub(crate) async fn read(call: &Call, key: Bytes, cursor: &str) -> Result<History, Failure> {
        let topic = call.topics(Operation::Read).topic_by_name(&call.topic)?;
        let turn = call.turns.take_for_search().await?;
        let clock = call.context.clock();
        let started_ms = clock.now().mono_ms;

        let mut history = History { cursor: cursor.to_owned(), ..History::default() };
        history.end = match history.fill(call, key).await {
            // For example, the cursor is invalid.
            Err(failure) if failure.status.is_client_error() => return Err(failure),
            end => end.unwrap_or_else(End::Failed),
        };
        history.elapsed_ms = clock.now().mono_ms - started_ms;

        let decoder = Decoder::for_topic(&call.context, &topic).await;
        let decoding = tokio::task::spawn_blocking(move || {
            history.decoded = match decoder {
                Some(decoder) => decoder.page(&history.records),
                None => history.records.iter().map(|_| [None, None]).collect(),
            };
            // The work continues if the browser disconnects, so it keeps the turn.
            drop(turn);
            history
        });
        decoding.await.map_err(failed)
    }

    async fn fill(&mut self, call: &Call, key: Bytes) -> Result<End, Failure> {
        let request = v1::ReadRequest {
            topic: call.topic.clone(),
            key: Some(key),
            newest_first: true,
            cursor: self.cursor.clone(),
            ..Default::default()
        };
        let context = call.topics(Operation::Read);
        let mut read = patiently(context.begin_topic_read(request)).await?;

        let clock = context.clock();
        let deadline_us = clock.micros() + 1000 * SCAN_MS;
        let mut bytes = 0;
        // The deadline does not interrupt a response, so that every page advances the cursor.
        while bytes < SCAN_BYTES && clock.micros() < deadline_us {
            let response = patiently(read.next_response(RECORDS_PER_PAGE - self.records.len())).await?;
            bytes += response.records.iter().flat_map(|stored| &stored.record).map(size).sum::<usize>();
            let records: Result<Vec<_>, _> = response.records.into_iter().map(convert).collect();
            self.records.extend(records.map_err(failed)?);
            self.cursor = response.cursor;

            if response.caught_up {
                return Ok(End::Start);
            }
            if self.records.len() == RECORDS_PER_PAGE {
                return Ok(End::FullPage);
            }
        }
        Ok(End::Stopped)
    }
}

/// The broker waits for a leader longer than a page can.
async fn patiently<T>(step: impl Future<Output = Result<T, PartitionError>>) -> Result<T, Failure> {
    let late = |_| {
        let message = format!("a partition's leader did not respond within {} s", READ_PATIENCE.as_secs());
        Failure::new(StatusCode::SERVICE_UNAVAILABLE, message)
    };
    Ok(timeout(READ_PATIENCE, step).await.map_err(late)??)
}

fn size(record: &v1::Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|header| 2 + header.key.len() + length(&header.value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// The record as a fetch returns it, with its partition.
fn convert(stored: v1::StoredRecord) -> Result<(i32, Record), batch::Error> {
    let v1::Record { key, value, headers, timestamp_ms, .. } = stored.record.unwrap_or_default();

    // `Headers` can only be read from a batch.
    let mut builder = Builder::new();
    builder.push(0, None, None, headers.iter().map(|header| (&*header.key, header.value.as_deref())))?;
    let carrier =
        batch::records(&builder.finish(Codec::None, None)?, INFLATE_BYTES_MAX)?.next().transpose()?;
    let headers = carrier.map_or_else(Headers::default, |carrier| carrier.headers);

    let timestamp = timestamp_ms.unwrap_or(-1);
    Ok((stored.partition, Record { offset: stored.offset, timestamp, key, value, headers }))
}
