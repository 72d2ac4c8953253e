//! Produces the dead letters of a queue back to their source partitions.
//!
//! The progress is an annotation of the queue: unlike the offsets of a consumer group, that never expires.

mod dead_letters;
mod originals;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use caudal_proto::batch::{self, Codec, INFLATE_BYTES_MAX};
use caudal_proto::redrive::{DIGEST_HEADER, PROGRESS_ANNOTATION, Progress, QUEUE_HEADER, digest};
use caudal_proto::v1::Reason;

pub use self::dead_letters::DeadLetter;
use self::originals::Originals;
use super::{Admin, TopicExport};
use crate::clock;
use crate::config::REDRIVE_BYTES;
use crate::consumer::Isolation;
use crate::delivery::Delivery;
use crate::error::{Error, ErrorKind};
use crate::offsets::topic_metadata;
use crate::producer::Producer;
use crate::record::{NewHeader, NewRecord};

const DEAD_LETTER_PREFIX: &str = "__dlq.errors.";

/// The result of [`Admin::redrive_queue`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Redriven {
    /// The topic that was read.
    pub dead_letter_topic: String,
    /// How many records were produced again.
    pub records: u64,
    /// Dead letters of this queue that were passed over: their source is not one of its partitions, the name of a header is not
    /// UTF-8, or they are [unverified](Admin::redrive_queue_unverified).
    pub skipped: u64,
}

impl Admin {
    /// Produces a queue's dead letters to their source partitions again, up to the present end of its dead letter topic. Other
    /// queues skip the copies; consumers of the topic see them. With `validate_only`, only counts them.
    ///
    /// A call continues where the previous one stopped. After an interruption, or with concurrent calls, some records may be
    /// produced twice. The progress is stored with [`Admin::alter_queue`], whose permissions are needed.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the queue has no dead letter topic; `Denied`; errors of reading and producing.
    pub async fn redrive_queue(&self, name: &str, validate_only: bool) -> Result<Redriven, Error> {
        self.redrive(name, validate_only, false).await
    }

    /// Like [`Admin::redrive_queue`], and also produces unverified letters, including those that earlier calls have skipped.
    ///
    /// On a secured cluster, a letter is unverified if its source topic does not have the same record at the offset that it
    /// names. Either that record was deleted, or a client wrote the letter: use this only if you trust all who can.
    ///
    /// # Errors
    /// See [`Admin::redrive_queue`].
    pub async fn redrive_queue_unverified(&self, name: &str, validate_only: bool) -> Result<Redriven, Error> {
        self.redrive(name, validate_only, true).await
    }

    async fn redrive(
        &self,
        name: &str,
        validate_only: bool,
        with_unverified: bool,
    ) -> Result<Redriven, Error> {
        let queue = self.describe_queue(name).await?.queue;
        let Some(topic) = queue.dead_letter_topic() else {
            return Err(Error::new(
                ErrorKind::Invalid,
                format!("queue {name:?} has no dead letter topic, so there is nothing to redrive"),
            ));
        };
        let metadata = topic_metadata(self.client(), topic).await?;
        let id = metadata.id;
        let partitions: Vec<i32> = metadata.partitions.iter().map(|partition| partition.partition).collect();
        let ends = self.list_end_offsets(topic, &partitions, Isolation::Committed).await?;
        let mut redrive = Redrive {
            admin: self,
            queue: name,
            sources: BTreeMap::new(),
            dead_letters: self.export_from(topic, id),
            originals: BTreeMap::new(),
            verified: BTreeSet::new(),
            with_unverified,
            producer: None,
            progress: Progress::parse(
                id.to_string(),
                queue.annotations.get(PROGRESS_ANNOTATION).map_or("", String::as_str),
            ),
            result: Redriven { dead_letter_topic: topic.to_owned(), records: 0, skipped: 0 },
        };
        for source in queue.topics.iter().filter(|source| !source.deleted) {
            redrive.sources.insert(&source.topic, self.partitions(&source.topic).await?.len());
            if self.client().security().is_some() {
                let originals = Originals::new(self.export_from(&source.topic, source.topic_id));
                redrive.originals.insert(&source.topic, originals);
            }
        }
        if !validate_only {
            // A user who cannot store the progress would produce the same records on every attempt.
            redrive.save(true).await?;
            redrive.producer = Some(self.client().producer().build().await?);
        }
        for (partition, end) in ends {
            redrive.partition(partition, end?.offset.unwrap_or(0)).await?;
        }
        Ok(redrive.result)
    }
}

struct Redrive<'a> {
    admin: &'a Admin,
    queue: &'a str,
    /// The queue's topics and their partition counts. A forged dead letter must not cause a write anywhere else.
    sources: BTreeMap<&'a str, usize>,
    /// Empty without TLS: on such a cluster, every client may write to every topic.
    originals: BTreeMap<&'a str, Originals>,
    /// The originals of this call's letters. Each is produced once, however often its letter was copied.
    verified: BTreeSet<(String, i32, i64)>,
    with_unverified: bool,
    dead_letters: TopicExport,
    /// `None` in a dry run.
    producer: Option<Producer>,
    progress: Progress,
    result: Redriven,
}

