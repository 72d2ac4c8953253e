//! The topics, queues and schemas that the flags of `caudal dev` name.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use caudal_broker::server::Ready;
use caudal_client::Client;
use tokio::time::{sleep, timeout};

use super::{Args, schemas};
use crate::failure::Failure;
use crate::values::{Pair, config_pair};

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

/// `TOPIC:KEY=VALUE`
#[derive(Debug, Clone)]
pub(super) struct ConfigFlag {
    topic: String,
    setting: Pair,
}

impl FromStr for ConfigFlag {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ConfigFlag, &'static str> {
        let expected = "expected a topic and a setting, such as users:cleanup.policy=compact";
        let (topic, setting) = text.split_once(':').ok_or(expected)?;
        Ok(ConfigFlag { topic: topic.to_owned(), setting: config_pair(setting).map_err(|_| expected)? })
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

/// The topics to create, with their numbers of partitions.
fn all_topics(args: &Args) -> BTreeMap<&String, i32> {
    let of_queues = args.queues.iter().flat_map(|queue| queue.dead_letter_topic.iter().chain([&queue.topic]));
    let mut all: BTreeMap<_, _> = of_queues.map(|topic| (topic, 1)).collect();
    all.extend(args.topics.iter().map(|TopicFlag(name, partitions)| (name, *partitions)));
    all
}

/// Rejects a setting for a topic that no flag creates: after a typing error, the tests would run without it.
pub(super) fn check(args: &Args) -> Result<(), Failure> {
    let all = all_topics(args);
    match args.topic_configs.iter().find(|config| !all.contains_key(&config.topic)) {
        Some(ConfigFlag { topic, .. }) => Err(Failure::usage(format!(
            "--topic-config names topic {topic}, which is not created: add --topic {topic}"
        ))),
        None => Ok(()),
    }
}

/// Creates them, and waits until every broker knows a leader for every partition.
pub(super) async fn create(ready: &[Ready], args: &Args) -> Result<(), Failure> {
    let mut clients = Vec::new();
    for broker in ready {
        clients.push(Client::builder(&broker.grpc).request_timeout(PATIENCE).connect().await?);
    }
    let admins: Vec<_> = clients.iter().map(Client::admin).collect();
    schemas::register(&clients[0], &args.schemas).await?;
    let all = all_topics(args);
    for (name, partitions) in &all {
        let mut topic = admins[0].new_topic(*name).partitions(*partitions);
        for config in args.topic_configs.iter().filter(|config| config.topic == **name) {
            topic = topic.config(&config.setting.key, &config.setting.value);
        }
        topic.create().await.map_err(|error| Failure::from(error).about(format_args!("topic {name}")))?;
    }
    for QueueFlag { name, topic, dead_letter_topic } in &args.queues {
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
