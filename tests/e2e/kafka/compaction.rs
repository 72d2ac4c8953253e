//! Compacted topics through Kafka's protocol: keys are required, and `cleanup.policy` is a list.

use bytes::Bytes;
use caudal_harness::wait;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::delete_records;
use caudal_proto::batch::{Builder, Codec, batches, records};
use caudal_proto::v1::{OffsetAnchor, Reason};
use caudal_tests::batches::WHEN;
use caudal_tests::compaction::EAGER;
use caudal_tests::kafka::admin::{TOPIC, alter_some, configs, value};

use super::with_topic;

const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// A batch with a record for each key. The values are long, so that the batch is really compressed.
fn batch(keys: &[Option<&str>], codec: Codec) -> Bytes {
    let mut builder = Builder::new();
    for key in keys {
        builder.push(WHEN, key.map(str::as_bytes), Some(&[b'x'; 500]), []).unwrap();
    }
    builder.finish(codec, None).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn both_listeners_reject_a_record_without_a_key_in_every_codec() {
    let (stage, mut client) = with_topic(1, &EAGER).await;
    for codec in CODECS {
        let keyless = batch(&[Some(""), Some("k"), None, Some("k"), None], codec);
        let result = client.produce("t", 0, keyless.clone()).await;
        let invalid: Vec<i32> = result.record_errors.iter().map(|error| error.batch_index).collect();
        assert_eq!((result.error_code, invalid), (ErrorCode::INVALID_RECORD, vec![2, 4]), "{codec:?}");
        let rejected = stage.api.send_batch("t", 0, keyless).await.unwrap_err();
        assert_eq!((rejected.reason, &*rejected.metadata["record"]), (Reason::KeyRequired, "2"), "{codec:?}");
    }
    assert_eq!(stage.api.offset("t", 0, OffsetAnchor::End).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn cleaned_batches_of_every_codec_keep_their_offsets() {
    let (_stage, mut client) = with_topic(1, &EAGER).await;
    for codec in CODECS {
        let sent = batch(&[Some("shared"), Some(codec.name())], codec);
        assert_eq!(client.produce("t", 0, sent).await.error_code, ErrorCode::NONE);
    }
    wait::until_async("the topic is compacted", async || {
        let fetched = Bytes::from(client.fetch("t", 0, 0, 0).await.records.0.concat());
        let decoded = batches(&fetched).flat_map(|batch| records(&batch.unwrap(), 1 << 20).unwrap());
        wait::equal(Vec::from_iter(decoded.map(|record| record.unwrap().offset)), [1, 3, 5, 7, 8, 9])
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cleanup_policy_is_edited_as_a_list_and_decides_whether_records_can_be_deleted() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for (operation, element, policy, deletion) in [
        (APPEND, "compact", "delete,compact", ErrorCode::NONE),
        (APPEND, "compact", "delete,compact", ErrorCode::NONE),
        (SUBTRACT, "delete", "compact", ErrorCode::POLICY_VIOLATION),
        (APPEND, "delete", "compact,delete", ErrorCode::NONE),
        (SUBTRACT, "compact", "delete", ErrorCode::NONE),
    ] {
        let code = alter_some(&mut client, "t", &[(operation, "cleanup.policy", Some(element))]).await;
        assert_eq!(code, ErrorCode::NONE);
        assert_eq!(value(&configs(&mut client, TOPIC, "t").await, "cleanup.policy").0, policy);
        let partitions = vec![delete_records::Partition { partition_index: 0, offset: 0 }];
        let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
        let response = client.ask(2, &delete_records::Request { topics, timeout_ms: 30_000 }).await;
        assert_eq!(response.topics[0].partitions[0].error_code, deletion, "{policy}");
    }
}
