//! The broker corrects the largest timestamp in the header of a Kafka client's batch.

use bytes::Bytes;
use caudal_broker::limits::VERIFIED_BATCHES;
use caudal_kafka::ErrorCode;
use caudal_proto::batch::{Builder, Codec};
use caudal_tests::api::Stage;
use caudal_tests::batches::{ATTRIBUTES, MAX_TIMESTAMP, WHEN, forged};
use caudal_tests::kafka::client::Client;

use super::{LISTEN, at, with_topic};

/// Three records, of which the second has the largest timestamp.
fn correct(codec: Codec, largest: i64) -> Bytes {
    let mut builder = Builder::new();
    for timestamp in [WHEN, largest, WHEN + 1] {
        builder.push(timestamp, None, Some(&[b'x'; 500]), []).expect("a small record");
    }
    builder.finish(codec, None).expect("a small batch")
}

fn with_max(batch: &Bytes, max_timestamp: i64) -> Bytes {
    forged(batch, MAX_TIMESTAMP, &max_timestamp.to_be_bytes())
}

/// Writes a batch, and returns its offset and the stored bytes from the format's number on.
async fn stored(client: &mut Client, batch: Bytes) -> (i64, Vec<u8>) {
    let result = client.produce("t", 0, batch).await;
    assert_eq!(result.error_code, ErrorCode::NONE, "{:?}", result.error_message);
    let read = client.fetch("t", 0, result.base_offset, 0).await.records.0.concat();
    (result.base_offset, read[16..].to_vec())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_max_timestamp_is_corrected_in_every_codec() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[]).await;
    let mut largest = WHEN;
    for codec in Codec::ALL {
        for max_timestamp in [-1, WHEN, WHEN + 1, WHEN + 1_000_000] {
            largest += 10;
            let (mut client, batch) = (Client::connect(&stage.broker).await, correct(codec, largest));
            let (offset, bytes) = stored(&mut client, with_max(&batch, max_timestamp)).await;
            assert_eq!(bytes, batch[16..], "{codec}, {max_timestamp}");
            let found = client.ask(7, &at("t", largest)).await.topics.remove(0).partitions.remove(0);
            assert_eq!((found.offset, found.timestamp), (offset + 1, largest), "{codec}, {max_timestamp}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_was_trusted_is_verified_again_after_an_impossible_header() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[("durability", "memory")]).await;
    let (mut client, batch) = (Client::connect(&stage.broker).await, correct(Codec::Lz4, WHEN + 9));
    for _ in 0..VERIFIED_BATCHES {
        client.produce("t", 0, batch.clone()).await;
    }
    for max_timestamp in [-1, WHEN] {
        assert_eq!(stored(&mut client, with_max(&batch, max_timestamp)).await.1, batch[16..]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_append_time_attribute_of_a_copied_batch_is_cleared() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for codec in [Codec::None, Codec::Gzip] {
        let batch = correct(codec, WHEN + 9);
        let copied = forged(&batch, ATTRIBUTES, &[0, codec as u8 | 0x08]);
        assert_eq!(stored(&mut client, copied).await.1, batch[16..], "{codec}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correction_hides_no_fault() {
    let (_stage, mut client) = with_topic(1, &[]).await;
    for codec in [Codec::None, Codec::Gzip] {
        let future = with_max(&correct(codec, 10 * WHEN), WHEN);
        assert_eq!(client.produce("t", 0, future).await.error_code, ErrorCode::INVALID_TIMESTAMP, "{codec}");
        let mut changed = correct(codec, WHEN + 9).to_vec();
        changed[MAX_TIMESTAMP..][..8].fill(0xff);
        assert_eq!(
            client.produce("t", 0, changed.into()).await.error_code,
            ErrorCode::CORRUPT_MESSAGE,
            "{codec}"
        );
    }
}
