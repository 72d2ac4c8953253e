//! The shorter examples of the guides, with the context that they need to compile.

use caudal_client::{Client, Control, Error, NewRecord, OutputRecord, Producer, Profile, Record, Start};

#[derive(serde::Deserialize)]
struct Order;

fn probe(control: Control, producer: Producer) -> (bool, Option<i64>, u64) {
    let status = control.status();
    let is_ready = status.is_ready() && producer.status().is_ready();
    let (lag, failures) = (status.lag(), status.failures());
    (is_ready, lag, failures)
}

async fn typed_records(client: Client, bill: fn(Order) -> u64) -> Result<(), Error> {
    let orders = client.schemas().for_topic_version("orders", 1).await?;
    let invoices = client.schemas().for_topic_version("invoices", 1).await?;
    let mut processor = client.processor("billing-1").group("billing").subscribe(["orders"]).build().await?;
    let running = processor.run_async(async |record| {
        let order: Order = orders.decode(&record).await?;
        Ok([OutputRecord::to("invoices").value(invoices.encode(&bill(order))?)])
    });
    running.await.and(processor.close().await)
}

async fn jobs(client: Client, send: impl AsyncFn(&Record) -> Result<(), Error>) -> Result<(), Error> {
    let receiver = client.queue_receiver("mail").build().await?;
    let running = receiver.handle_concurrently(16, async |message| {
        match send(message.record()).await {
            Ok(()) => message.accept(),
            Err(error) => message.release_with(error), // or `reject_with`, if a retry cannot help
        };
    });
    running.await.and(receiver.close().await)
}

fn without_a_broker(handle: fn(&Record) -> Result<(), Error>) {
    let record = NewRecord::to("orders").key("17").value(r#"{"id": 17}"#).to_record(0, 42);
    assert!(handle(&record).is_ok());
}

async fn connect() -> Result<(), Error> {
    let client = Client::connect("h1:7171,h2:7171").await?;
    drop(client);
    // With authentication, from the environment or Profile::named("billing")?:
    let client = Client::from_profile(Profile::from_env()?).connect().await?;
    drop(client);
    Ok(())
}

async fn produce(client: Client) -> Result<(), Error> {
    let producer = client.producer().build().await?;
    let delivery = producer.send(NewRecord::to("orders").key("k").value("v")).await?;
    let _receipt = delivery.await?; // acknowledged
    producer.close().await?; // flushes the buffer
    Ok(())
}

async fn consume(client: Client, handle: fn(&Record) -> Result<(), Error>) -> Result<(), Error> {
    let mut consumer = client.consumer().group("billing").subscribe(["orders"]).build().await?;
    while let Some(record) = consumer.next().await? {
        handle(&record)?;
    }
    consumer.assign("orders", 0, Start::Offset(42)).await?;
    Ok(())
}

async fn administer(client: Client) -> Result<(), Error> {
    let admin = client.admin();
    admin.new_topic("orders").partitions(6).replicas(3).config("retention.ms", "86400000").create().await?;
    Ok(())
}

async fn shout(client: Client) -> Result<(), Error> {
    let mut processor = client.processor("shouter-1").group("shouters").subscribe(["words"]).build().await?;
    processor
        .run(|word| Some(OutputRecord::to("shouted").value(word.value.as_ref()?.to_ascii_uppercase())))
        .await?;
    Ok(())
}

async fn check_out(client: Client) -> Result<(), Error> {
    let mut producer = client.transactional_producer("checkout-1").build().await?;
    producer.begin()?;
    producer.send(NewRecord::to("orders").key("17").value("paid")).await?;
    producer.send(NewRecord::to("stock").key("apple").value("-3")).await?;
    producer.commit().await?;
    Ok(())
}

async fn work(client: Client, handle: impl AsyncFn(&Record) -> Result<(), Error>) -> Result<(), Error> {
    let receiver = client.queue_receiver("jobs").build().await?;
    loop {
        let message = receiver.next().await?;
        match handle(message.record()).await {
            Ok(()) => message.accept().await?,
            Err(error) => message.release_with(error).await?,
        }
    }
}
