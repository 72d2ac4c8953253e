//! A transactional producer, an exactly-once processor, and an operator who aborts a transaction.

use std::time::Duration;

use caudal_client::{
    Client, Codec, Consumer, ConsumerBuilder, Error, GroupConfig, Isolation, NewOffset, NewRecord,
    OutputRecord, Processor, ProcessorBuilder, Record, Start, TransactionState, TransactionalProducer,
    TransactionalProducerBuilder,
};
use caudal_harness::wait;

const HOUR: Duration = Duration::from_secs(3600);

async fn first_output(client: &Client, isolation: Isolation) -> Result<Record, Error> {
    let builder: ConsumerBuilder = client.consumer().isolation(isolation);
    let mut consumer: Consumer = builder.build().await?;
    consumer.assign("output", 0, Start::Start).await?;
    Ok(wait::done("a record", consumer.next()).await?.unwrap())
}

#[tokio::test]
async fn records_and_offsets_are_committed_together() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let (client, admin) = (&setup.client, setup.client.admin());
    let builder: TransactionalProducerBuilder = client.transactional_producer("checkout");
    let mut producer: TransactionalProducer =
        builder.transaction_timeout(HOUR).codec(Codec::Lz4).build().await?;
    producer.begin()?;
    producer.send(NewRecord::to("output").value("aborted")).await?;
    producer.flush().await?;
    for (isolation, end) in [(Isolation::Committed, 0), (Isolation::Uncommitted, 1)] {
        assert_eq!(admin.list_end_offsets("output", &[0], isolation).await?.remove(0).1?.offset, Some(end));
    }
    assert_eq!(admin.list_transactions(true).await?.transactions[0].state, TransactionState::Ongoing);
    assert_eq!(admin.describe_transaction("checkout").await?.timeout, HOUR);
    producer.abort().await?;

    let group = GroupConfig::new("billing").begin(Start::Start).auto_commit(None);
    let mut consumer = client.consumer().group(group).subscribe(["input"]).build().await?;
    wait::done("a record", consumer.next()).await?;
    producer.begin()?;
    producer.send(NewRecord::to("output").value("committed")).await?;
    producer.send_offsets(&consumer, vec![NewOffset::new("input", 0, 2)])?;
    producer.commit().await?;
    consumer.seek_to_committed(&[("input".into(), 0)]).await?;
    assert_eq!(wait::done("a record", consumer.next()).await?.unwrap().offset, 2);
    assert_eq!(first_output(client, Isolation::Committed).await?.value.unwrap(), "committed");
    assert_eq!(first_output(client, Isolation::Uncommitted).await?.value.unwrap(), "aborted");

    producer.begin()?;
    producer.send(NewRecord::to("output").value("stuck")).await?;
    producer.flush().await?;
    assert_eq!(admin.abort_transaction("checkout", false).await?.partitions[0].topic, "output");
    assert!(producer.commit().await.is_err());
    Ok(())
}

#[tokio::test]
async fn a_processor_transforms_records() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let builder: ProcessorBuilder = setup.client.processor("shouter").group("shouters").subscribe(["input"]);
    let mut processor: Processor = builder.transaction_timeout(HOUR).codec(Codec::Zstd).build().await?;
    let shout = |record: &Record| {
        let output = OutputRecord::to("output").partition(0).key("k").header("trace", "7");
        Some(output.timestamp_ms(record.timestamp_ms).value(record.value.as_ref()?.to_ascii_uppercase()))
    };
    let output = tokio::select! {
        failed = processor.run(shout) => return Err(failed.unwrap_err()),
        output = first_output(&setup.client, Isolation::Committed) => output?,
    };
    assert_eq!((output.value.as_deref(), output.headers.len()), (Some(&b"A"[..]), 1));
    processor.close().await
}
