//! Every method that this release added for clients, with the messages of its own `.proto` files.

use bytes::BufMut;
use caudal_harness::wait;
use tonic::Code;
use tonic::transport::Channel;

use crate::Setup;
use crate::messages::*;

/// Calls a method with these fields, and repeats that while the broker is unavailable.
macro_rules! call {
    ($client:ident.$method:ident, $request:ident { $($field:ident: $value:expr),* }) => {{
        #[allow(clippy::needless_update, reason = "some calls name every field")]
        let request = $request { $($field: $value,)* ..Default::default() };
        let mut polls = wait::polls();
        loop {
            polls.next().expect("the broker becomes available");
            match $client.$method(Clone::clone(&request)).await {
                Err(status) if status.code() == Code::Unavailable => {}
                result => break result.unwrap().into_inner(),
            }
        }
    }};
}

async fn connect() -> (Setup, Channel) {
    let setup = crate::setup().await.unwrap();
    let channel = setup.key.operator(setup.broker.address());
    (setup, channel)
}

fn named(topic: &str) -> Option<TopicRef> {
    Some(TopicRef { topic: Some(topic_ref::Topic::Name(topic.to_owned())) })
}

/// A producer's first transactional batch in Kafka's format, with one record.
fn batch(producer: ProducerEpoch) -> Vec<u8> {
    // The attributes, then zeros for the last offset delta and both timestamps.
    let mut body = [&[0_u8, 0x10][..], &[0; 20]].concat();
    body.put_i64(producer.producer_id);
    body.put_i16(producer.epoch as i16);
    // The sequence number, the count and the record.
    body.put_slice(b"\0\0\0\0\0\0\0\x01\x0e\0\0\0\x01\x02x\0");
    let crc32c = !body.iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78))
    });
    let length = body.len() as u32 + 9;
    [&[0_u8; 8][..], &length.to_be_bytes(), &[0, 0, 0, 0, 2], &crc32c.to_be_bytes(), &body].concat()
}

#[tokio::test]
async fn queues() {
    let (_setup, channel) = connect().await;
    let (mut queues, jobs) = (queue_service_client::QueueServiceClient::new(channel), || "jobs".to_owned());
    let created =
        call!(queues.create_queue, CreateQueueRequest { queue: jobs(), topics: vec!["input".into()] });
    let lease = [("share.record.lock.duration.ms".to_owned(), "600000".to_owned())].into();
    assert!(
        call!(queues.alter_queue, AlterQueueRequest { queue: jobs(), set: lease }).revision
            > created.revision
    );
    let records = FetchFormat::Records.into();
    let mut received = call!(
        queues.receive,
        ReceiveRequest {
            queue: jobs(),
            receiver: "worker".into(),
            max_records: 1,
            max_wait_ms: 60_000,
            format: records
        }
    );
    let LeasedRecords { token, records, spans, .. } = received.leased.remove(0);
    assert_eq!((received.lease_ms, records[0].offset, spans[0].delivery_count), (600_000, 0, 1));
    let accept = Settlement { token, outcome: Outcome::Accept.into(), ..Default::default() };
    assert!(
        call!(queues.settle, SettleRequest { queue: jobs(), settlements: vec![accept] }).failures.is_empty()
    );
    assert_eq!(call!(queues.describe_queue, DescribeQueueRequest { queue: jobs() }).lag, Some(2));
    let start = QueuePosition { to: Some(queue_position::To::TimestampMs(1)) };
    call!(queues.seek_queue, SeekQueueRequest { queue: jobs(), to: Some(start) });
    assert_eq!(call!(queues.list_queues, ListQueuesRequest { with_lag: true }).queues[0].lag, Some(3));
    assert_eq!(call!(queues.delete_queue, DeleteQueueRequest { queue: jobs() }).name, "jobs");
}

