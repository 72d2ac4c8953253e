//! Builds batches.

use bytes::Bytes;

use super::header::{MAGIC, TRANSACTIONAL_BIT};
use super::{Codec, Error, HEADER_BYTES, Header, compression, varint};

/// The largest size of a batch that its length field can express.
const BATCH_BYTES_MAX: u64 = i32::MAX as u64;

/// The producer of a batch. With it a broker recognizes a batch that was sent twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Producer {
    /// The id that the cluster has assigned, at least 0.
    pub id: i64,
    /// The id's epoch, at least 0.
    pub epoch: i16,
    /// The sequence number of the batch's first record in its partition, at least 0.
    pub sequence: i32,
}

/// A batch that grows record by record in one buffer.
#[derive(Debug, Clone)]
pub struct Builder {
    /// Space for the header, then the records.
    buffer: Vec<u8>,
    count: i32,
    base_timestamp: i64,
    max_timestamp: i64,
}

impl Default for Builder {
    fn default() -> Builder {
        Builder::new()
    }
}

impl Builder {
    /// An empty batch.
    pub fn new() -> Builder {
        Builder::with_capacity(0)
    }

    /// An empty batch that can grow to `bytes` without new memory.
    pub fn with_capacity(bytes: usize) -> Builder {
        let mut buffer = Vec::with_capacity(bytes.max(HEADER_BYTES));
        buffer.resize(HEADER_BYTES, 0);
        Builder { buffer, count: 0, base_timestamp: -1, max_timestamp: -1 }
    }

