//! What a release leaves on disks, written by its own broker: a broker alone, a cluster of three, and a secured broker.

use std::time::Duration;

use caudal_client::administration::groups::{SeekTo, TopicPartitions};
use caudal_client::administration::topics::TopicAlteration;
use caudal_client::{Admin, Client, Consumer, GroupConfig, NewOffset, NewRecord};

use crate::compat::site::{FOREVER_MS, Site};

pub(crate) mod alone;
pub(crate) mod secured;
pub(crate) mod three;

/// The group that has committed offsets. It has a member when its brokers are killed: one that nobody is in is forgotten a
/// week later, whether brokers run or not.
pub(crate) const GROUP: &str = "handlers";

/// Commands of a partition that holds state, after which its log begins with a snapshot.
const COMMANDS_TO_A_SNAPSHOT: usize = 10_100;

/// Concurrent clients share their syncs, which shortens the recording.
const WORKERS: usize = 64;

const COMMANDS_PER_WORKER: usize = COMMANDS_TO_A_SNAPSHOT.div_ceil(WORKERS);

/// Alters a topic until the control partition has a snapshot.
pub(crate) async fn snapshot_control_partition(admin: Admin, topic: &'static str) {
    let mut working = tokio::task::JoinSet::new();
    for worker in 0..WORKERS {
        let admin = admin.clone();
        working.spawn(async move {
            for number in 0..COMMANDS_PER_WORKER {
                let alteration =
                    TopicAlteration::new(topic).set("flush.ms", (worker * 1000 + number).to_string());
                admin.alter_topics(vec![alteration], false).await.unwrap().remove(0).1.unwrap();
            }
        });
    }
    working.join_all().await;
}

/// Seeks a group until its partition of `__groups` has a snapshot.
pub(crate) async fn snapshot_group_partition(admin: Admin, group: &str, topic: &'static str) {
    let mut working = tokio::task::JoinSet::new();
    for _ in 0..WORKERS {
        let (admin, group) = (admin.clone(), group.to_owned());
        working.spawn(async move {
            for number in 0..COMMANDS_PER_WORKER as i64 {
                let all = vec![TopicPartitions::new(topic, Vec::new())];
                admin.seek_group(&group, SeekTo::Offset(number % 10), all, false).await.unwrap();
            }
        });
    }
    working.join_all().await;
}

/// A member of the group that has handled seven records of each partition of a topic. To be kept until the brokers die.
pub(crate) async fn member(client: &Client, topic: &str) -> Consumer {
    // It is waited for when the brokers start again.
    let group = GroupConfig::new(GROUP).session_timeout(Duration::from_secs(1)).auto_commit(None);
    let mut member = client.consumer().group(group).subscribe([topic]).build().await.unwrap();
    member.next().await.unwrap().unwrap();
    let handled = member.assignment().into_iter().map(|(topic, partition)| {
        NewOffset::new(&*topic, partition, 7).metadata(format!("as far as \"{partition}\""))
    });
    member.commit_offsets(handled.collect()).await.unwrap();
    member
}

/// Topics whose offsets have gaps, which a copy must keep. `orders:0` begins with an aborted transaction, `orders:1` is
/// trimmed, and `prices` has been cleaned once and is never cleaned again.
pub(crate) async fn orders_and_prices(site: &Site) {
    site.create_topic("orders -p 2");
    let mut producer = site.client().await.transactional_producer("checkout").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("orders").partition(0).value("aborted")).await.unwrap();
    producer.flush().await.unwrap();
    producer.abort().await.unwrap();
    // A successor waits for the marker.
    site.client().await.transactional_producer("checkout").build().await.unwrap();
    for partition in ["orders -p 0 -H trace=7", "orders -p 1 -z lz4"] {
        site.produce(partition, "a=1 b=2 c=3 d=4 e=5 f=6 g=7 h=8");
    }
    site.ok("topic trim orders -p 1 --before-offset 3 --yes");
    site.create_topic(&format!(
        "prices -c cleanup.policy=compact -c segment.ms=100 -c delete.retention.ms={FOREVER_MS}"
    ));
    site.produce("prices", "pear=1 apple=2 apple=3");
    site.wait_for("prices", "0:pear=1 2:apple=3");
    site.ok(format!("topic alter prices --set min.compaction.lag.ms={FOREVER_MS}"));
}
