//! A secured cluster, and puts that its quotas stop halfway.

use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::KeyFile;

use super::*;

pub(super) struct Secured {
    /// An administrator.
    pub(super) root: Client,
    /// A user without ACLs.
    pub(super) alice: Client,
    pub(super) cluster: Cluster,
    key: KeyFile,
    _directory: tempfile::TempDir,
}

impl Secured {
    pub(super) fn start(brokers: usize) -> Secured {
        let directory = tempfile::tempdir().unwrap();
        let key = KeyFile::create(directory.path()).unwrap();
        let cluster = Cluster::start_with(directory.path(), brokers, &[&key.setting(), LISTEN]).unwrap();
        let (root, alice) = Default::default();
        let secured = Secured { root, alice, cluster, key, _directory: directory };
        Secured { root: secured.user("root", " --admin"), alice: secured.user("alice", ""), ..secured }
    }

    /// Runs a command as the operator.
    pub(super) fn run(&self, line: &str) -> String {
        let output =
            self.key.caudal(&self.cluster.addresses(), &line.split(' ').collect::<Vec<_>>(), b"").unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn user(&self, name: &str, flags: &str) -> Client {
        let path = self.key.path.with_file_name(name);
        self.run(&format!("user create {name} --no-password{flags}"));
        let created = self.run(&format!("user key {name} --for kinesis --json --file {}", path.display()));
        let signed_ms =
            serde_json::from_str::<Value>(&created).unwrap()["key"]["created_ms"].as_i64().unwrap();
        let file = std::fs::read_to_string(path).unwrap();
        let mut values = file.lines().filter_map(|line| Some(line.split_once(" = ")?.1.to_owned()));
        let (key_id, secret) = (values.next().unwrap(), values.next().unwrap());
        Client {
            key_id,
            secret,
            signed_ms,
            tls: Some(self.key.anonymous()),
            ..Client::to(&self.cluster.brokers[0])
        }
    }

    /// Puts through a broker, and runs `meanwhile` when only the first batch is stored, in `shard`. That batch must be [`large`].
    pub(super) async fn put_around(
        &self,
        broker: usize,
        shard: usize,
        entries: &[Value],
        meanwhile: impl Future,
    ) -> Value {
        let alice =
            Client { address: Client::to(&self.cluster.brokers[broker]).address, ..self.alice.clone() };
        self.interrupt(alice.ok("PutRecords", json!({"Records": entries})), shard, meanwhile).await
    }

    /// The same for any put by alice.
    pub(super) async fn interrupt(
        &self,
        put: impl Future<Output = Value>,
        shard: usize,
        meanwhile: impl Future,
    ) -> Value {
        self.run("user alter alice --admin --produce-quota 1KiB");
        let mut iterator = self.root.iterator(shard, "LATEST").await;
        let interrupting = async {
            eventually("the first batch", async || !self.root.drain(&mut iterator).await.is_empty()).await;
            meanwhile.await;
            self.run("user alter alice --produce-quota 1GiB");
        };
        tokio::join!(put, interrupting).0
    }
}

/// A batch of this topic has space for one [`large`] record.
pub(super) const CREATE_TOPIC: &str = "topic create orders -c max.message.bytes=60100";

pub(super) fn large(text: &str) -> String {
    format!("{text:60000}")
}
