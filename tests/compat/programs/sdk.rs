//! Every name that the SDK's reference shows, by section. The functions only have to compile.
#![expect(dead_code, reason = "nothing calls them")]

use std::time::{Duration, SystemTime};

use caudal_client::{
    Acks, Admin, Assignor, Client, Codec, Confirmation, Consumer, ConsumerEvent, Control, Delivery, Error,
    ErrorKind, GroupConfig, Isolation, NewHeader, NewRecord, OutOfRange, OutputRecord, Producer, Profile,
    QueueMessage, Reason, Record, RecordDecoder, RecordSchema, Start, Subscription, TransactionalProducer,
    TrySendError,
};
use tokio_stream::StreamExt;

const TIME: Duration = Duration::from_secs(1);

/// An argument of a type that the reference does not name.
fn any<T>() -> T {
    unreachable!("this file only has to compile")
}

async fn client() -> Result<Client, Error> {
    let builder =
        Client::builder("h1:7171").connect_timeout(TIME).request_timeout(TIME).wait_for_cluster(TIME);
    let builder = builder.client_id("billing").profile(Profile::named("billing")?);
    let builder = builder.authority("sha256:00").authority_file("ca.pem").system_roots();
    let builder = builder.password("billing", "").password_file("billing", "password").token_file("token");
    builder
        .certificate_files("user.pem", "user.key")
        .cluster_key("")
        .cluster_key_file("cluster.key")
        .connect()
        .await?;
    Client::from_profile(Profile::in_file("config.toml", "billing")?).connect().await
}

async fn producer(client: Client) -> Result<(), Error> {
    let builder =
        client.producer().acks(Acks::All).acks(Acks::Leader).acks(Acks::None).idempotent(true).linger(TIME);
    let builder =
        builder.batch_bytes(1024).buffer_bytes(1024).in_flight(5).codec(Codec::None).delivery_timeout(TIME);
    let producer: Producer = builder.build().await?.clone();

    let headers = [NewHeader { key: "traceparent", value: Some(b"00") }];
    let record = NewRecord::to("orders").partition(0).headers(&headers);
    let delivery: Delivery = producer.deliver_at(record, SystemTime::UNIX_EPOCH).await?;
    let _: u32 = delivery.index_in_batch();
    let _ = matches!(producer.try_send(record), Err(TrySendError::Full | TrySendError::TopicNotReady));
    producer.send_all(&[NewRecord::tombstone("prices", "pear")]).await?.acknowledged().await?;
    producer.flush().await?;
    producer.close().await
}

async fn consumer(client: Client) -> Result<(), Error> {
    let builder = client.consumer().isolation(Isolation::Committed).isolation(Isolation::Uncommitted);
    let builder =
        builder.out_of_range(OutOfRange::Fail).out_of_range(OutOfRange::Start).out_of_range(OutOfRange::End);
    let builder =
        builder.buffer_bytes(1 << 16).inflate_bytes_max(1 << 20).stop_at_unreadable().heartbeat(TIME);
    let mut consumer = builder.build().await?;

    consumer.assign_until("orders", 0, Start::Start, 10).await?;
    for start in
        [Start::End, Start::Offset(1), Start::AfterStart(1), Start::BeforeEnd(1), Start::TimestampMs(1)]
    {
        consumer.seek("orders", 0, start).await?;
    }
    consumer.pause("orders", 0).await?;
    consumer.resume("orders", 0).await?;

    let _: Option<Record> = consumer.try_next()?;
    if let Some(record) = consumer.records().next().await {
        let _: Option<&[u8]> = record?.header("traceparent");
    }
    for record in consumer.next_batch().await?.into_iter().flatten() {
        let _: Record = record?;
    }
    let _: [Option<i64>; 2] = [consumer.position("orders", 0), consumer.lag("orders", 0)];
    let _: Option<(i64, i64)> = consumer.tail("orders", 0).map(|tail| (tail.log_start, tail.high_watermark));
    consumer.unassign("orders", 0).await
}

async fn group(client: Client) -> Result<(), Error> {
    let group = GroupConfig::new("billing").begin(Start::Start).auto_commit(None).instance_id("a").rack("a");
    let group = group.assignor(Assignor::Sticky).assignor(Assignor::Uniform).assignor(Assignor::Range);
    let group = group.session_timeout(TIME).rebalance_timeout(TIME).poll_timeout(TIME);
    let mut consumer =
        client.consumer().group(group).subscribe(Subscription::matching("orders-.*")).build().await?;

    match consumer.next_event().await? {
        Some(ConsumerEvent::Assigned(partitions)) => consumer.seek_to_committed(&partitions).await?,
        Some(ConsumerEvent::Revoked(_) | ConsumerEvent::Lost(_)) => {
            consumer.commit_offsets(vec![any()]).await?
        }
        Some(ConsumerEvent::Record(_)) | None => consumer.commit().await?,
    }
    consumer.leave().await
}

async fn typed_records(client: Client, record: Record) -> Result<(), Error> {
    let orders: RecordSchema = client.schemas().for_topic("orders").await?.message("Order")?;
    let _: Vec<u8> = orders.frame(&orders.payload(&record).await?)?;
    let _: Option<String> =
        client.schemas().for_subject("orders-key", None).await?.decode_key(&record).await?;

    let decoder: RecordDecoder = client.schemas().decoder();
    let _: (String, serde_json::Value) = (decoder.key(&record).await?, decoder.value(&record).await?);
    Ok(())
}

