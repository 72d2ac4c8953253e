//! Which writes with a schema leave the shard's thread.

use std::collections::BTreeMap;
use std::path::PathBuf;

use caudal_harness::Broker;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::validation::post;

use super::*;

/// How often each thread of the reader pool, of the registry and of validation has gone back to sleep.
fn sleeps(broker: &Broker) -> BTreeMap<PathBuf, u64> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", broker.pid())).unwrap().flatten();
    let of_helper = |thread: PathBuf| {
        let status = std::fs::read_to_string(thread.join("status")).ok()?;
        let is_helper = status.starts_with("Name:\treader-") || status.starts_with("Name:\ttokio-");
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:\t"))?;
        is_helper.then(|| (thread, count.parse().unwrap()))
    };
    threads.filter_map(|thread| of_helper(thread.path())).collect()
}

/// The hand-offs of some writes, and those of periodic tasks in the meantime.
async fn hand_offs(broker: &Broker, writes: u64, write: &impl AsyncFn()) -> u64 {
    let before = sleeps(broker);
    for _ in 0..writes {
        write().await;
    }
    sleeps(broker).iter().map(|(thread, count)| count - before.get(thread).unwrap_or(&0)).sum()
}

/// Periodic tasks and the compilation of the schema only add hand-offs, so the best of many short attempts counts.
async fn stays_on_the_shard(broker: &Broker, write: impl AsyncFn()) -> bool {
    for _ in 0..50 {
        if hand_offs(broker, 8, &write).await <= 2 {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_record_is_encoded_and_validated_on_the_shard() {
    let stage = Stage::new().await;
    for (format, text, payload) in [
        ("AVRO", AVRO, &b"\x02a"[..]),
        ("PROTOBUF", r#"syntax = "proto3"; message Order { string item = 1; }"#, b"\x00\x0a\x01a"),
        ("JSON", r#"{"properties":{"item":{"type":"string"}}}"#, br#"{"item":"a"}"#),
    ] {
        stage.api.create(format, 1, &[FULL, ("durability", "memory")]).await;
        let value = framed(register(&stage.broker, &format!("{format}-value"), format, text).await, payload);
        let write = async || {
            stage.api.send_batch(format, 0, batch(&[&value], Codec::None)).await.unwrap();
            post(&stage.broker, format, r#"{"item":"a"}"#).unwrap();
        };
        assert!(stays_on_the_shard(&stage.broker, write).await, "{format}");

        let stored = stage.api.read_all(format, 0).await;
        assert!(stored.len() > 2 && stored.iter().all(|(_, other)| other.as_bytes() == value), "{stored:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expensive_schema_leaves_the_shard_and_has_the_usual_result() {
    let stage = Stage::new().await;
    stage.api.create("validated", 1, &[FULL, JSON, ("durability", "memory")]).await;
    stage.api.create("encoded", 1, &[("durability", "memory")]).await;
    for subject in ["validated-value", "encoded-value"] {
        register(&stage.broker, subject, "JSON", r#"{"pattern":"^(?:a?){2000}b"}"#).await;
    }

    let send = async |value: &[u8]| stage.api.send_batch("validated", 0, batch(&[value], Codec::None)).await;
    let validate = async || _ = send(br#""b""#).await.unwrap();
    assert!(hand_offs(&stage.broker, 40, &validate).await >= 20);
    assert_eq!(send(br#""c""#).await.unwrap_err().reason, caudal_client::Reason::SchemaViolation);

    let encode = async || _ = post(&stage.broker, "encoded", r#""b""#).unwrap();
    assert!(hand_offs(&stage.broker, 40, &encode).await >= 20);
    assert_rejected(post(&stage.broker, "encoded", r#""c""#), "a match for the pattern");
}