#[tokio::test]
async fn transactions() {
    let (_setup, channel) = connect().await;
    let mut service = transaction_service_client::TransactionServiceClient::new(channel);
    let (id, group) = (|| "checkout".to_owned(), || "billing".to_owned());
    let found = call!(
        service.find_transaction_coordinator,
        FindTransactionCoordinatorRequest { transactional_id: id() }
    );
    assert_eq!(found.node_id, 1);
    let current = call!(
        service.init_transactions,
        InitTransactionsRequest { transactional_id: id(), timeout_ms: 600_000 }
    )
    .producer;
    let data = Some(produce_item::Data::Batch(batch(current.unwrap())));
    let item = ProduceItem { topic: named("input"), partition: Some(0), data };
    let produced = call!(
        service.produce_in_transaction,
        ProduceInTransactionRequest { transactional_id: id(), items: vec![item] }
    );
    assert!(matches!(produced.results[0].result, Some(produce_result::Result::Receipt(_))), "{produced:?}");
    let offset = OffsetToCommit { topic: "input".into(), offset: 1, ..Default::default() };
    call!(
        service.commit_offsets_in_transaction,
        CommitOffsetsInTransactionRequest {
            transactional_id: id(),
            producer: current,
            group_id: group(),
            offsets: vec![offset]
        }
    );
    assert_eq!(
        call!(service.fetch_stable_offsets, FetchOffsetsRequest { group_id: group() }).pending.len(),
        1
    );
    let listed = call!(service.list_transactions, ListTransactionsRequest { unfinished_only: true });
    assert_eq!(listed.transactions[0].state(), TransactionState::Ongoing);
    assert_eq!(
        call!(service.describe_transaction, DescribeTransactionRequest { transactional_id: id() }),
        call!(
            service.abort_transaction,
            AbortTransactionRequest { transactional_id: id(), validate_only: true }
        )
    );
    let ended = call!(
        service.end_transaction,
        EndTransactionRequest { transactional_id: id(), producer: current, commit: true }
    );
    assert_eq!(ended.producer.unwrap().epoch, current.unwrap().epoch + 1);
}

#[tokio::test]
async fn imports_and_keys() {
    let (setup, channel) = connect().await;
    let (admin, billing) = (setup.client.admin(), || "billing".to_owned());
    admin.new_topic("copy").config("import.source", "tool").create().await.unwrap();
    admin.user("billing").password("only for tests").create().await.unwrap();
    let mut transfer = transfer_service_client::TransferServiceClient::new(channel.clone());
    let imported = call!(
        transfer.import,
        ImportRequest {
            topic: named("copy"),
            partition: Some(0),
            source: "tool".into(),
            advance_to: 9,
            trim_to: 4
        }
    );
    assert_eq!(imported, ImportResponse { log_start: 4, end: 9 });
    let offset = OffsetToCommit { topic: "copy".into(), offset: 5, ..Default::default() };
    let committed =
        call!(transfer.import_offsets, ImportOffsetsRequest { group_id: billing(), offsets: vec![offset] });
    assert!(committed.errors.is_empty(), "{committed:?}");
    let listed =
        call!(transfer.list_imports, ListImportsRequest { topics: vec!["copy".into(), "input".into()] });
    assert_eq!(listed.topics, ["copy"]);
    assert_eq!(call!(transfer.export_credentials, ExportCredentialsRequest {}).users[0].name, "billing");

    let mut access = access_service_client::AccessServiceClient::new(channel);
    let created = call!(
        access.create_user_key,
        CreateUserKeyRequest { user: billing(), kind: "kinesis".into(), seed: vec![7; 32] }
    );
    assert_eq!(call!(access.list_user_keys, ListUserKeysRequest {}).keys, created.key.as_slice());
    call!(access.revoke_user_key, RevokeUserKeyRequest { user: billing(), id: created.key.unwrap().id });
    assert!(call!(access.list_user_keys, ListUserKeysRequest {}).keys.is_empty());
}

#[tokio::test]
async fn annotations_and_statistics() {
    let (_setup, channel) = connect().await;
    let mut topics = topic_service_client::TopicServiceClient::new(channel.clone());
    let owner = [("owner".to_owned(), "shop".to_owned())];
    assert!(
        call!(topics.annotate_topic, AnnotateTopicRequest { name: "input".into(), set: owner.into() })
            .applied
    );
    let found =
        call!(topics.get_topic_annotations, GetTopicAnnotationsRequest { names: vec!["input".into()] });
    assert_eq!(found.topics[0].annotations["owner"], "shop");

    let mut cluster = cluster_service_client::ClusterServiceClient::new(channel);
    assert_eq!(call!(cluster.get_statistics, GetStatisticsRequest { brokers: true }).brokers.len(), 1);
    let request = SkipLostOffsetsRequest {
        topic: "nowhere".into(),
        partition: 0,
        accept_loss: true,
        validate_only: true,
    };
    assert_eq!(cluster.skip_lost_offsets(request).await.unwrap_err().code(), Code::NotFound);
}
