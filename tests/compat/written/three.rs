//! A cluster of three: replicas that moved, a leader that died, a broker that is drained, and the end of all at once.

use std::path::Path;

use caudal_client::administration::cluster::{BalancerChange, BalancerMode};
use caudal_client::administration::topics::NewTopic;
use caudal_client::{Client, Codec, NewRecord};

use super::member;
use crate::compat::brokers::{Brokers, Kind};

/// Writes the folder `three` below `folder`, and kills its brokers.
pub(crate) async fn write(folder: &Path) {
    let mut brokers = Brokers::start(folder, Kind::Three, &["shards=1"]);
    brokers.wait_until_well();
    let client = brokers.client().await;
    let admin = client.admin();
    // Automatic balancing would move replicas while the tests compare them.
    let mut change = BalancerChange::default();
    change.mode = Some(BalancerMode::Repair);
    admin.configure_balancer(&change, false).await.unwrap();
    for (name, partitions, replicas) in [("shared", 3, 3), ("single", 3, 1), ("moved", 2, 3)] {
        let topic =
            NewTopic::new(name).partitions(partitions).replicas(replicas).config("retention.ms", "-1");
        admin.create_topic(topic).await.unwrap();
    }
    fill(&client, &["shared", "single", "moved"], Codec::Gzip).await;
    brokers.wait_until_well();
    admin.move_partition("moved", 0, &[2], false).await.unwrap();
    admin.move_partition("single", 0, &[3, 1, 2], false).await.unwrap();
    brokers.wait_until_well();
    fill(&client, &["shared", "single", "moved"], Codec::Snappy).await;
    admin.move_partition("moved", 0, &[3, 2, 1], false).await.unwrap();
    brokers.wait_until_well();
    // A move that only changes the order pins the leader.
    let mut replicas =
        admin.describe_topics(&["shared"]).await.unwrap().remove(0).1.unwrap().partitions.remove(0).replicas;
    replicas.rotate_left(1);
    admin.move_partition("shared", 0, &replicas, false).await.unwrap();
    brokers.wait_until_well();
    // Whoever decides, and leads some of the partitions.
    let decides = admin.describe_cluster().await.unwrap().control_leader.unwrap().to_string();
    let decides = brokers.all.iter_mut().find(|one| one.ready("node") == Some(&decides)).unwrap();
    decides.kill().unwrap();
    fill(&client, &["shared", "moved"], Codec::Lz4).await;
    decides.restart().unwrap();
    brokers.wait_until_well();
    fill(&client, &["shared", "single", "moved"], Codec::Zstd).await;
    let paced = NewTopic::new("paced").partitions(2).replicas(3).config("durability", "memory");
    admin.create_topic(paced.config("retention.ms", "-1")).await.unwrap();
    fill(&client, &["paced"], Codec::None).await;
    brokers.wait_until_well();
    admin.drain_node(2, true).await.unwrap();
    let _member = member(&client, "shared").await;
    brokers.kill();
}

async fn fill(client: &Client, topics: &[&str], codec: Codec) {
    let producer = client.producer().codec(codec).build().await.unwrap();
    for topic in topics {
        for partition in client.admin().partitions(topic).await.unwrap() {
            for number in 0..5 {
                let value = format!("{number} by {codec}, by {codec}, by {codec}, by {codec}, by {codec}");
                let key = number.to_string();
                let record = NewRecord::to(topic).partition(partition).key(&key).value(&value);
                drop(producer.send(record).await.unwrap());
            }
        }
    }
    producer.close().await.unwrap();
}