    /// Appends a record. `timestamp` is in ms since the epoch. The headers are iterated twice.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if the batch would be larger than 2 GiB; [`Error::Timestamps`] if the difference to the first
    /// record's timestamp does not fit into 64 bits. The batch is not changed then.
    pub fn push<'a, H>(
        &mut self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: H,
    ) -> Result<(), Error>
    where
        H: IntoIterator<Item = (&'a str, Option<&'a [u8]>)>,
        H::IntoIter: Clone,
    {
        self.push_within(usize::MAX, timestamp, key, value, headers).map(drop)
    }

    /// Appends a record unless the uncompressed batch would have more than `limit` bytes. Returns whether it did.
    ///
    /// # Errors
    /// As [`Builder::push`].
    #[inline(always)]
    pub fn push_within<'a, H>(
        &mut self,
        limit: usize,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: H,
    ) -> Result<bool, Error>
    where
        H: IntoIterator<Item = (&'a str, Option<&'a [u8]>)>,
        H::IntoIter: Clone,
    {
        if self.count == 0 {
            self.base_timestamp = timestamp;
            self.max_timestamp = timestamp;
        }
        let headers = headers.into_iter();
        let timestamp_delta = timestamp
            .checked_sub(self.base_timestamp)
            .ok_or(Error::Timestamps { max: self.max_timestamp, found: timestamp })?;
        let (header_count, body) = self.body_size(timestamp_delta, key, value, headers.clone());
        let after = self.size_with(body);
        if after > limit as u64 {
            return Ok(false);
        }
        if after > BATCH_BYTES_MAX {
            return Err(Error::TooLarge { bytes: after });
        }
        self.buffer.reserve(after as usize - self.buffer.len());
        let out = &mut self.buffer;
        varint::put(out, body as i64);
        out.push(0);
        varint::put(out, timestamp_delta);
        varint::put(out, i64::from(self.count));
        put_nullable(out, key);
        put_nullable(out, value);
        varint::put(out, header_count);
        for (key, value) in headers {
            put_nullable(out, Some(key.as_bytes()));
            put_nullable(out, value);
        }
        self.count += 1;
        self.max_timestamp = self.max_timestamp.max(timestamp);
        Ok(true)
    }

    /// The number of headers, and the size of a record without its length field.
    #[inline]
    fn body_size<'a>(
        &self,
        timestamp_delta: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
    ) -> (i64, u64) {
        let numbers = 1 + varint::size(timestamp_delta) + varint::size(i64::from(self.count));
        let mut bytes = numbers as u64 + nullable_size(key) + nullable_size(value);
        let mut count = 0;
        for (key, value) in headers {
            bytes += nullable_size(Some(key.as_bytes())) + nullable_size(value);
            count += 1;
        }
        (count, bytes + varint::size(count) as u64)
    }

    #[inline]
    fn size_with(&self, body: u64) -> u64 {
        self.buffer.len() as u64 + varint::size(body as i64) as u64 + body
    }

    /// The number of records.
    #[inline]
    pub fn len(&self) -> usize {
        self.count.unsigned_abs() as usize
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The exact size of the uncompressed batch in bytes. The result of [`finish`](Builder::finish) is never larger.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.buffer.len()
    }

    /// The exact size in bytes that the uncompressed batch would have with this record.
    pub fn size_after<'a, H>(
        &self,
        timestamp: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: H,
    ) -> usize
    where
        H: IntoIterator<Item = (&'a str, Option<&'a [u8]>)>,
    {
        let base = if self.count == 0 { timestamp } else { self.base_timestamp };
        let delta = timestamp.saturating_sub(base);
        let (_, body) = self.body_size(delta, key, value, headers.into_iter());
        usize::try_from(self.size_with(body)).unwrap_or(usize::MAX)
    }

    /// Finishes the batch, with base offset 0 and without a leader epoch; a broker sets both with [`stamp`](super::stamp). If
    /// the codec does not make the batch smaller, it stays uncompressed.
    ///
    /// # Errors
    /// [`Error::Count`] for an empty batch, [`Error::Producer`] for a producer with a negative number,
    /// [`Error::CodecNotBuilt`], [`Error::Deflate`].
    pub fn finish(self, codec: Codec, producer: Option<Producer>) -> Result<Bytes, Error> {
        self.seal(codec, producer, 0)
    }

    /// As [`Builder::finish`], for a batch that belongs to the producer's transaction.
    ///
    /// # Errors
    /// As [`Builder::finish`].
    pub fn finish_transactional(self, codec: Codec, producer: Producer) -> Result<Bytes, Error> {
        self.seal(codec, Some(producer), TRANSACTIONAL_BIT as i16)
    }

    fn seal(mut self, codec: Codec, producer: Option<Producer>, mut attributes: i16) -> Result<Bytes, Error> {
        if self.count == 0 {
            return Err(Error::Count { count: 0, last_offset_delta: -1 });
        }
        let Producer { id, epoch, sequence } =
            producer.unwrap_or(Producer { id: -1, epoch: -1, sequence: -1 });
        if producer.is_some() && (id < 0 || epoch < 0 || sequence < 0) {
            return Err(Error::Producer { id, epoch, sequence });
        }
        if codec != Codec::None {
            let smaller = compression::deflate(codec, &self.buffer, HEADER_BYTES)?;
            if smaller.len() < self.buffer.len() {
                self.buffer = smaller;
                attributes |= codec as i16;
            }
        }
        let header = Header {
            base_offset: 0,
            length: 0,
            leader_epoch: -1,
            magic: MAGIC,
            crc: 0,
            attributes,
            last_offset_delta: self.count - 1,
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id: id,
            producer_epoch: epoch,
            base_sequence: sequence,
            count: self.count,
        };
        header.seal(&mut self.buffer);
        Ok(Bytes::from(self.buffer))
    }
}

/// A batch without records that covers these offsets, or as many as a batch can. Kafka's clients go on after it, as they do in a
/// compacted topic.
pub fn gap(offsets: std::ops::Range<i64>, leader_epoch: i32) -> Bytes {
    let header = Header {
        base_offset: offsets.start,
        length: 0,
        leader_epoch,
        magic: MAGIC,
        crc: 0,
        attributes: 0,
        last_offset_delta: i32::try_from(offsets.end - offsets.start).unwrap_or(i32::MAX) - 1,
        base_timestamp: -1,
        max_timestamp: -1,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        count: 0,
    };
    let mut batch = vec![0; HEADER_BYTES];
    header.seal(&mut batch);
    batch.into()
}

#[inline]
fn nullable_size(bytes: Option<&[u8]>) -> u64 {
    bytes.map_or(1, |bytes| (varint::size(bytes.len() as i64) + bytes.len()) as u64)
}

#[inline(always)]
fn put_nullable(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    match bytes {
        None => varint::put(out, -1),
        Some(bytes) => {
            varint::put(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}
