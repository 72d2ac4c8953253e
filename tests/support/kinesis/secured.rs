//! A secured cluster, and puts that its quotas stop halfway.

use std::ops::Deref;

use caudal_harness::Cluster;

use super::*;

pub struct Secured {
    /// An administrator.
    pub root: Client,
    /// A user without ACLs.
    pub alice: Client,
    cluster: Cluster,
}

impl Deref for Secured {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Secured {
    pub fn start(brokers: usize) -> Secured {
        let cluster = Fixture::new().secured().setting(LISTEN).cluster(brokers);
        let first = &cluster.brokers[0];
        Secured { root: user(first, "root", "--admin"), alice: user(first, "alice", ""), cluster }
    }

    /// Puts through a broker, and runs `meanwhile` when only the first batch is stored, in `shard`. That batch must be [`large`].
    pub async fn put_around(
        &self,
        broker: usize,
        shard: usize,
        entries: &[Value],
        meanwhile: impl Future,
    ) -> Value {
        let alice = Client { address: Client::to(&self.brokers[broker]).address, ..self.alice.clone() };
        self.interrupt(alice.ok("PutRecords", json!({"Records": entries})), shard, meanwhile).await
    }

    /// The same for any put by alice.
    pub async fn interrupt(
        &self,
        put: impl Future<Output = Value>,
        shard: usize,
        meanwhile: impl Future,
    ) -> Value {
        self.ok("user alter alice --admin --produce-quota 1KiB");
        for broker in &self.brokers {
            wait::until("each broker has the quota", || {
                wait::contains(broker.json("user list").to_string(), r#""produce_quota":1024"#)
            });
        }
        let mut iterator = self.root.iterator(shard, "LATEST").await;
        let interrupting = async {
            let is_stored =
                async || wait::that(self.root.drain(&mut iterator).await, |texts| !texts.is_empty());
            wait::until_async("the first batch is stored", is_stored).await;
            meanwhile.await;
            self.ok("user alter alice --produce-quota 1GiB");
        };
        tokio::join!(put, interrupting).0
    }
}

fn user(broker: &Broker, name: &str, flags: &str) -> Client {
    let path = broker.path(name);
    broker.ok(format!("user create {name} --no-password {flags}"));
    let created = broker.json((format!("user key {name} --for kinesis --file"), [&path]));
    let signed_ms = created["key"]["created_ms"].as_i64().unwrap();
    let file = std::fs::read_to_string(path).unwrap();
    let mut values = file.lines().filter_map(|line| Some(line.split_once(" = ")?.1.to_owned()));
    let (key_id, secret) = (values.next().unwrap(), values.next().unwrap());
    Client { key_id, secret, signed_ms, tls: Some(broker.key().anonymous()), ..Client::to(broker) }
}

/// A batch of this topic has space for one [`large`] record.
pub const ORDERS: &str = "orders -c max.message.bytes=60100";

pub fn large(text: &str) -> String {
    format!("{text:60000}")
}
