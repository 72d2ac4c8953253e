//! The topics, queues and schemas that the flags of `caudal dev` name.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::time::Duration;

use caudal_broker::server::Ready;
use caudal_client::administration::topics::{CreateOptions, NewTopic, PartitionScope};
use caudal_client::{Admin, Client};
use tokio::time::{sleep, timeout};

use super::{Args, schemas};
use crate::failure::Failure;
use crate::topic::file::TopicFile;
use crate::values::{Pair, config_pair};

/// For a busy CI machine.
const PATIENCE: Duration = Duration::from_secs(60);

const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// `NAME[:PARTITIONS]`
#[derive(Debug, Clone)]
pub(super) struct TopicFlag(String, Option<i32>);

impl FromStr for TopicFlag {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<TopicFlag, &'static str> {
        let (name, partitions) = text.split_once(':').unwrap_or((text, "1"));
        let partitions = partitions.parse().ok().filter(|count| *count > 0 && !name.is_empty());
        let partitions =
            partitions.ok_or("expected a name and an optional number of partitions, such as orders:6")?;
        Ok(TopicFlag(name.to_owned(), text.contains(':').then_some(partitions)))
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

/// The topics of all flags. The other flags override the file.
pub(super) struct Topics {
    by_name: BTreeMap<String, NewTopic>,
    file: Option<TopicFile>,
}

impl Topics {
    /// Rejects a setting for a topic that no flag creates: after a typing error, the tests would run without it.
    pub(super) fn new(args: &Args) -> Result<Topics, Failure> {
        let file = args.topic_file.as_deref().map(TopicFile::read).transpose()?;
        let mut by_name = BTreeMap::new();
        for declared in file.iter().flat_map(|file| &file.topics) {
            by_name.insert(declared.name.clone(), declared.new_topic());
        }
        for name in args.queues.iter().flat_map(|queue| queue.dead_letter_topic.iter().chain([&queue.topic]))
        {
            by_name.entry(name.clone()).or_insert_with(|| NewTopic::new(name));
        }
        for TopicFlag(name, partitions) in &args.topics {
            let topic = by_name.entry(name.clone()).or_insert_with(|| NewTopic::new(name));
            topic.partitions = partitions.or(topic.partitions);
        }

        for ConfigFlag { topic, setting } in &args.topic_configs {
            let Some(created) = by_name.get_mut(topic) else {
                return Err(Failure::usage(format!(
                    "--topic-config names topic {topic}, which is not created: add --topic {topic}"
                )));
            };
            created.configs.insert(setting.key.clone(), setting.value.clone());
        }
        for topic in by_name.values_mut() {
            fit_to_brokers(topic, args.nodes.into());
        }
        Ok(Topics { by_name, file })
    }

    pub(super) fn has_tiered(&self) -> bool {
        let mut values = self.by_name.values().filter_map(|topic| topic.configs.get("remote.storage.enable"));
        values.any(|value| value.eq_ignore_ascii_case("true"))
    }

    async fn create(&self, admin: &Admin) -> Result<(), Failure> {
        if self.by_name.is_empty() {
            return Ok(());
        }
        let topics = self.by_name.values().cloned().collect();
        for (name, result) in admin.create_topics(topics, CreateOptions::default()).await? {
            let Err(error) = result else { continue };
            let place = self.file.as_ref().and_then(|file| {
                let declared = file.topics.iter().find(|declared| declared.name == name)?;
                Some(file.place(declared.line_of(&error), &format!("topic {name}")))
            });
            return Err(Failure::from(error).about(place.unwrap_or_else(|| format!("topic {name}"))));
        }
        Ok(())
    }

    /// Creates the queues of the file, except those that a flag overrides.
    async fn create_queues(&self, admin: &Admin, flags: &[QueueFlag]) -> Result<(), Failure> {
        let Some(file) = &self.file else { return Ok(()) };
        for queue in file.queues.iter().filter(|queue| flags.iter().all(|flag| flag.name != queue.name)) {
            if let Err(error) = queue.new_queue(admin).create().await {
                let place = file.place(queue.line_of_error(&error), &format!("queue {}", queue.name));
                return Err(Failure::from(error).about(place));
            }
        }
        Ok(())
    }
}

/// Lowers valid values that need more brokers than there are. Invalid ones stay, so that they fail here as in production.
fn fit_to_brokers(topic: &mut NewTopic, brokers: i32) {
    let default = if brokers >= 3 { 3 } else { 1 };
    let declared = topic.replicas.unwrap_or(3);
    if matches!(declared, 3 | 5) && declared > brokers {
        topic.replicas = Some(default);
    }

    let majority = topic.replicas.unwrap_or(default) / 2 + 1;
    if let Some(value) = topic.configs.get_mut("min.insync.replicas")
        && value.parse::<i32>().is_ok_and(|count| count > majority && count <= declared / 2 + 1)
    {
        *value = majority.to_string();
    }
}

/// Creates them, and waits until every broker knows a leader for every partition.
pub(super) async fn create(ready: &[Ready], args: &Args, topics: &Topics) -> Result<(), Failure> {
    let mut clients = Vec::new();
    for broker in ready {
        clients.push(Client::builder(&broker.grpc).request_timeout(PATIENCE).connect().await?);
    }
    let admins: Vec<_> = clients.iter().map(Client::admin).collect();
    schemas::register(&clients[0], &args.schemas).await?;
    topics.create(&admins[0]).await?;
    topics.create_queues(&admins[0], &args.queues).await?;
    for QueueFlag { name, topic, dead_letter_topic } in &args.queues {
        let queue = admins[0]
            .new_queue(name)
            .topic(topic)
            .setting("backoff.min.ms", "0")
            .setting("backoff.max.ms", "0");
        let with_dead_letters = |queue: caudal_client::administration::queues::QueueBuilder, topic| {
            queue.setting("errors.deadletterqueue.topic.name", topic)
        };
        dead_letter_topic.iter().fold(queue, with_dead_letters).create().await?;
    }
    let elected = async {
        for admin in &admins {
            loop {
                let states = admin.partition_states(PartitionScope::All).await?;
                let known: BTreeSet<&String> = states.iter().map(|state| &state.topic).collect();
                let knows_all = topics.by_name.keys().all(|name| known.contains(name));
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
