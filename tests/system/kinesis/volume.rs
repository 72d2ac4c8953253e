//! Large records and responses.

use caudal_client::NewRecord;
use ciborium::{Value as Cbor, cbor};
use http_body_util::BodyExt;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn cbor_over_http2_has_binary_data_up_to_ten_mebibytes_and_times_in_milliseconds() {
    let (stage, client) = start(1).await;
    let client = Client { is_http2: true, ..client };
    let call = async |operation, request: Result<Cbor, ciborium::value::Error>| -> Outcome<Cbor> {
        let mut body = Vec::new();
        ciborium::into_writer(&request.unwrap(), &mut body).unwrap();
        let response =
            client.exchange(with_header(client.request(operation, body), "content-type", CBOR)).await?;
        Ok(ciborium::from_reader(&response.collect().await.unwrap().to_bytes()[..]).unwrap())
    };
    let get = |map: &Cbor, name| {
        map.as_map().unwrap().iter().find(|it| it.0.as_text() == Some(name)).unwrap().1.clone()
    };
    produce(&stage, &[None; 2]).await;
    let (data, time) =
        (Cbor::Bytes(vec![0xff; (10 << 20) - 1]), Cbor::Tag(1, Box::new(1_700_000_001_123_u64.into())));
    let put =
        |key: &str| call("PutRecord", cbor!({"StreamARN" => ARN, "PartitionKey" => key, "Data" => data}));
    assert_fails(put("kk").await, "InvalidArgument", "10485760");
    put("k").await.unwrap();
    let request = cbor!({"StreamARN" => ARN, "ShardId" => shard_id(0), "ShardIteratorType" => "AT_TIMESTAMP", "Timestamp" => time});
    let mut iterator = get(&call("GetShardIterator", request).await.unwrap(), "ShardIterator");
    for (field, expected) in [("ApproximateArrivalTimestamp", &time), ("Data", &data)] {
        let page = call("GetRecords", cbor!({"ShardIterator" => iterator})).await.unwrap();
        let records = get(&page, "Records").into_array().unwrap();
        assert!(records.len() == 1 && get(&records[0], field) == *expected, "{field}");
        iterator = get(&page, "NextShardIterator");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn get_records_fills_its_limit_or_its_response() {
    let (stage, client) = start(1).await;
    // The small records make the first estimate of the size too low.
    let sizes =
        [(20, 1), (100, 20_000), (8, 1_000_000)].into_iter().flat_map(|(count, size)| vec![size; count]);
    for (number, size) in sizes.enumerate() {
        stage.api.send_values("orders", 0, &[&(" ".repeat(size) + &number.to_string())]).await;
    }
    let mut iterator = client.iterator(0, "TRIM_HORIZON").await;
    for expected in [0..100, 100..126, 126..128] {
        let mut page = client.ok("GetRecords", json!({"ShardIterator": iterator, "Limit": 100})).await;
        assert_eq!(page["MillisBehindLatest"] == 0, expected.end == 128);
        assert_eq!(texts(&page), expected.map(|number| number.to_string()).collect::<Vec<_>>());
        iterator = page["NextShardIterator"].take();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_iterator_passes_large_aborted_ranges() {
    let (stage, client) = start(1).await;
    let sdk = caudal_tests::sdk::connect(&stage).await;
    let mut producer = sdk.transactional_producer("t").build().await.unwrap();
    for text in ["a", "b"] {
        client.put_texts(&[text]).await;
        producer.begin().unwrap();
        for _ in 0..40 {
            producer.send(NewRecord::to("orders").value(&vec![0_u8; 500_000])).await.unwrap();
        }
        producer.flush().await.unwrap();
        producer.abort().await.unwrap();
    }
    client.grow(2).await.unwrap();
    let (mut iterator, mut read) = (client.iterator(0, "TRIM_HORIZON").await, Vec::new());
    wait::until_async("the shard ends", async || {
        read.extend(client.drain(&mut iterator).await);
        assert_eq!(read, ["a", "b"], "MillisBehindLatest is 0 only after the last record");
        wait::equal(&iterator, &Value::Null)
    })
    .await;
}
