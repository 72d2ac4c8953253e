//! The catalog, the groups and the records of an archive as sorted lines, which every later commit must find again.
//!
//! `releases/COMMIT/contents/` has a listing for each broker or cluster of an archive. It omits what may differ between two
//! starts or two releases: leaders, members, defaults, internal topics, the format level, and records that expire.

use std::collections::BTreeSet;

use caudal_client::administration::topics::{ConfigSource, TopicDescription};
use caudal_client::administration::transactions::TransactionState;
use caudal_client::{Admin, Client, Consumer, ErrorKind, Isolation, Record, Start};
use caudal_harness::{Cli, wait};
use caudal_tests::sdk;

use crate::compat::holdings::{all_groups, shown};
use crate::compat::releases::{self, Release};

/// The lines to omit after a restore: a new cluster has its own ids and defaults.
pub(crate) const NEW_CLUSTER: &[&str] = &["id ", "balancer "];

impl Release {
    /// Asserts that the brokers have exactly the contents of the listing `name`, without the lines that begin with one of
    /// `omitted`. If a release is being recorded, a missing listing is written.
    pub(crate) async fn compare(&self, name: &str, brokers: &Cli, omitted: &[&str]) {
        let mut found = list(&sdk::connect(brokers).await).await;
        found.retain(|line| !omitted.iter().any(|start| line.starts_with(start)));

        let file = format!("contents/{name}.txt");
        if releases::to_record().is_some() && !self.folder.join(&file).exists() {
            std::fs::create_dir_all(self.folder.join("contents")).unwrap();
            self.write(&file, &Vec::from_iter(found.clone()));
        }

        let differences = differences(&BTreeSet::from_iter(self.lines(&file)), &found);
        assert!(
            differences.is_empty(),
            "an upgrade changes {}/{file}:\n{}",
            self.commit,
            differences.join("\n")
        );
    }
}

fn differences(kept: &BTreeSet<String>, found: &BTreeSet<String>) -> Vec<String> {
    let missing = kept.difference(found).map(|line| format!("- {line}"));
    missing.chain(found.difference(kept).map(|line| format!("+ {line}"))).collect()
}

async fn list(client: &Client) -> BTreeSet<String> {
    let admin = client.admin();
    let mut lines = Vec::new();
    // The coordinators respond only after the broker has caught up with the catalog.
    groups(&admin, &mut lines).await;
    transactions(&admin, &mut lines).await;

    let mut consumer = client.consumer().isolation(Isolation::Uncommitted).build().await.unwrap();
    let mut topics = admin.list_topics(false).await.unwrap();
    // A secured broker creates `__audit` at some time after its start.
    topics.retain(|topic| !topic.name.starts_with("__"));
    for summary in topics {
        let topic = admin.describe_topics(&[&summary.name]).await.unwrap().remove(0).1.unwrap();
        describe(&topic, &mut lines);
        if keeps_records(&topic) {
            for partition in &topic.partitions {
                records(&mut consumer, &topic.name, partition.partition, &mut lines).await;
            }
        }
    }

    queues(&admin, &mut lines).await;
    cluster(&admin, &mut lines).await;
    users(&admin, &mut lines).await;
    schemas(client, &mut lines).await;
    lines.into_iter().collect()
}

fn describe(topic: &TopicDescription, lines: &mut Vec<String>) {
    let name = &topic.name;
    lines.push(format!("id topic {name} {}", topic.id));

    // The balancer may change their order.
    let mut replicas: Vec<_> = topic.partitions.iter().map(|partition| partition.replicas.clone()).collect();
    replicas.iter_mut().for_each(|nodes| nodes.sort_unstable());
    lines.push(format!("topic {name} replicas={replicas:?}"));
    for config in topic.configs.iter().filter(|config| config.source == ConfigSource::Topic) {
        lines.push(format!("topic {name} {}={}", config.key, config.value));
    }
}

fn keeps_records(topic: &TopicDescription) -> bool {
    let has = |key: &str, value: &str| topic.configs.iter().any(|it| it.key == key && it.value == value);
    has("retention.ms", "-1") || has("cleanup.policy", "compact")
}

/// The count and a checksum of a partition's records, including the aborted ones, and its lost offsets.
async fn records(consumer: &mut Consumer, topic: &str, partition: i32, lines: &mut Vec<String>) {
    let end = consumer.assign(topic, partition, Start::End).await.unwrap();
    consumer.unassign(topic, partition).await.unwrap();
    let start = consumer.assign_until(topic, partition, Start::Start, end).await.unwrap();

    let mut count = 0;
    let mut checksum = crc32fast::Hasher::new();
    while let Some(next) = wait::done("the next record", consumer.next()).await.transpose() {
        match next {
            Ok(record) => {
                count += 1;
                checksum.update(content(&record).as_bytes());
            }
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::Damaged, "{error}");
                let [first, last] = ["first_offset", "last_offset"].map(|key| &error.metadata()[key]);
                lines.push(format!("lost {topic}:{partition} {first}..={last}"));
                consumer
                    .seek(topic, partition, Start::Offset(last.parse::<i64>().unwrap() + 1))
                    .await
                    .unwrap();
            }
        }
    }

    consumer.unassign(topic, partition).await.unwrap();
    lines.push(format!(
        "records {topic}:{partition} from={start} count={count} crc32={:08x}",
        checksum.finalize()
    ));
}

