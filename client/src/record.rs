//! Records to send, and records that were read.

use std::sync::Arc;

use bytes::Bytes;
use caudal_proto::record_id;

/// A header of a record to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewHeader<'a> {
    /// The name. It may occur more than once.
    pub key: &'a str,
    /// `None` is null, which is not the same as empty.
    pub value: Option<&'a [u8]>,
}

/// A record to send. It borrows everything: the producer copies it once, into its batch.
///
/// ```
/// let record = caudal_client::NewRecord::to("flights").key(b"N14228").value(b"EWR,IAH");
/// assert_eq!(record.partition, None);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewRecord<'a> {
    /// The topic's name.
    pub topic: &'a str,
    /// `None` chooses the partition by key, as Kafka's clients do; without a key, the partition changes with each batch.
    pub partition: Option<i32>,
    /// `None` is null.
    pub key: Option<&'a [u8]>,
    /// `None` is null (a tombstone).
    pub value: Option<&'a [u8]>,
    /// In order. A name may occur more than once.
    pub headers: &'a [NewHeader<'a>],
    /// Milliseconds since the epoch; `None` is the time of sending.
    pub timestamp_ms: Option<i64>,
}

impl<'a> NewRecord<'a> {
    /// A record of a topic: no key, no value, no headers, the time of sending.
    pub fn to(topic: &'a str) -> Self {
        NewRecord { topic, partition: None, key: None, value: None, headers: &[], timestamp_ms: None }
    }

    /// A tombstone: a record with a key and a null value, which deletes its key from a compacted topic.
    ///
    /// ```
    /// let record = caudal_client::NewRecord::tombstone("users", "alice");
    /// assert!(record.is_tombstone() && !record.value("").is_tombstone());
    /// ```
    pub fn tombstone(topic: &'a str, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        NewRecord::to(topic).key(key)
    }

    /// Whether it has a key and a null value. An empty value is not null.
    pub fn is_tombstone(&self) -> bool {
        self.key.is_some() && self.value.is_none()
    }

    /// Sets the key.
    pub fn key(self, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        NewRecord { key: Some(key.as_ref()), ..self }
    }

    /// Sets the value.
    pub fn value(self, value: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        NewRecord { value: Some(value.as_ref()), ..self }
    }

    /// Sets the partition, whatever the key is.
    pub fn partition(self, partition: i32) -> Self {
        NewRecord { partition: Some(partition), ..self }
    }

    /// Sets the headers.
    pub fn headers(self, headers: &'a [NewHeader<'a>]) -> Self {
        NewRecord { headers, ..self }
    }

    /// Sets the timestamp, in milliseconds since the epoch.
    pub fn timestamp_ms(self, timestamp_ms: i64) -> Self {
        NewRecord { timestamp_ms: Some(timestamp_ms), ..self }
    }

    /// Adds an id of 1 to 255 bytes, with which the record is stored only once for its topic and key. Call it last: only
    /// [`Client::publish`](crate::Client::publish) and [`Client::publish_if`](crate::Client::publish_if) accept the result,
    /// because producers and transactions do not check ids.
    ///
    /// ```compile_fail
    /// # async fn run(producer: caudal_client::Producer) {
    /// producer.send(caudal_client::NewRecord::to("payments").id("pay-1041")).await;
    /// # }
    /// ```
    pub fn id(self, id: &'a str) -> PublishRecord<'a> {
        PublishRecord { record: self, id: Some(id) }
    }

    /// The record as a consumer would read it from this position, for the unit tests of a handler. Its timestamp is 0 unless
    /// one is set.
    ///
    /// ```
    /// let record = caudal_client::NewRecord::to("orders").value("x").to_record(0, 17);
    /// assert_eq!((record.offset, record.value.as_deref()), (17, Some(&b"x"[..])));
    /// ```
    pub fn to_record(&self, partition: i32, offset: i64) -> Record {
        let copy = Bytes::copy_from_slice;
        let header = |it: &NewHeader<'_>| Header { key: copy(it.key.as_bytes()), value: it.value.map(copy) };
        Record {
            topic: self.topic.into(),
            partition,
            offset,
            leader_epoch: 0,
            timestamp_ms: self.timestamp_ms.unwrap_or(0),
            key: self.key.map(copy),
            value: self.value.map(copy),
            headers: self.headers.iter().map(header).collect(),
        }
    }
}

/// A record that may have an id, from [`NewRecord::id`] or, without one, from `NewRecord::into`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublishRecord<'a> {
    pub(crate) record: NewRecord<'a>,
    pub(crate) id: Option<&'a str>,
}

impl<'a> From<NewRecord<'a>> for PublishRecord<'a> {
    fn from(record: NewRecord<'a>) -> Self {
        PublishRecord { record, id: None }
    }
}

/// A header of a record that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// The name. The format demands UTF-8, but that is not checked.
    pub key: Bytes,
    /// `None` is null.
    pub value: Option<Bytes>,
}

/// A record that was read. Its bytes are slices of its batch, so keeping one record keeps the whole batch in memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Record {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The position in the partition. That of the next record may be more than one higher.
    pub offset: i64,
    /// The epoch of the leader that appended it.
    pub leader_epoch: i32,
    /// The sender's timestamp, in milliseconds since the epoch.
    pub timestamp_ms: i64,
    /// `None` is null.
    pub key: Option<Bytes>,
    /// `None` is null (a tombstone).
    pub value: Option<Bytes>,
    /// In order.
    pub headers: Vec<Header>,
}

impl Record {
    /// Whether it has a key and a null value: in a compacted topic, the key was deleted. An empty value is not null.
    pub fn is_tombstone(&self) -> bool {
        self.key.is_some() && self.value.is_none()
    }

    /// The id with which it, or the record that it is a copy of, was published. The id is stored in a header, but sending that
    /// header again does not deduplicate a record: only [`NewRecord::id`] does.
    pub fn id(&self) -> Option<&str> {
        str::from_utf8(self.header(record_id::HEADER)?).ok()
    }

    /// The value of the last header with this name; `None` if there is none, or its value is null.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().rfind(|header| header.key == name.as_bytes())?.value.as_deref()
    }
}
