//! `Publish`: where records go, and that a rejected request writes nothing.

use caudal_proto::partitioner::Partitioner;
use caudal_tests::api::named;
use caudal_tests::validation::require_json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn records_go_to_the_partitions_of_their_keys_and_arrive_as_they_were() {
    // Each partition needs several batches.
    let (_broker, client) = start("-p 3 -c max.message.bytes=1024");
    let header = |key: &str, value: Option<&'static str>| v1::RecordHeader {
        key: key.into(),
        value: value.map(Into::into),
    };
    let mut records: Vec<_> =
        (0..600).map(|n| v1::Record { timestamp_ms: Some(n as i64), ..numbered(n) }).collect();
    records[1].value = None;
    records[2].value = Some("".into());
    records[3].headers = vec![header("a", Some("1")), header("a", None), header("ü", Some(""))];

    let positions = client.publish(TOPIC, records.clone()).await.unwrap();
    let mut ends = [0; 3];
    for (record, position) in records.iter().zip(&positions) {
        let partition = Partitioner::Murmur2.partition(record.key.as_ref().unwrap(), 3);
        assert_eq!(*position, (partition, ends[partition as usize]));
        ends[partition as usize] += 1;
    }

    for (sequence, consumed) in (1..).zip(client.consume(reading(0)).await.handle(600).await) {
        let at = positions.iter().position(|it| *it == (consumed.partition, consumed.offset)).unwrap();
        assert_eq!((consumed.sequence, &*consumed.topic), (sequence, TOPIC));
        assert_eq!(consumed.record.as_ref(), Some(&records[at]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_invalid_record_rejects_the_whole_request() {
    let settings =
        "-c cleanup.policy=compact -c max.message.bytes=4096 -c message.timestamp.before.max.ms=3600000";
    let (broker, client) = start(&format!("-p 3 {settings}"));
    let at = |timestamp_ms| v1::Record { timestamp_ms: Some(timestamp_ms), ..numbered(0) };
    for (invalid, why) in [
        (at(i64::MAX), "message.timestamp.after.max.ms"),
        (at(1_700_000_000), "message.timestamp.before.max.ms"),
        (at(-1), "is negative"),
        (sized(1), "every record needs a key"),
        (v1::Record { key: Some("k".into()), ..sized(5_000) }, "max.message.bytes is 4096"),
    ] {
        let records = (0..50).map(numbered).chain([invalid]).collect();
        assert_status(
            &client.publish(TOPIC, records).await.unwrap_err(),
            Code::InvalidArgument,
            &["records[50]", why],
        );
    }
    assert_status(
        &client.publish("absent", vec![numbered(0)]).await.unwrap_err(),
        Code::NotFound,
        &["absent"],
    );
    assert_eq!(client.publish(TOPIC, Vec::new()).await.unwrap(), []);

    require_json(&broker, TOPIC).await;
    let tombstone = v1::Record { value: None, ..numbered(0) };
    let text = v1::Record { value: Some("no JSON".into()), ..numbered(1) };
    let rejected = client.publish(TOPIC, vec![tombstone.clone(), text]).await.unwrap_err();
    assert_status(&rejected, Code::InvalidArgument, &["records[1]"]);

    assert_eq!(client.ends(&named(TOPIC), &[0, 1, 2]).await, [Ok(0), Ok(0), Ok(0)]);
    assert_eq!(client.publish(TOPIC, vec![tombstone]).await.unwrap()[0].1, 0);
}
