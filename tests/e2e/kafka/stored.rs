//! What a topic makes of the batches that come to it, by either listener.

use caudal_kafka::ErrorCode;
use caudal_proto::batch::{Builder, Codec, Header, Producer};
use caudal_proto::v1::{FetchFormat, Reason};
use caudal_tests::api::Stage;
use caudal_tests::batches::{WHEN, batch};
use caudal_tests::kafka::client::Client;

use super::{LISTEN, with_topic};

#[tokio::test(flavor = "multi_thread")]
async fn records_have_the_time_of_their_leader_where_the_topic_says_so() {
    let (stage, mut client) = with_topic(1, &[("message.timestamp.type", "LogAppendTime")]).await;
    let mut builder = Builder::new();
    // Of a clock that is far ahead.
    builder.push(i64::MAX, None, Some(b"a"), []).unwrap();
    let sent = builder.finish(Codec::None, Some(Producer { id: 7, epoch: 0, sequence: 0 })).unwrap();
    let first = client.produce("t", 0, sent.clone()).await;
    assert_eq!(first.error_code, ErrorCode::NONE);
    let again = client.produce("t", 0, sent).await;
    assert_eq!((again.base_offset, again.log_append_time_ms), (0, first.log_append_time_ms));
    let receipt = stage.api.send_batch("t", 0, batch(&[b"b", b"c"], Codec::Gzip)).await.unwrap();
    assert!(WHEN < first.log_append_time_ms && first.log_append_time_ms <= receipt.append_time_ms);

    let read = stage.api.fetch_now("t", 0, 0, FetchFormat::Records).await;
    let times: Vec<_> = read.records.iter().filter_map(|read| read.record.as_ref()?.timestamp_ms).collect();
    assert_eq!(times, [first.log_append_time_ms, receipt.append_time_ms, receipt.append_time_ms]);
    let by_kafka = client.fetch("t", 0, 0, 0).await.records.0.concat();
    let header = Header::parse(&by_kafka).unwrap();
    assert!(header.is_append_time() && header.max_timestamp == first.log_append_time_ms);
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_compressed_as_their_topic_says() {
    let stage = Stage::with(&[LISTEN]).await;
    let mut client = Client::connect(&stage.broker).await;
    let value = [b'x'; 5000];
    for (word, codec) in [("uncompressed", Codec::None), ("gzip", Codec::Gzip), ("zstd", Codec::Zstd)] {
        stage.api.create(word, 1, &[("compression.type", word)]).await;
        for sent in [Codec::None, Codec::Snappy, codec] {
            let by_kafka = client.produce(word, 0, batch(&[&value], sent)).await;
            assert_eq!(by_kafka.error_code, ErrorCode::NONE);
            stage.api.send_batch(word, 0, batch(&[&value], sent)).await.unwrap();
        }
        stage.api.send_values(word, 0, &[&"x".repeat(5000)]).await;
        let stored = stage.api.fetch_now(word, 0, 0, FetchFormat::Batches).await.batches;
        let codecs: Vec<_> =
            stored.iter().map(|batch| Header::parse(batch).unwrap().codec().unwrap()).collect();
        assert_eq!(codecs, [codec; 7], "{word}");
        let read = stage.api.read_all(word, 0).await;
        assert_eq!(read.len(), 7);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_lie_as_far_from_now_as_their_topic_says() {
    let (stage, mut client) = with_topic(1, &[("message.timestamp.before.max.ms", "3600000")]).await;
    for codec in [Codec::None, Codec::Lz4] {
        let old = batch(&[&[b'x'; 1000]], codec);
        assert_eq!(client.produce("t", 0, old.clone()).await.error_code, ErrorCode::INVALID_TIMESTAMP);
        assert_eq!(stage.api.send_batch("t", 0, old).await.unwrap_err().reason, Reason::InvalidTimestamp);
    }
    stage.api.send_values("t", 0, &["now"]).await;
    stage.api.create("future", 1, &[("message.timestamp.after.max.ms", "9223372036854775807")]).await;
    let mut builder = Builder::new();
    builder.push(i64::MAX, None, Some(b"x"), []).unwrap();
    let ahead = builder.finish(Codec::None, None).unwrap();
    assert_eq!(client.produce("future", 0, ahead).await.error_code, ErrorCode::NONE);
}
