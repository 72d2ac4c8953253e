//! The topics and queues that the flags of `caudal dev` name.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use caudal_broker::server::Ready;
use caudal_client::Client;
use tokio::time::{sleep, timeout};

use crate::failure::Failure;

/// For a busy CI machine.
const PATIENCE: Duration = Duration::from_secs(60);

const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// `NAME[:PARTITIONS]`
#[derive(Debug, Clone)]
pub(super) struct TopicFlag(String, i32);

impl FromStr for TopicFlag {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TopicFlag, &'static str> {
        let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
        let partitions = partitions.parse().ok().filter(|count| *count > 0 && !name.is_empty());
        Ok(TopicFlag(
            name.to_owned(),
            partitions.ok_or("expected a name and an optional number of partitions, such as orders:6")?,
        ))
    }
}

/// `NAME=TOPIC[:DEAD_LETTER_TOPIC]`
#[derive(Debug, Clone)]
pub(super) struct QueueFlag {
    name: String,
    topic: String,
    dead_letter_topic: Option<String>,
}

impl FromStr for QueueFlag {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<QueueFlag, &'static str> {
        let (name, topics) = text
            .split_once('=')
            .ok_or("expected a name and a topic, such as jobs=tasks or jobs=tasks:failed")?;
        let (topic, dead) =
            topics.split_once(':').map_or((topics, None), |(topic, dead)| (topic, Some(dead)));
        if dead.is_some_and(|dead| dead.parse::<u32>().is_ok()) {
            return Err(
                "the name after the colon is the dead letter topic: for partitions, add --topic NAME:PARTITIONS",
            );
        }
        Ok(QueueFlag {
            name: name.to_owned(),
            topic: topic.to_owned(),
            dead_letter_topic: dead.map(str::to_owned),
        })
    }
}

/// Creates them, and waits until every broker knows a leader for every partition.
pub(super) async fn create(
    ready: &[Ready],
    topics: &[TopicFlag],
    queues: &[QueueFlag],
) -> Result<(), Failure> {
    let mut admins = Vec::new();
    for broker in ready {
        admins.push(Client::builder(&broker.grpc).request_timeout(PATIENCE).connect().await?.admin());
    }
    let of_queues = queues.iter().flat_map(|queue| queue.dead_letter_topic.iter().chain([&queue.topic]));
    let mut all: BTreeMap<_, _> = of_queues.map(|topic| (topic, 1)).collect();
    all.extend(topics.iter().map(|TopicFlag(name, partitions)| (name, *partitions)));
    for (name, partitions) in &all {
        admins[0].new_topic(*name).partitions(*partitions).create().await?;
    }
    for QueueFlag { name, topic, dead_letter_topic } in queues {
        let queue = admins[0]
            .new_queue(name)
            .topic(topic)
            .setting("backoff.min.ms", "0")
            .setting("backoff.max.ms", "0");
        let with_dead_letters = |queue: caudal_client::QueueBuilder, topic| {
            queue.setting("errors.deadletterqueue.topic.name", topic)
        };
        dead_letter_topic.iter().fold(queue, with_dead_letters).create().await?;
    }
    let elected = async {
        for admin in &admins {
            loop {
                let states = admin.partition_states(None, true).await?;
                let knows_all = all.keys().all(|name| states.iter().any(|state| state.topic == **name));
                if knows_all && states.iter().all(|state| state.leader_node.is_some()) {
                    break;
                }
                sleep(LEADER_CHECK_INTERVAL).await;
            }
        }
        Ok(())
    };
    timeout(PATIENCE, elected).await.unwrap_or_else(|_| {
        Err(Failure::refused(format!("some partitions have no leader after {PATIENCE:?}")))
    })
}
