//! Writes through `Publish`, at any broker: records with ids, conditional writes, and updates of a key.

mod request;

use caudal_proto::v1::Reason;
use caudal_proto::{methods, v1};

use self::request::Publication;
use crate::client::Client;
use crate::error::{Error, ErrorKind};
use crate::record::{NewRecord, PublishRecord, Record};
use crate::topic_wire::malformed;
use crate::{clock, retry};

/// Where a published record is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecordPosition {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// Whether a record with this id was already stored there, possibly by an earlier attempt of the same call.
    pub is_duplicate: bool,
}

/// The result of a conditional write.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionedWrite {
    /// In the order of the records.
    pub positions: Vec<RecordPosition>,
    /// The version of the last record.
    pub version: String,
}

impl Client {
    /// Writes up to 100,000 records to one topic, and returns their positions when all are committed.
    ///
    /// A record with an [id](NewRecord::id) is stored once, however often it is published. If every record has an id, failed
    /// attempts are retried within the request timeout.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// let payment = caudal_client::NewRecord::to("payments").key("alice").value("12.50").id("pay-1041");
    /// if client.publish([payment]).await?[0].is_duplicate {
    ///     println!("already stored");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// * [`ErrorKind::UnknownOutcome`]: some records may be stored. Those with an id can be published again.
    /// * `Invalid`: a record is not valid, names a partition or another topic, or has the id of a record with another value
    ///   ([`Reason::IdReused`]). In the last case, other records of the call may be stored.
    /// * `Unsupported`: the cluster cannot check ids yet. With [`Reason::CannotCheck`], nothing was written; otherwise an old
    ///   broker has stored the records regardless.
    /// * `NotFound`, `Denied`, or no broker is available.
    pub async fn publish<'a>(
        &self,
        records: impl IntoIterator<Item = impl Into<PublishRecord<'a>>>,
    ) -> Result<Vec<RecordPosition>, Error> {
        match Publication::new(records.into_iter().map(Into::into), None)? {
            Some(publication) => Ok(self.write(publication).await?.positions),
            None => Ok(Vec::new()),
        }
    }

    /// Like [`Client::publish`], for records of one key, which are stored together or not at all. The key's latest record
    /// must have the version `expected`, as [`Client::get`] returns it; with `None`, the key must have no record. The topic
    /// needs `key.index=true`.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
    /// let booking = caudal_client::NewRecord::to("cars").key("car-42").value("alice").id("booking-7");
    /// match client.publish_if(None, [booking]).await {
    ///     Err(error) if error.is_conflict() => println!("taken in version {:?}", error.current_version()),
    ///     written => println!("booked in version {}", written?.version),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// A [conflict](Error::is_conflict), which writes nothing; [`Reason::CannotCheck`] if the topic has no index; or those of
    /// [`Client::publish`].
    pub async fn publish_if<'a>(
        &self,
        expected: Option<&str>,
        records: impl IntoIterator<Item = impl Into<PublishRecord<'a>>>,
    ) -> Result<VersionedWrite, Error> {
        // In the request, an empty version means that the key has no record.
        if expected == Some("") {
            return Err(Error::new(ErrorKind::Invalid, "the expected version is empty"));
        }

        match Publication::new(records.into_iter().map(Into::into), Some(expected.unwrap_or_default()))? {
            Some(publication) => self.write(publication).await,
            None => Err(Error::new(ErrorKind::Invalid, "a conditional write needs at least one record")),
        }
    }

    /// Replaces a key's value with the result of `change`, which receives the latest record, and returns the new value. After
    /// a conflict, it waits, reads the key and calls `change` again, so no concurrent update is lost, and none is applied
    /// twice. To leave the key as it is, return an error. The topic needs `key.index=true`.
    ///
    /// ```no_run
    /// # async fn run(client: caudal_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let counting = client.update("counters", "visits", async |latest| {
    ///     let count: u64 = match latest.and_then(|record| record.value) {
    ///         Some(value) => std::str::from_utf8(&value)?.parse()?,
    ///         None => 0,
    ///     };
    ///     Ok::<_, Box<dyn std::error::Error>>((count + 1).to_string())
    /// });
    /// println!("visit number {}", counting.await?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The error of `change`; the last conflict, if conflicts continue for the request timeout; or those of [`Client::get`] and
    /// [`Client::publish_if`]. After [`ErrorKind::UnknownOutcome`], or if the future is dropped, the update may be stored.
    pub async fn update<V: AsRef<[u8]>, E: From<Error>>(
        &self,
        topic: &str,
        key: impl AsRef<[u8]>,
        mut change: impl AsyncFnMut(Option<Record>) -> Result<V, E>,
    ) -> Result<V, E> {
        let key = key.as_ref();
        let deadline = clock::now() + self.config().request_timeout;
        let mut round = 0;
        loop {
            let (record, version) = self.get(topic, key).await?.map(|it| (it.record, it.version)).unzip();
            let value = change(record).await?;

            // With an id, the retry of a stored write is a duplicate. As a conflict, it would apply the change twice.
            let id = clock::unique_id();
            let record = NewRecord::to(topic).key(key).value(&value).id(&id);
            let Err(error) = self.publish_if(version.as_deref(), [record]).await else { return Ok(value) };

            let wait = retry::backoff(round, clock::random());
            if !error.is_conflict() || clock::now() + wait >= deadline {
                return Err(error.into());
            }
            tokio::time::sleep(wait).await;
            round += 1;
        }
    }

    async fn write(&self, publication: Publication) -> Result<VersionedWrite, Error> {
        let Publication { request, records, ids } = publication;
        let response = if ids == records {
            self.send_with_ids(request).await
        } else {
            self.call(methods::PUBLISH, request).await.map_err(|error| match error.reason() {
                Some(Reason::TimedOut | Reason::Internal) => error.of_kind(ErrorKind::UnknownOutcome),
                _ => error,
            })
        };
        let response = response.map_err(explain_old_broker)?;

        if ids > 0 && !response.ids_checked {
            let message = "the broker stored the records without checking their ids, so they may be duplicates: \
                           upgrade all brokers";
            return Err(Error::new(ErrorKind::Unsupported, message));
        }
        if response.positions.len() != records {
            return Err(malformed("the number of positions differs from the number of records"));
        }

        let position = |it: v1::RecordPosition| RecordPosition {
            partition: it.partition,
            offset: it.offset,
            is_duplicate: it.duplicate,
        };
        let positions = response.positions.into_iter().map(position).collect();
        Ok(VersionedWrite { positions, version: response.version })
    }

    /// Repeats a request whose records all have ids, until its outcome is known or the request timeout has passed.
    async fn send_with_ids(&self, request: v1::PublishRequest) -> Result<v1::PublishResponse, Error> {
        let timeout = self.config().request_timeout;
        let mut last = None;
        let attempts = async {
            let mut round = 0;
            loop {
                let error = match self.call_idempotent_if(true, methods::PUBLISH, request.clone()).await {
                    Err(error) if error.is_retriable() || error.kind() == ErrorKind::UnknownOutcome => error,
                    // Ids are checked first, so no earlier attempt has stored the record that these errors are about.
                    Err(error) if error.is_conflict() || error.reason() == Some(Reason::IdReused) => {
                        return Err(error);
                    }
                    Err(error) if last.is_some() => return Err(in_doubt(error)),
                    outcome => return outcome,
                };

                let wait =
                    retry::backoff(round, clock::random()).max(error.retry_after().unwrap_or_default());
                last = Some(error);
                tokio::time::sleep(wait).await;
                round += 1;
            }
        };

        let outcome = tokio::time::timeout(timeout, attempts).await;
        outcome.unwrap_or_else(|_| {
            let late = || {
                Error::new(ErrorKind::TimedOut, format!("no broker confirmed the write within {timeout:?}"))
            };
            Err(in_doubt(last.unwrap_or_else(late)))
        })
    }
}

fn in_doubt(error: Error) -> Error {
    match error.kind() {
        ErrorKind::UnknownOutcome => error,
        _ => error.of_kind(ErrorKind::UnknownOutcome).followed_by("the records may have been stored"),
    }
}

/// A broker that does not know conditions sees only the request's empty topic.
fn explain_old_broker(error: Error) -> Error {
    if error.reason() != Some(Reason::UnknownTopic)
        || !error.metadata().get("name").is_some_and(String::is_empty)
    {
        return error;
    }
    let message = "the broker does not support conditional writes: upgrade all brokers";
    Error::new(ErrorKind::Unsupported, message).caused_by(error)
}
