//! The shorter examples of the guides, with the context that they need to compile.

use caudal_client::{Client, Error, NewHeader, NewRecord, Producer, Record};
use orders::SendError;

async fn concurrently(
    client: Client,
    charge: impl AsyncFn(&Client, Record) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut consumer = client.consumer().group("billing").subscribe(["checkouts"]).build().await?;
    let outcome = consumer.handle_concurrently(16, |record| charge(&client, record)).await;
    outcome.and(consumer.close().await)
}

async fn typed_records(client: Client, producer: Producer, record: Record) -> Result<i64, Error> {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Order {
        id: i64,
        note: Option<String>,
    }

    let orders = client.schemas().for_topic_version("orders", 1).await?;
    let value = orders.encode(&Order { id: 17, note: None })?;
    producer.send(NewRecord::to("orders").value(&value)).await?.await?;
    let order: Order = orders.decode(&record).await?;
    Ok(order.id)
}

async fn jobs(client: Client, send: fn(&Record) -> Result<(), SendError>) -> Result<(), Error> {
    let receiver = client.queue_receiver("mail").build().await?;
    let message = receiver.next().await?;
    let confirmation = match send(message.record()) {
        Ok(()) => message.accept(),
        Err(SendError::Temporary(why)) => message.release_with(why),
        Err(SendError::Permanent(why)) => message.reject_with(why),
    };
    confirmation.await?;
    Ok(())
}

async fn trace(producer: Producer, record: Record, value: Vec<u8>, traceparent: &str) -> Result<bool, Error> {
    let headers = [NewHeader { key: "traceparent", value: Some(traceparent.as_bytes()) }];
    producer.send(NewRecord::to("orders").value(&value).headers(&headers)).await?.await?;
    let parent = record.header("traceparent");
    Ok(parent.is_some())
}

fn without_a_broker(handle: fn(&Record) -> Result<(), Error>) {
    let record = NewRecord::to("orders").key("17").value(r#"{"id": 17}"#).to_record(0, 42);
    assert!(handle(&record).is_ok());
}
