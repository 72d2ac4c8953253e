//! Delivers the dead letters of a queue again.

mod calls;
mod dead_letters;
mod discard;

use std::collections::BTreeMap;

use caudal_proto::queue::redriven_topic;
use caudal_proto::redrive::{self, Letters, PROGRESS_ANNOTATION, Plan};

use self::calls::Calls;
pub use self::dead_letters::DeadLetter;
pub use self::discard::Discarded;
use super::{Admin, RunMode};
use crate::consumer::Isolation;
use crate::error::{Error, ErrorKind};
use crate::offsets::{each_leaders, topic_metadata};

/// The result of [`Admin::redrive_queue`] and [`Admin::redrive_dead_letter`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Redriven {
    /// The topic that was read.
    pub dead_letter_topic: String,
    /// How many records were produced again.
    pub records: u64,
    /// Dead letters of this queue that were passed over: they name no source, the name of a header is not
    /// UTF-8, or they are [unverified](RedriveBuilder::unverified).
    pub skipped: u64,
}

/// A redrive with its options; see [`Admin::redrive`].
#[derive(Debug, Clone)]
#[must_use = "nothing is redriven until `run` is awaited"]
pub struct RedriveBuilder {
    admin: Admin,
    queue: String,
    letter: Option<(i32, i64)>,
    validate_only: bool,
    unverified: bool,
}

impl RedriveBuilder {
    /// Redrives only this letter; see [`Admin::redrive_dead_letter`].
    pub fn letter(self, partition: i32, offset: i64) -> Self {
        RedriveBuilder { letter: Some((partition, offset)), ..self }
    }

    /// Only counts the letters.
    pub fn validate_only(self, validate_only: bool) -> Self {
        RedriveBuilder { validate_only, ..self }
    }

    /// Also produces unverified letters, including those that earlier calls have skipped.
    ///
    /// A letter is unverified if the queue no longer reads its source topic or, on a secured cluster, if that topic does not have
    /// the same record at the offset that the letter names. Either that record was deleted, or a client wrote the letter: use this only if you trust all who can.
    pub fn unverified(self, unverified: bool) -> Self {
        RedriveBuilder { unverified, ..self }
    }

    /// Delivers the letters again.
    ///
    /// # Errors
    /// Those of [`Admin::redrive_queue`] and [`Admin::redrive_dead_letter`].
    pub async fn run(self) -> Result<Redriven, Error> {
        let letters = self.letter.map(|(partition, offset)| Letters::One { partition, offset });
        self.admin.redrive_letters(&self.queue, letters, self.validate_only, self.unverified).await
    }
}

impl Admin {
    /// Describes a redrive like that of [`Admin::redrive_queue`]: set its options, then call [`RedriveBuilder::run`].
    pub fn redrive(&self, queue: impl Into<String>) -> RedriveBuilder {
        RedriveBuilder {
            admin: self.clone(),
            queue: queue.into(),
            letter: None,
            validate_only: false,
            unverified: false,
        }
    }

    /// Delivers a queue's dead letters again, up to the present end of its dead letter topic. They are copied to the topic
    /// `QUEUE.redriven`, which the first redrive creates, and which only this queue reads. With [`RunMode::ValidateOnly`], only counts them.
    ///
    /// A call continues where the previous one stopped. After an interruption, or with concurrent calls, some records may be
    /// produced twice. The progress is stored with [`Admin::alter_queue`], whose permissions are needed.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the queue has no dead letter topic; `Denied`; errors of reading and producing.
    pub async fn redrive_queue(&self, name: &str, mode: impl Into<RunMode>) -> Result<Redriven, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.redrive(name).validate_only(validate_only).run().await
    }

    /// Like [`Admin::redrive_queue`] for one letter, which later calls of either method omit. `partition` and `offset` are those
    /// of [`DeadLetter::record`], in the dead letter topic. If the letter has already been redriven, both counts are 0.
    ///
    /// # Errors
    /// See [`Admin::redrive_queue`]. `NotFound` if the queue has no letter there; `Invalid` if 1,000 letters have been retried
    /// ahead of older ones.
    pub async fn redrive_dead_letter(
        &self,
        name: &str,
        partition: i32,
        offset: i64,
        mode: impl Into<RunMode>,
    ) -> Result<Redriven, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.redrive(name).letter(partition, offset).validate_only(validate_only).run().await
    }

    /// Without `letters`, redrives all up to the present end.
    async fn redrive_letters(
        &self,
        name: &str,
        letters: Option<Letters>,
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
        let letters = self.select_letters(topic, metadata.count(), letters).await?;
        let mut names = Vec::new();
        let mut topics = BTreeMap::from([(topic.to_owned(), self.export_from(topic, metadata.id))]);
        for source in queue.topics.iter().filter(|source| !source.deleted) {
            names.push(source.topic.as_str());
            topics.insert(source.topic.clone(), self.export_from(&source.topic, source.topic_id));
        }
        let mut sources = Vec::new();
        for leaders in each_leaders(self.client(), &names).await? {
            sources.push(leaders?.topic);
        }

        // The topic for redrives may exist before the queue reads it. If it cannot be used, the first write says why.
        let redriven = topic_metadata(self.client(), &redriven_topic(name)).await.ok();
        let mut indexed = BTreeMap::new();
        for topic in sources.iter().chain(&redriven).filter(|topic| topic.has_key_index) {
            indexed.insert(topic.name.to_string(), (topic.partitioner()?, topic.count()));
        }

        let plan = Plan {
            queue: name.to_owned(),
            dead_letter_topic: topic.to_owned(),
            topic_id: metadata.id.to_string(),
            annotation: queue.annotations.get(PROGRESS_ANNOTATION).cloned().unwrap_or_default(),
            sources: sources.iter().map(|topic| (topic.name.to_string(), topic.partitions.len())).collect(),
            indexed,
            // Without TLS, every client may write to every topic.
            must_verify: self.client().security().is_some(),
            with_unverified,
            validate_only,
        };
        let producer = if validate_only { None } else { Some(self.client().producer().build().await?) };
        let calls = Calls { admin: self.clone(), queue: name.to_owned(), topics, producer };
        let counts = redrive::run(&calls, plan, letters).await?;
        let skipped = counts.invalid + counts.unverified;
        Ok(Redriven { dead_letter_topic: topic.to_owned(), records: counts.records, skipped })
    }

    /// Checks the partition of a single letter. Without `letters`, selects all up to the present end.
    async fn select_letters(
        &self,
        topic: &str,
        partition_count: i32,
        letters: Option<Letters>,
    ) -> Result<Letters, Error> {
        match letters {
            Some(Letters::One { partition, .. }) if !(0..partition_count).contains(&partition) => {
                let message = format!("dead letter topic {topic:?} has no partition {partition}");
                Err(Error::new(ErrorKind::NotFound, message))
            }
            Some(letters) => Ok(letters),
            None => self.all_letters(topic, partition_count).await,
        }
    }

    async fn all_letters(&self, topic: &str, partition_count: i32) -> Result<Letters, Error> {
        let partitions: Vec<i32> = (0..partition_count).collect();
        let mut ends = Vec::new();
        for (partition, end) in self.list_end_offsets(topic, &partitions, Isolation::Committed).await? {
            ends.push((partition, end?.offset.unwrap_or(0)));
        }
        Ok(Letters::Before(ends))
    }
}
