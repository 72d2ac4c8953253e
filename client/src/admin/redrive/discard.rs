//! Gives up dead letters without retrying them.

use std::collections::BTreeMap;

use caudal_proto::redrive::{self, Letters, PROGRESS_ANNOTATION, Plan};

use super::calls::Calls;
use crate::admin::{Admin, RunMode};
use crate::error::{Error, ErrorKind};
use crate::offsets::topic_metadata;

/// The result of [`Admin::discard_dead_letters`] and [`Admin::discard_dead_letter`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Discarded {
    /// The topic that has the letters.
    pub dead_letter_topic: String,
    /// How many letters were discarded.
    pub records: u64,
    queue: String,
    topic_id: String,
    letters: Letters,
}

impl Admin {
    /// Discards a queue's dead letters, up to the present end of its dead letter topic: they are no longer listed, counted or
    /// redriven. Their records stay in that topic. With [`RunMode::ValidateOnly`], only counts them.
    ///
    /// The [unverified](super::RedriveBuilder::unverified) letters that a redrive has skipped are also discarded.
    /// The progress is stored with [`Admin::alter_queue`], whose permissions are needed.
    ///
    /// # Errors
    /// `NotFound`; `Invalid` if the queue has no dead letter topic; `Denied`; errors of reading.
    pub async fn discard_dead_letters(
        &self,
        name: &str,
        mode: impl Into<RunMode>,
    ) -> Result<Discarded, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.discard(name, None, None, validate_only).await
    }

    /// Like [`Admin::discard_dead_letters`] for the letter at this position of the dead letter topic. If it has already been
    /// redriven or discarded, the count is 0.
    ///
    /// # Errors
    /// See [`Admin::redrive_dead_letter`].
    pub async fn discard_dead_letter(
        &self,
        name: &str,
        partition: i32,
        offset: i64,
        mode: impl Into<RunMode>,
    ) -> Result<Discarded, Error> {
        let validate_only = mode.into() == RunMode::ValidateOnly;
        self.discard(name, Some(Letters::One { partition, offset }), None, validate_only).await
    }

    /// Discards the letters that a call with [`RunMode::ValidateOnly`] has counted, and none that have arrived since.
    ///
    /// # Errors
    /// Those of that call. `Invalid` if the dead letter topic has been replaced.
    pub async fn discard_previewed(&self, preview: &Discarded) -> Result<Discarded, Error> {
        self.discard(&preview.queue, Some(preview.letters.clone()), Some(preview.topic_id.as_str()), false)
            .await
    }

    async fn discard(
        &self,
        name: &str,
        letters: Option<Letters>,
        expected_id: Option<&str>,
        validate_only: bool,
    ) -> Result<Discarded, Error> {
        let queue = self.describe_queue(name).await?.queue;
        let Some(topic) = queue.dead_letter_topic() else {
            let message = format!("queue {name:?} has no dead letter topic, so there is nothing to discard");
            return Err(Error::new(ErrorKind::Invalid, message));
        };
        let metadata = topic_metadata(self.client(), topic).await?;
        let topic_id = metadata.id.to_string();
        if expected_id.is_some_and(|expected| expected != topic_id) {
            let message =
                format!("the dead letter topic of queue {name:?} has changed: list the dead letters again");
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        let letters = self.select_letters(topic, metadata.count(), letters).await?;
        let plan = Plan {
            queue: name.to_owned(),
            dead_letter_topic: topic.to_owned(),
            topic_id: topic_id.clone(),
            annotation: queue.annotations.get(PROGRESS_ANNOTATION).cloned().unwrap_or_default(),
            validate_only,
            ..Plan::default()
        };
        let topics = BTreeMap::from([(topic.to_owned(), self.export_from(topic, metadata.id))]);
        let calls = Calls { admin: self.clone(), queue: name.to_owned(), topics, producer: None };
        let records = redrive::discard(&calls, plan, letters.clone()).await?.records;
        Ok(Discarded {
            dead_letter_topic: topic.to_owned(),
            records,
            queue: name.to_owned(),
            topic_id,
            letters,
        })
    }
}
