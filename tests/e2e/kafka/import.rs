//! A topic in import mode through Kafka's protocol: it can be read, and neither written nor released by accident.

use bytes::Bytes;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{alter_configs, delete_records};
use caudal_proto::batch::{self, Codec, Header};
use caudal_tests::api::Stage;
use caudal_tests::import::{SOURCE, at};
use caudal_tests::kafka::admin::{TOPIC, configs};
use caudal_tests::kafka::client::Client;
use caudal_tests::sdk;

use super::LISTEN;

#[tokio::test(flavor = "multi_thread")]
async fn clients_read_an_imported_topic_to_its_end_and_cannot_change_it() {
    let stage = Stage::with(&[LISTEN]).await;
    stage.api.create("t", 1, &[SOURCE]).await;
    let sdk = sdk::connect(&stage).await;
    let import = sdk.admin().import_into("t", SOURCE.1).await.unwrap();
    import.append(0, 0, &[at(&[5, 8], Codec::Gzip), at(&[12], Codec::None)]).await.unwrap();
    import.advance(0, 13, 20).await.unwrap();

    let mut client = Client::connect(&stage.broker).await;
    assert!(configs(&mut client, TOPIC, "t").await.iter().all(|(name, ..)| name != SOURCE.0));
    // This request resets every setting that it does not name.
    let resources = vec![alter_configs::Resource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        configs: Vec::new(),
    }];
    let altered = client.ask(2, &alter_configs::Request { resources, validate_only: false }).await;
    assert_eq!(altered.responses[0].error_code, ErrorCode::NONE);
    assert_eq!(client.produce("t", 0, at(&[1], Codec::None)).await.error_code, ErrorCode::POLICY_VIOLATION);
    let partitions = vec![delete_records::Partition { partition_index: 0, offset: 6 }];
    let topics = vec![delete_records::Topic { name: "t".into(), partitions }];
    let deleted = client.ask(2, &delete_records::Request { topics, timeout_ms: 30_000 }).await;
    assert_eq!(deleted.topics[0].partitions[0].error_code, ErrorCode::POLICY_VIOLATION);

    let (mut position, mut offsets) = (0, Vec::new());
    while position < 20 {
        let fetched = Bytes::from(client.fetch("t", 0, position, 0).await.records.0.concat());
        assert!(!fetched.is_empty(), "a consumer would stay at offset {position}");
        for batch in batch::batches(&fetched).map(Result::unwrap) {
            let header = Header::parse(&batch).unwrap();
            assert!(header.leader_epoch < 77 && !header.has_producer(), "{header:?}");
            offsets.extend(batch::records(&batch, 1 << 20).unwrap().map(|record| record.unwrap().offset));
            assert!(header.last_offset() >= position, "a consumer would stay at offset {position}");
            position = header.last_offset() + 1;
        }
    }
    assert_eq!((offsets, position), (vec![5, 8, 12], 20));
}