async fn queues(client: Client) -> Result<(), Error> {
    let receiver = client.queue_receiver("jobs").name("worker").lease(TIME).prefetch(0).build().await?;
    let outcomes: [fn(QueueMessage) -> Confirmation; 4] =
        [QueueMessage::release, QueueMessage::reject, QueueMessage::put_back, |message| {
            message.release_after(TIME)
        }];
    for outcome in outcomes {
        outcome(receiver.next().await?).await?;
    }
    receiver.flush().await
}

async fn transactions(client: Client, consumer: Consumer) -> Result<(), Error> {
    let builder = client.transactional_producer("checkout").transaction_timeout(TIME).codec(Codec::None);
    let mut producer: TransactionalProducer = builder.build().await?;
    producer.begin()?;
    producer.deliver_at(NewRecord::to("emails"), SystemTime::UNIX_EPOCH).await?;
    producer.send_offsets(&consumer, vec![any()])?;
    producer.flush().await?;
    producer.abort().await?;

    let builder = client.processor("billing-1").transaction_timeout(TIME).codec(Codec::None);
    let mut processor = builder.group(GroupConfig::new("billing")).subscribe(["orders"]).build().await?;
    processor.run(|_| [OutputRecord::to("invoices")]).await?;
    processor.close().await
}

fn status(control: Control) {
    control.clone().stop();
    let status = control.status();
    let _: [bool; 3] = [status.is_ready(), status.is_connected(), status.is_stopping()];
    let _: (Option<&Error>, usize, u64) = (status.error(), status.buffered_bytes(), status.retries());
    for one in status.partitions() {
        let _: (&str, i32, Option<i64>) = (one.topic(), one.partition(), one.lag());
        let _: (bool, Option<&Error>) = (one.is_paused(), one.error());
    }
}

async fn topics_and_groups(admin: Admin) -> Result<(), Error> {
    admin.list_topics(false).await?;
    admin.describe_topics(&["orders"]).await?;
    admin.alter_topics(vec![any()], false).await?;
    admin.add_partitions("orders", 1, false).await?;
    admin.replicate_topics(None, 3).await?;
    let _ = admin.plan_replication(None, 3).await?;
    admin.trim_topic("orders", None, any(), false).await?;
    admin.delete_topics(&["orders"], false).await?;
    admin.list_offsets("orders", &[0], any()).await?;
    admin.count_records("orders", &[(0, 0)], Isolation::Committed).await?;
    admin.topic_size("orders").await?;

    admin.list_groups().await?;
    admin.groups_reading(&["orders"]).await?;
    admin.describe_group("billing").await?;
    admin.explain_group("billing").await?;
    admin.seek_group("billing", any(), vec![any()], false).await?;
    admin.delete_offsets("billing", vec![any()], false).await?;
    admin.delete_groups(&["billing"], false).await?;
    Ok(())
}

async fn queues_and_transactions(admin: Admin) -> Result<(), Error> {
    admin.new_queue("mailer").topic("emails").delays(true).create_with_report().await?;
    admin.new_queue("timer").topic("later").forward_to("tasks").delay(TIME).create().await?;
    admin.waiting_jobs("mailer", 10).await?;
    admin.describe_queue_delays("mailer").await?;
    admin.describe_queue_forwarding("timer").await?;
    admin.check_forwarded("later").await?;
    admin.delete_queue_with_report("mailer", false).await?;

    admin.list_queues(false).await?;
    admin.describe_queue("jobs").await?;
    admin.alter_queue("jobs").apply().await?;
    admin.seek_queue("jobs", any(), false).await?;
    admin.redrive_queue("jobs", false).await?;
    admin.redrive_dead_letter("jobs", 0, 0, false).await?;
    admin.discard_dead_letter("jobs", 0, 0, false).await?;
    admin.discard_previewed(&admin.discard_dead_letters("jobs", true).await?).await?;
    admin.delete_queue("jobs", false).await?;

    admin.list_transactions(false).await?;
    admin.describe_transaction("checkout").await?;
    admin.abort_transaction("checkout", false).await?;
    Ok(())
}

async fn cluster_and_users(admin: Admin) -> Result<(), Error> {
    admin.describe_cluster().await?;
    admin.problems().await?;
    admin.problem_report().await?;
    admin.demotions().await?;
    admin.outdated_nodes().await?;
    admin.kafka_settings(None).await?;
    admin.move_partition("orders", 0, &[1], false).await?;
    admin.move_rates().await?;
    admin.set_move_rate(None).await?;
    admin.move_time_remaining().await?;
    admin.transfer_leader("orders", 0, 1).await?;
    admin.drain_node(1, true).await?;
    admin.remove_node(1, false).await?;
    admin.balancer_status().await?;
    admin.configure_balancer(&any(), false).await?;
    admin.accept_loss(&admin.partition_losses("orders", 0).await?).await?;

    admin.user("billing").create().await?;
    admin.list_users().await?;
    admin.delete_user("billing").await?;
    admin.alter_rules(&[], &admin.list_rules(None).await?).await?;
    admin.explain_access(&any()).await?;
    Ok(())
}

/// The kinds are a closed set.
fn errors(error: Error) -> (Option<Reason>, Option<Duration>, Option<String>) {
    match error.kind() {
        ErrorKind::Invalid
        | ErrorKind::Unsupported
        | ErrorKind::NotFound
        | ErrorKind::Exists
        | ErrorKind::Denied
        | ErrorKind::OutOfRange
        | ErrorKind::Damaged
        | ErrorKind::Fenced
        | ErrorKind::UnknownOutcome
        | ErrorKind::Busy
        | ErrorKind::Unreachable
        | ErrorKind::TimedOut
        | ErrorKind::Closed
        | ErrorKind::Internal => {
            (error.reason(), error.retry_after(), error.metadata().get("last_offset").cloned())
        }
    }
}
