//! Reads a key's records or a whole topic through any broker, and resumes at another broker after a failure.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::v1;
use caudal_proto::v1::read_service_client::ReadServiceClient;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt as _;

use super::VersionedRecord;
use crate::client::Client;
use crate::config::READ_SILENCE_MAX;
use crate::error::{Error, ErrorKind};
use crate::incoming::Incoming;
use crate::{Reason, clock, retry};

/// The settings of a [`TopicReader`]. By default it reads from the oldest record, and ends when it has caught up.
#[derive(Debug, Clone)]
#[must_use]
pub struct TopicReaderBuilder {
    client: Client,
    request: v1::ReadRequest,
    max_records: Option<u64>,
}

impl TopicReaderBuilder {
    pub(super) fn new(client: Client, topic: &str, key: Option<Bytes>) -> TopicReaderBuilder {
        let request = v1::ReadRequest { topic: topic.to_owned(), key, ..Default::default() };
        TopicReaderBuilder { client, request, max_records: None }
    }

    /// Begins with the newest record, and reads backwards. It excludes `follow` and `start_at_end`.
    pub fn newest_first(mut self) -> Self {
        self.request.newest_first = true;
        self
    }

    /// Waits for new records after catching up.
    pub fn follow(mut self) -> Self {
        self.request.follow = true;
        self
    }

    /// Leaves out the existing records, unless there is a cursor.
    pub fn start_at_end(mut self) -> Self {
        self.request.start_at_end = true;
        self
    }

    /// Continues after the batch that had this [cursor](ReadBatch::cursor).
    pub fn cursor(mut self, cursor: impl Into<String>) -> Self {
        self.request.cursor = cursor.into();
        self
    }

    /// Ends after this many records.
    pub fn max_records(mut self, count: u64) -> Self {
        self.max_records = Some(count);
        self
    }

    /// The reader. It connects with its first read, which also reports invalid settings.
    pub fn build(self) -> TopicReader {
        TopicReader {
            client: self.client,
            topic: self.request.topic.as_str().into(),
            request: self.request,
            records_left: self.max_records,
            stream: None,
            unread: None,
            caught_up: false,
        }
    }
}

/// The records of one response, and the state of the read after them.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ReadBatch {
    /// In offset order within each partition. A batch without records reports progress.
    pub records: VecDeque<VersionedRecord>,
    /// The position after these records, for [`TopicReaderBuilder::cursor`]. It is opaque, and valid at every broker.
    pub cursor: String,
    /// All records that were committed before the read began have been returned. It stays set.
    pub caught_up: bool,
    /// Only open transactions keep the read from catching up. It continues when they end.
    pub held_back: bool,
    /// Compaction may have removed tombstones before the read reached them. State that is built from the records must be
    /// rebuilt by a read without a cursor.
    pub missed_tombstones: bool,
}

/// Committed records of one key or of a topic, without a consumer group. See [`Client::history`].
///
/// If its broker fails, it continues at another one, without a gap or a repeat.
pub struct TopicReader {
    client: Client,
    topic: Arc<str>,
    /// Its cursor is that of the last response.
    request: v1::ReadRequest,
    records_left: Option<u64>,
    /// With its broker's address.
    stream: Option<(String, Incoming<v1::ReadResponse>)>,
    /// The rest of a batch that [`TopicReader::next`] has begun.
    unread: Option<ReadBatch>,
    caught_up: bool,
}

impl fmt::Debug for TopicReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicReader").field("request", &self.request).finish_non_exhaustive()
    }
}

impl TopicReader {
    /// The next record; `None` at the end. It is cancel safe.
    ///
    /// # Errors
    /// See [`TopicReader::next_batch`].
    pub async fn next(&mut self) -> Result<Option<VersionedRecord>, Error> {
        while let Some(mut batch) = self.next_batch().await? {
            if let Some(record) = batch.records.pop_front() {
                self.unread = Some(batch);
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// The next batch; `None` at the end. It is cancel safe, and can be called again after an error.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] if the topic does not exist or is deleted; `Invalid` for a cursor of another topic, or of a
    /// deleted one; `OutOfRange` if retention has deleted unread records; `Damaged`; `Denied`; or a retriable error that has
    /// lasted for the request timeout.
    pub async fn next_batch(&mut self) -> Result<Option<ReadBatch>, Error> {
        if let Some(batch) = self.unread.take() {
            return Ok(Some(batch));
        }
        if self.records_left == Some(0) || (self.caught_up && !self.request.follow) {
            self.stream = None;
            return Ok(None);
        }

        let response = self.receive_with_retries().await?;
        self.request.cursor.clone_from(&response.cursor);
        self.caught_up |= response.caught_up;
        if let Some(left) = &mut self.records_left {
            *left = left.saturating_sub(response.records.len() as u64);
        }

        let records = response.records.into_iter().map(|stored| VersionedRecord::new(&self.topic, stored));
        Ok(Some(ReadBatch {
            records: records.collect(),
            cursor: response.cursor,
            caught_up: self.caught_up,
            held_back: response.held_back && !self.caught_up,
            missed_tombstones: response.missed_tombstones,
        }))
    }

    async fn receive_with_retries(&mut self) -> Result<v1::ReadResponse, Error> {
        let mut deadline = None;
        let mut round = 0;
        loop {
            let was_open = self.stream.is_some();
            let error = match self.receive().await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if let Some((address, _)) = self.stream.take() {
                self.client.doubt(&address);
            }

            // A stream ends with its login.
            let is_expired = was_open && error.reason() == Some(Reason::NotAuthenticated);
            let wait = retry::backoff(round, clock::random());
            let deadline = *deadline.get_or_insert(clock::now() + self.client.config().request_timeout);
            if !(error.is_retriable() || is_expired) || clock::now() + wait >= deadline {
                return Err(error);
            }
            sleep(wait).await;
            round += 1;
        }
    }

    async fn receive(&mut self) -> Result<v1::ReadResponse, Error> {
        let (address, responses) = match &mut self.stream {
            Some(stream) => stream,
            closed => {
                let max_records = self.records_left.unwrap_or(0);
                closed.insert(
                    open(&self.client, &v1::ReadRequest { max_records, ..self.request.clone() }).await?,
                )
            }
        };

        let lost = |what: String| Error::new(ErrorKind::Unreachable, format!("{address} {what}"));
        match timeout(READ_SILENCE_MAX, responses.next()).await {
            Ok(Some(response)) => response.map_err(|status| Error::status(address, status)),
            Ok(None) => Err(lost("has closed a read before its end".to_owned())),
            Err(_) => Err(lost(format!("has sent nothing for {READ_SILENCE_MAX:?}"))),
        }
    }
}

/// Opens a stream at the most promising broker. It has a connection of its own, so an unread stream delays no other call.
async fn open(
    client: &Client,
    request: &v1::ReadRequest,
) -> Result<(String, Incoming<v1::ReadResponse>), Error> {
    let address = client.known_addresses().into_iter().next();
    let address = address.ok_or_else(|| Error::new(ErrorKind::Unreachable, "no broker address is known"))?;
    let opening = client.open(&address, "read stream", |channel| {
        Incoming::open(channel, |channel| async {
            ReadServiceClient::new(channel).read(request.clone()).await
        })
    });

    let responses = opening.await.inspect_err(|_| client.doubt(&address))?;
    Ok((address, responses))
}
