//! The calls of a redrive, through the SDK.

use std::collections::BTreeMap;

use caudal_proto::batch::Codec;
use caudal_proto::redrive::{Cluster, Fetched, PROGRESS_ANNOTATION, Problem, Retry};
use caudal_proto::v1::Reason;

use crate::admin::{Admin, TopicExport};
use crate::clock;
use crate::delivery::Delivery;
use crate::error::{Error, ErrorKind};
use crate::producer::Producer;
use crate::record::{NewHeader, NewRecord};

pub(super) struct Calls {
    pub(super) admin: Admin,
    pub(super) queue: String,
    /// The dead letter topic and the queue's topics.
    pub(super) topics: BTreeMap<String, TopicExport>,
    /// `None` in a dry run, and when letters are discarded.
    pub(super) producer: Option<Producer>,
}

impl Calls {
    async fn send(&self, retry: &Retry) -> Result<Option<Delivery>, Error> {
        let producer = self.producer.as_ref().expect("invariant: a run that produces has a producer");
        let Retry { topic, partition, record } = retry;
        let headers: Vec<_> =
            record.headers.iter().map(|it| NewHeader { key: &it.key, value: it.value.as_deref() }).collect();
        let timestamp_ms = record.timestamp_ms.expect("invariant: a retry has a timestamp");
        let record =
            NewRecord { key: record.key.as_deref(), value: record.value.as_deref(), ..NewRecord::to(topic) };
        let record = record.partition(*partition).timestamp_ms(timestamp_ms).headers(&headers);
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
}

impl Cluster for Calls {
    type Error = Error;

    async fn fetch(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        max_bytes: u32,
    ) -> Result<Fetched, Error> {
        let read = self.topics[topic].read(partition, offset, max_bytes).await?;
        Ok(Fetched { batches: read.batches, next_offset: read.next_offset, log_start: read.log_start })
    }

    async fn produce(&self, retries: &[Retry]) -> (usize, Result<(), Error>) {
        // The broker creates the topic for redrives when it is added to the queue.
        if let Some(Retry { topic, .. }) =
            retries.iter().find(|retry| !self.topics.contains_key(&retry.topic))
            && let Err(error) = self.admin.alter_queue(&self.queue).add_topic(topic).apply().await
        {
            let error = match error.reason() {
                Some(Reason::UnknownTopic) => {
                    error.followed_by("brokers of 0.8.0 do not create it: create it, or upgrade them")
                }
                _ => error,
            };
            return (0, Err(error.about(format!("cannot give the queue topic {topic:?}"))));
        }

        let mut deliveries = Vec::new();
        let mut result = Ok(());
        for retry in retries {
            match self.send(retry).await {
                Ok(delivery) => deliveries.push(delivery),
                Err(error) => {
                    result = Err(error);
                    break;
                }
            }
        }
        let sent = deliveries.len();
        for (index, delivery) in deliveries.into_iter().enumerate() {
            if let Some(delivery) = delivery
                && let Err(error) = delivery.await
            {
                return (index, Err(error));
            }
        }
        (sent, result)
    }

    async fn check_progress(&self, text: String) -> Result<(), Error> {
        let change = self.admin.alter_queue(&self.queue).annotation(PROGRESS_ANNOTATION, text);
        change.validate_only(true).apply().await.map(drop)
    }

    async fn replace_progress(&self, expected: String, text: String) -> Result<String, Error> {
        let change = self.admin.alter_queue(&self.queue).annotation(PROGRESS_ANNOTATION, text);
        let mut queue = change.expected_annotation(PROGRESS_ANNOTATION, expected).apply().await?;
        Ok(queue.annotations.remove(PROGRESS_ANNOTATION).unwrap_or_default())
    }

    fn now_ms(&self) -> i64 {
        clock::wall_ms()
    }

    fn is_out_of_time(&self) -> bool {
        false
    }

    fn error(problem: Problem) -> Error {
        let kind = match problem {
            Problem::Damaged(_) => ErrorKind::Damaged,
            Problem::NoRecords => ErrorKind::Busy,
            Problem::NoLetter(_) => ErrorKind::NotFound,
            Problem::TooManyRetried => ErrorKind::Invalid,
        };
        Error::new(kind, problem.to_string())
    }

    fn with_context(error: Error, context: String) -> Error {
        error.about(context)
    }
}
