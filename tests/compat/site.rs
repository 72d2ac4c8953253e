//! One broker with all its listeners, and the commands that tests run against it.

use std::ops::Deref;
use std::path::Path;

use caudal_client::Client;
use caudal_harness::Broker;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait;
use caudal_tests::sdk;
use serde_json::Value;
use tonic::{Code, Response, Status};

/// A thousand years in milliseconds, for settings that cannot be unlimited. Fixtures must not expire.
pub(crate) const FOREVER_MS: i64 = 1000 * 365 * 24 * 3_600_000;

/// Settings with which the idle groups and transactional ids of an archive do not expire.
pub(crate) const RETAINING: [&str; 2] = ["offset_retention=36500d", "transactional_id_retention=36500d"];

/// A cluster of one broker. Dropping it kills the broker.
pub(crate) struct Site {
    pub(crate) broker: Broker,
}

impl Deref for Site {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.broker
    }
}

impl Site {
    pub(crate) fn start(data: &Path, key: Option<KeyFile>) -> Site {
        Site::start_with(data, key, &[])
    }

    /// Starts the broker with `more` settings, each in the form `KEY=VALUE`.
    pub(crate) fn start_with(data: &Path, key: Option<KeyFile>, more: &[&str]) -> Site {
        std::fs::create_dir_all(data.parent().unwrap()).unwrap();
        let key_setting = key.as_ref().map(KeyFile::setting);
        let mut settings = vec!["shards=1", "kafka.listen=127.0.0.1:0", "kinesis.listen=127.0.0.1:0"];
        settings.extend(key_setting.as_deref());
        settings.extend(RETAINING);
        settings.extend(more);
        Site { broker: Broker::start(data, &settings).unwrap() }
    }

    pub(crate) fn kill_and_restart(&mut self) {
        self.broker.kill().unwrap();
        self.broker.restart().unwrap();
    }

    pub(crate) async fn client(&self) -> Client {
        sdk::connect(self).await
    }

    /// Creates a topic without retention. In this and the following methods, flags may follow the topic's name.
    pub(crate) fn create_topic(&self, topic: &str) {
        self.ok(format!("topic create {topic} -c retention.ms=-1"));
    }

    /// Writes records in the form `KEY=VALUE KEY=VALUE`. An empty value is a tombstone.
    pub(crate) fn produce(&self, topic: &str, records: &str) {
        self.input(format!("{records} ")).ok((format!("produce {topic} --tombstone -f"), ["%k=%v "]));
    }

    /// All records, in the form `OFFSET:KEY=VALUE OFFSET:KEY=VALUE`. A tombstone has the value `null`.
    pub(crate) fn consume(&self, topic: &str) -> String {
        self.ok((format!("consume {topic} -e --null null -f"), ["%o:%k=%v "])).trim_end().to_owned()
    }

    /// Waits until [`Site::consume`] returns `expected`.
    #[track_caller]
    pub(crate) fn wait_for(&self, topic: &str, expected: &str) {
        wait::until(&format!("{topic} has its records"), || wait::equal(self.consume(topic), expected));
    }

    /// All records with all their fields, by partition and offset.
    pub(crate) fn records(&self, topic: &str) -> Value {
        // Some archives have a transaction that is open on purpose.
        let output = self.run(format!("consume {topic} -e --wait 0s --json"));
        assert!(output.code == 0 || output.stderr.contains("stopped at an open transaction"), "{output:?}");
        let lines = output.stdout;
        let mut records: Vec<Value> = lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        records.sort_by_key(|record| record["partition"].as_i64());
        records.into()
    }

    /// A group's committed offsets, each as `TOPIC:PARTITION=OFFSET METADATA`.
    pub(crate) async fn offsets(&self, group: &str) -> Vec<String> {
        let partitions = self.client().await.admin().describe_group(group).await.unwrap().partitions;
        let lines = partitions.iter().filter_map(|one| {
            Some(format!("{}:{}={} {}", one.topic, one.partition, one.committed?, one.metadata))
        });
        lines.map(|line| line.trim_end().to_owned()).collect()
    }
}

/// Repeats a call while the broker is unavailable, as it is until its partitions have elected it.
pub(crate) async fn when_available<T>(mut call: impl AsyncFnMut() -> Result<Response<T>, Status>) -> T {
    wait::until_async("the broker is available", async || match call().await {
        Err(status) if status.code() == Code::Unavailable => Err(status.into()),
        result => Ok(result.unwrap().into_inner()),
    })
    .await
}

/// Asserts that `found` equals `saved`, except that its objects may have more fields.
#[track_caller]
pub(crate) fn assert_includes(found: &Value, saved: &Value) {
    assert!(!saved.is_null() && includes(found, saved), "the release had\n{saved}\nbut found\n{found}");
}

fn includes(found: &Value, saved: &Value) -> bool {
    match (found, saved) {
        (Value::Object(found), Value::Object(saved)) => {
            saved.iter().all(|(name, saved)| found.get(name).is_some_and(|found| includes(found, saved)))
        }
        (Value::Array(found), Value::Array(saved)) => {
            found.len() == saved.len() && found.iter().zip(saved).all(|(found, saved)| includes(found, saved))
        }
        _ => found == saved,
    }
}

#[test]
fn a_new_field_is_the_only_difference_that_is_allowed() {
    use serde_json::json;
    let saved = json!([{"a": 1}]);
    assert!(includes(&json!([{"a": 1, "b": 2}]), &saved));
    for found in [json!([]), json!([{}]), json!([{"a": 2}]), json!([{"a": 1}, {"a": 1}])] {
        assert!(!includes(&found, &saved), "{found}");
    }
}