fn content(record: &Record) -> String {
    let mut parts = vec![record.key.as_deref(), record.value.as_deref()];
    parts.extend(record.headers.iter().flat_map(|header| [Some(&*header.key), header.value.as_deref()]));

    let parts: Vec<String> = parts.into_iter().map(shown).collect();
    format!("{} {} {}\n", record.offset, record.timestamp_ms, parts.join(" "))
}

async fn groups(admin: &Admin, lines: &mut Vec<String>) {
    for group in all_groups(admin).await {
        for one in admin.describe_group(&group.name).await.unwrap().partitions {
            if let Some(offset) = one.committed {
                let metadata = shown(Some(one.metadata.as_bytes()));
                lines.push(format!(
                    "group {} {}:{} offset={offset} {metadata}",
                    group.name, one.topic, one.partition
                ));
            }
        }
    }
}

async fn transactions(admin: &Admin, lines: &mut Vec<String>) {
    let listing = async || wait::that(admin.list_transactions(false).await?, |list| list.errors.is_empty());
    for one in wait::until_async("every coordinator lists its transactions", listing).await.transactions {
        let is_open = one.state == TransactionState::Ongoing;
        lines.push(format!(
            "transaction {} producer={} epoch={} open={is_open}",
            one.id, one.producer_id, one.producer_epoch
        ));
    }
}

async fn queues(admin: &Admin, lines: &mut Vec<String>) {
    let listing = async || wait::that(admin.list_queues(false).await?, |list| list.errors.is_empty());
    for listed in wait::until_async("every coordinator lists its queues", listing).await.queues {
        let name = &listed.queue.name;
        let described = admin.export_queue(name).await.unwrap();
        let queue = &described.queue;

        let topics: Vec<_> = queue.topics.iter().map(|topic| &topic.topic).collect();
        lines.push(format!("queue {name} topics={topics:?} share_group={}", queue.share_group));
        for (key, value) in queue.settings.iter().chain(&queue.annotations) {
            lines.push(format!("queue {name} {key}={}", shown(Some(value.as_bytes()))));
        }
        for one in described.partitions.iter().filter(|one| one.start_offset > 0 || !one.finished.is_empty())
        {
            lines.push(format!(
                "progress {name} {}:{} start={} finished={:?}",
                one.topic, one.partition, one.start_offset, one.finished
            ));
        }
    }
}

async fn cluster(admin: &Admin, lines: &mut Vec<String>) {
    lines.push(format!("id cluster {}", admin.describe_cluster().await.unwrap().cluster_id));
    for (topic, annotations) in admin.topic_annotations().await.unwrap() {
        for (key, value) in annotations {
            lines.push(format!("annotation {topic} {key}={}", shown(Some(value.as_bytes()))));
        }
    }

    let balancer = admin.balancer_status().await.unwrap();
    lines.push(format!(
        "balancer {} paused={} pins={}",
        balancer.mode.name(),
        balancer.paused,
        balancer.pinned_partitions
    ));
}

async fn users(admin: &Admin, lines: &mut Vec<String>) {
    // A broker without a cluster key has no users.
    let Ok(users) = admin.list_users().await else { return };
    for user in users {
        let subjects = [user.certificate_subjects, user.oidc_subjects];
        lines.push(format!("id user {} {}", user.name, user.id));
        lines.push(format!(
            "user {} admin={} mechanisms={:?} subjects={subjects:?}",
            user.name, user.admin, user.mechanisms
        ));
    }
    for rule in admin.list_rules(None).await.unwrap() {
        let action = format!("{} {} {:?}", rule.operation.name(), rule.resource.name(), rule.name);
        lines.push(format!(
            "acl {} {action} prefixed={} deny={} host={:?}",
            rule.user, rule.prefixed, rule.deny, rule.host
        ));
    }
    for key in admin.list_user_keys().await.unwrap() {
        lines.push(format!("key {} {} crc32={:08x}", key.user, key.kind, crc32fast::hash(&key.public_key)));
    }
}

async fn schemas(client: &Client, lines: &mut Vec<String>) {
    let export = client.schemas().export().await.unwrap();
    for subject in &export.subjects {
        for one in &subject.versions {
            lines.push(format!(
                "subject {} version={} schema={} deleted={}",
                subject.name, one.version, one.id, one.deleted
            ));
        }
    }
    for schema in &export.schemas {
        lines.push(format!(
            "schema {} {} {}",
            schema.id,
            schema.definition.format,
            uuid::Uuid::from_bytes(schema.guid.unwrap())
        ));
    }
}

#[test]
fn a_missing_line_and_an_additional_one_are_reported() {
    let lines = |text: &str| text.split(' ').map(str::to_owned).collect();
    assert_eq!(differences(&lines("a b"), &lines("b c")), ["- a", "+ c"]);
    assert!(differences(&lines("a b"), &lines("b a")).is_empty());
}