impl Redrive<'_> {
    async fn partition(&mut self, partition: i32, end: i64) -> Result<(), Error> {
        let done = self.progress.offsets.get(&partition).copied().unwrap_or(0);
        let skipped = self.progress.unverified.get(&partition).filter(|_| self.with_unverified);
        let mut next = skipped.map_or(done, |skipped| done.min(*skipped));
        while next < end {
            let read = self.dead_letters.read(partition, next, REDRIVE_BYTES).await?;
            let until = read.next_offset.max(read.log_start).min(end);
            let (mut sent, records_before) = (Vec::new(), self.result.records);
            let mut result = match until > next {
                true => self.send_batches(partition, &read.batches, &mut next, until, &mut sent).await,
                false => Err(Error::new(ErrorKind::Busy, "the leader returned no records: try again")),
            };
            let must_save = self.producer.is_some() && (self.result.records > records_before || next == end);
            for (offset, delivery) in sent {
                if let Err(error) = delivery.await {
                    (next, result) = (offset, Err(error));
                    break;
                }
            }
            self.progress.offsets.insert(partition, next.max(done));
            if self.with_unverified {
                self.progress.unverified.remove(&partition);
                self.progress.unverified.extend((next < done).then_some((partition, next)));
            }
            if must_save {
                self.save(false).await?;
            }
            let topic = &self.result.dead_letter_topic;
            result.map_err(|error| {
                error.about(format_args!("cannot redrive offset {next} of {topic}:{partition}"))
            })?;
        }
        Ok(())
    }

    /// Moves `next` to `until`, or to the record that failed.
    async fn send_batches(
        &mut self,
        partition: i32,
        batches: &[Bytes],
        next: &mut i64,
        until: i64,
        sent: &mut Vec<(i64, Delivery)>,
    ) -> Result<(), Error> {
        let damaged = |error: batch::Error| Error::new(ErrorKind::Damaged, error.to_string());
        for bytes in batches {
            for record in batch::records(bytes, INFLATE_BYTES_MAX).map_err(damaged)? {
                let record = record.map_err(damaged)?;
                if (*next..until).contains(&record.offset) {
                    *next = record.offset;
                    sent.extend(
                        self.send(partition, &record).await?.map(|delivery| (record.offset, delivery)),
                    );
                    *next += 1;
                }
            }
        }
        *next = until;
        Ok(())
    }

    async fn send(&mut self, from: i32, letter: &batch::Record) -> Result<Option<Delivery>, Error> {
        let headers: Vec<_> = letter.headers.iter().collect();
        if origin(&headers, "group") != Some(self.queue) {
            return Ok(None);
        }
        let is_new = self.progress.offsets.get(&from).is_none_or(|done| *done <= letter.offset);
        let offset =
            origin(&headers, "offset").and_then(|text| text.parse::<i64>().ok()).filter(|it| *it >= 0);
        let Some(((topic, partition), headers)) =
            self.source(&headers).zip(headers_of_copy(&headers, self.queue))
        else {
            self.result.skipped += u64::from(is_new);
            return Ok(None);
        };
        if let Some(originals) = self.originals.get_mut(topic) {
            if let Some(offset) = offset
                && originals.has(partition, offset, letter).await?
            {
                if !is_new || !self.verified.insert((topic.to_owned(), partition, offset)) {
                    return Ok(None);
                }
            } else if !self.with_unverified {
                self.progress.unverified.entry(from).or_insert(letter.offset);
                self.result.skipped += 1;
                return Ok(None);
            }
        }
        self.result.records += 1;
        let Some(producer) = &self.producer else { return Ok(None) };
        let (key, value, now_ms) = (letter.key.as_deref(), letter.value.as_deref(), clock::wall_ms());
        let digest = digest(
            (topic, partition),
            now_ms,
            [key, value],
            headers.iter().map(|it| (it.key.as_bytes(), it.value)),
        );
        let headers =
            [&headers[..], &[NewHeader { key: DIGEST_HEADER, value: Some(digest.as_bytes()) }]].concat();
        let record = NewRecord { key, value, ..NewRecord::to(topic) };
        let record = record.partition(partition).timestamp_ms(now_ms).headers(&headers);
        match producer.send(record).await {
            // The topic may have accepted the original because it was compressed.
            Err(error) if error.reason() == Some(Reason::MessageTooLarge) => {
                producer.flush().await?;
                let compressing = self.admin.client().producer().codec(Codec::Zstd).build().await?;
                compressing.send(record).await?.await?;
                Ok(None)
            }
            sent => sent.map(Some),
        }
    }

    fn source<'h>(&self, headers: &'h Headers) -> Option<(&'h str, i32)> {
        let (topic, partition) =
            (origin(headers, "topic")?, origin(headers, "partition")?.parse::<i32>().ok()?);
        (usize::try_from(partition).ok()? < *self.sources.get(topic)?).then_some((topic, partition))
    }

    async fn save(&self, validate_only: bool) -> Result<(), Error> {
        let change = self.admin.alter_queue(self.queue).annotation(PROGRESS_ANNOTATION, self.progress.text());
        change.validate_only(validate_only).apply().await.map(drop)
    }
}

type Headers = [(Bytes, Option<Bytes>)];

/// The value of the last header `__dlq.errors.NAME`.
fn origin<'h>(headers: &'h Headers, name: &str) -> Option<&'h str> {
    let (_, value) = headers
        .iter()
        .rfind(|(key, _)| key.strip_prefix(DEAD_LETTER_PREFIX.as_bytes()) == Some(name.as_bytes()))?;
    std::str::from_utf8(value.as_ref()?).ok()
}

fn is_bookkeeping(header: &str) -> bool {
    header.starts_with(DEAD_LETTER_PREFIX) || [QUEUE_HEADER, DIGEST_HEADER].contains(&header)
}

fn headers_of_copy<'h>(headers: &'h Headers, queue: &'h str) -> Option<Vec<NewHeader<'h>>> {
    let mut kept = Vec::new();
    for (key, value) in headers {
        let key = std::str::from_utf8(key).ok()?;
        if !is_bookkeeping(key) {
            kept.push(NewHeader { key, value: value.as_deref() });
        }
    }
    kept.push(NewHeader { key: QUEUE_HEADER, value: Some(queue.as_bytes()) });
    Some(kept)
}
