//! How transactions end when producers are replaced, late, slow or wrong, or when the broker restarts.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{delete_topics, produce};
use caudal_proto::batch::Codec;
use caudal_tests::batches::batch;
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::kafka::transactions::producer::{HOUR_MS, Producer, Protocol};

use super::{COMMITTED, completed, describe, fetch, read_committed, values};
use crate::kafka::group_client::start;

const OLD_EPOCH: ErrorCode = ErrorCode::INVALID_PRODUCER_EPOCH;
const FENCED: ErrorCode = ErrorCode::PRODUCER_FENCED;

#[tokio::test(flavor = "multi_thread")]
async fn a_new_producer_aborts_the_transaction_of_its_predecessor_and_fences_it() {
    for protocol in Protocol::ALL {
        let (stage, mut reader) = start().await;
        let mut zombie = Producer::start(&stage, protocol, "id").await;
        zombie.write(0, "zombie").await;
        let mut successor = Producer::start(&stage, protocol, "id").await;
        assert_eq!((successor.id, successor.epoch), (zombie.id, 1));
        successor.write(0, "successor").await;

        let fenced = protocol.select([OLD_EPOCH, FENCED, FENCED]);
        assert_eq!(
            (zombie.produce(0, "late").await, zombie.produce(1, "late").await),
            (OLD_EPOCH, OLD_EPOCH)
        );
        assert_eq!(zombie.send_offsets(&zombie.offsets_request(&[(0, 1)])).await, OLD_EPOCH);
        assert_eq!((zombie.add(&[("t", 1)]).await[0], zombie.add_group().await), (fenced, fenced));
        assert_eq!((zombie.end(true).await, zombie.end(false).await), (fenced, fenced));
        if protocol != Protocol::Oldest {
            assert_eq!(zombie.init(HOUR_MS).await, FENCED);
        }
        successor.commit().await;
        assert_eq!(read_committed(&mut reader, 0, 4).await, ["ABORT", "successor", "COMMIT"], "{protocol:?}");
        assert_eq!(fetch(&mut reader, 1, COMMITTED).await.high_watermark, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_aborted_after_its_timeout() {
    for protocol in Protocol::ALL {
        let (stage, mut reader) = start().await;
        let mut producer = Producer::connect(&stage, protocol, "id").await;
        assert_eq!(producer.init(300).await, ErrorCode::NONE);
        if protocol != Protocol::Kip890 {
            assert_eq!(producer.add(&[("t", 0)]).await, [ErrorCode::NONE]);
        }
        // On a busy machine the timeout may come first.
        assert!([ErrorCode::NONE, OLD_EPOCH].contains(&producer.produce(0, "slow").await));
        assert_eq!(completed(&mut reader, "id").await, "CompleteAbort");
        assert_eq!(read_committed(&mut reader, 0, 1).await, ["ABORT"]);
        assert_eq!(producer.produce(0, "late").await, OLD_EPOCH);
        assert_eq!(producer.end(true).await, protocol.select([OLD_EPOCH, FENCED, FENCED]));

        if protocol == Protocol::Kip890 {
            producer.abort().await;
        }
        assert_eq!(producer.init(HOUR_MS).await, ErrorCode::NONE, "{protocol:?}");
        producer.write(1, "next").await;
        producer.commit().await;
        assert_eq!(read_committed(&mut reader, 1, 2).await, ["next", "COMMIT"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_end_gets_the_same_response_and_a_contradictory_one_is_rejected() {
    for protocol in Protocol::ALL {
        let (stage, mut reader) = start().await;
        let mut producer = Producer::start(&stage, protocol, "id").await;
        assert_eq!(producer.end(true).await, ErrorCode::INVALID_TXN_STATE, "nothing was begun");
        for (value, commit) in [("committed", true), ("aborted", false)] {
            producer.write(0, value).await;
            let (end, contradiction) = (producer.end_request(commit), producer.end_request(!commit));
            assert_eq!(producer.send_end(&end).await, ErrorCode::NONE);
            let epoch = producer.epoch;
            assert_eq!(producer.send_end(&contradiction).await, ErrorCode::INVALID_TXN_STATE, "{protocol:?}");
            assert_eq!((producer.send_end(&end).await, producer.epoch), (ErrorCode::NONE, epoch));
        }
        assert_eq!(read_committed(&mut reader, 0, 4).await, ["committed", "COMMIT", "ABORT"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_end_with_the_previous_epoch_does_not_end_the_next_transaction() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Kip890, "id").await;
    producer.write(0, "first").await;
    let late = producer.end_request(true);
    producer.commit().await;
    producer.write(0, "second").await;
    reader.ask(5, &late).await;
    producer.abort().await;
    assert_eq!(read_committed(&mut reader, 0, 4).await, ["first", "COMMIT", "ABORT"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn late_requests_of_an_old_client_close_their_connection_and_change_nothing() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Old, "id").await;
    producer.write(0, "first").await;
    let mut oldest = producer.reconnect(&stage).await;
    producer.commit().await;
    let mut older = producer.reconnect(&stage).await;
    producer.write(0, "second").await;

    oldest.send(4, &producer.end_request(true)).await;
    assert_eq!(oldest.frame().await, None);
    older.send(3, &producer.add_request(&[("t", 1)])).await;
    assert_eq!(older.frame().await, None);
    let open = describe(&mut reader, "id").await;
    assert_eq!((&*open.transaction_state, &open.topics[0].partitions[..]), ("Ongoing", &[0][..]));
    producer.abort().await;
    assert_eq!(read_committed(&mut reader, 0, 4).await, ["first", "COMMIT", "ABORT"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_client_writes_only_to_partitions_that_it_has_added() {
    let (stage, mut reader) = start().await;
    let mut producer = Producer::start(&stage, Protocol::Old, "id").await;
    let (skipped, unknown) = (ErrorCode::OPERATION_NOT_ATTEMPTED, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(producer.add(&[("t", 1), ("t", 2), ("missing", 0)]).await, [skipped, unknown, unknown]);
    assert_eq!(producer.produce(1, "before").await, ErrorCode::INVALID_TXN_STATE);
    producer.write(0, "added").await;
    assert_eq!(producer.produce(1, "during").await, ErrorCode::INVALID_TXN_STATE);
    assert_eq!(
        producer.send_offsets(&producer.offsets_request(&[(0, 1)])).await,
        ErrorCode::INVALID_TXN_STATE
    );
    producer.commit().await;
    assert_eq!(read_committed(&mut reader, 0, 2).await, ["added", "COMMIT"]);
    assert_eq!(producer.produce(0, "after").await, ErrorCode::INVALID_TXN_STATE);
    assert_eq!(fetch(&mut reader, 0, COMMITTED).await.high_watermark, 2);
    assert_eq!(fetch(&mut reader, 1, COMMITTED).await.high_watermark, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_ids_and_timeouts_are_rejected() {
    let (stage, mut client) = start().await;
    let mut producer = Producer::connect(&stage, Protocol::Kip890, "id").await;
    for timeout_ms in [-1, 0, 24 * HOUR_MS + 1] {
        assert_eq!(producer.init(timeout_ms).await, ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
    producer.id = 7;
    assert_eq!(producer.init(HOUR_MS).await, ErrorCode::INVALID_REQUEST, "a producer id without an epoch");
    producer.id = -1;
    assert_eq!(producer.init(24 * HOUR_MS).await, ErrorCode::NONE);
    for name in [String::new(), "x".repeat(1025)] {
        let mut invalid = Producer::connect(&stage, Protocol::Old, &name).await;
        assert_eq!(invalid.init(HOUR_MS).await, ErrorCode::INVALID_REQUEST);
    }

    let without_id = client.produce("t", 0, producer.batch(0, "x")).await;
    assert_eq!(without_id.error_code, ErrorCode::INVALID_RECORD);
    producer.id += 1;
    let mismatch = ErrorCode::INVALID_PRODUCER_ID_MAPPING;
    assert_eq!((producer.produce(0, "x").await, producer.end(true).await), (mismatch, mismatch));
    let plain = produce::Request {
        transactional_id: Some("".into()),
        ..produce_request("t", -1, &[(0, batch(&[b"plain"], Codec::None))])
    };
    assert_eq!(client.ask(9, &plain).await.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    assert_eq!(read_committed(&mut client, 0, 1).await, ["plain"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_completes_although_one_of_its_topics_was_deleted() {
    let (stage, mut client) = start().await;
    stage.api.create("deleted", 1, &[]).await;
    let mut producer = Producer::start(&stage, Protocol::Old, "id").await;
    assert_eq!(producer.add(&[("deleted", 0)]).await, [ErrorCode::NONE]);
    producer.write(0, "first").await;
    let request = delete_topics::Request { topic_names: vec!["deleted".into()], ..Default::default() };
    assert_eq!(client.ask(5, &request).await.responses[0].error_code, ErrorCode::NONE);
    producer.commit().await;
    assert_eq!(completed(&mut client, "id").await, "CompleteCommit");
    producer.write(0, "second").await;
    producer.commit().await;
    assert_eq!(read_committed(&mut client, 0, 4).await, ["first", "COMMIT", "second", "COMMIT"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_transactions_survive_a_crash_of_the_broker() {
    let (mut stage, _) = start().await;
    let mut new = Producer::start(&stage, Protocol::Kip890, "new").await;
    let mut old = Producer::start(&stage, Protocol::Old, "old").await;
    new.write(0, "aborted before").await;
    new.abort().await;
    new.write(0, "committed").await;
    old.write(0, "aborted after").await;
    stage.crash().await;

    let mut reader = Client::connect(&stage.broker).await;
    assert_eq!(read_committed(&mut reader, 0, 2).await, ["ABORT"]);
    new.reconnect(&stage).await;
    old.reconnect(&stage).await;
    new.write(0, "too").await;
    assert_eq!(values(&fetch(&mut reader, 0, COMMITTED).await), ["ABORT"]);
    new.commit().await;
    assert_eq!(read_committed(&mut reader, 0, 3).await, ["ABORT", "committed"]);
    old.abort().await;
    assert_eq!(read_committed(&mut reader, 0, 7).await, ["ABORT", "committed", "too", "COMMIT", "ABORT"]);
}
