//! The delayed records that the deletion of their queue gives up.
//!
//! They stay in their topic, where an annotation keeps their number and the queue's last positions. A new queue of the same name
//! skips them, but can tell its creator how to get them back.

use caudal_broker_api::errors::Failed;
use caudal_proto::v1;

use crate::QueueContext;

/// The number of records, or `?`, and then `PARTITION=OFFSET` for each partition that has any. Spaces separate them.
const ANNOTATION: &str = "caudal.abandoned";

/// The unfinished records of a queue in one topic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Abandoned {
    pub topic: String,
    /// `None` if a leader has not responded.
    pub count: Option<u64>,
    /// The first unfinished offset of each partition that has one.
    pub positions: Vec<(i32, i64)>,
}

impl Abandoned {
    fn parse(topic: &str, text: &str) -> Abandoned {
        let mut words = text.split(' ');
        let count = words.next().and_then(|word| word.parse().ok());
        let position = |word: &str| {
            let (partition, offset) = word.split_once('=')?;
            Some((partition.parse().ok()?, offset.parse().ok()?))
        };
        Abandoned { topic: topic.to_owned(), count, positions: words.filter_map(position).collect() }
    }

    /// Empty if there are no records, which removes the annotation.
    fn text(&self) -> String {
        if self.positions.is_empty() {
            return String::new();
        }
        let mut text = self.count.map_or_else(|| "?".to_owned(), |count| count.to_string());
        for (partition, offset) in &self.positions {
            text += &format!(" {partition}={offset}");
        }
        text
    }
}

impl QueueContext {
    /// What deleting a queue now would give up in one of its topics. The caller has checked the permission to delete it.
    pub(crate) async fn unfinished_in(&self, queue: &str, topic: &str) -> Result<Abandoned, Failed> {
        let request = v1::DescribeQueueRequest { queue: queue.to_owned(), with_finished: false };
        let mut partitions = self.for_queues().describe_one_queue(request).await?.partitions;
        partitions.retain(|it| it.topic == topic && it.lag != Some(0));
        Ok(Abandoned {
            topic: topic.to_owned(),
            count: partitions.iter().map(|it| it.lag.map(i64::unsigned_abs)).sum(),
            positions: partitions.iter().map(|it| (it.partition, it.start_offset)).collect(),
        })
    }

    pub(crate) async fn note_abandoned(&self, abandoned: &Abandoned) -> Result<(), Failed> {
        let Some(topic) = self.api.views().topic_by_name(&abandoned.topic) else { return Ok(()) };
        let text = abandoned.text();
        if text.is_empty() && !topic.annotations.contains_key(ANNOTATION) {
            return Ok(());
        }
        let set = [(ANNOTATION.to_owned(), text)].into();
        let request = v1::AnnotateTopicRequest { name: abandoned.topic.clone(), set, ..Default::default() };
        self.api.as_broker().annotate_topic(request).await.map(drop)
    }

    /// What a deleted queue has left in a topic.
    pub(crate) fn abandoned_in(&self, topic: &str) -> Option<Abandoned> {
        let found = self.api.views().topic_by_name(topic)?;
        Some(Abandoned::parse(topic, found.annotations.get(ANNOTATION)?))
    }
}

#[test]
fn a_note_is_read_back_and_foreign_text_is_ignored() {
    for count in [None, Some(3)] {
        let abandoned = Abandoned { topic: "t".to_owned(), count, positions: vec![(0, 7), (18, 0)] };
        assert_eq!(Abandoned::parse("t", &abandoned.text()), abandoned);
    }
    assert_eq!(Abandoned::parse("t", "x 1=$(id) = 2=3").positions, [(2, 3)]);
}
