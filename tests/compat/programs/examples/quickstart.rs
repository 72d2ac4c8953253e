//! Creates a topic, writes three records, handles them as a member of a group: `cargo run --example quickstart [HOST:PORT]`.
use caudal_client::{Client, NewRecord};

#[expect(clippy::print_stdout, reason = "it prints what it read")]
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), caudal_client::Error> {
    let brokers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    let client = Client::connect(&brokers).await?;
    client.admin().new_topic("greetings").if_not_exists().create().await?;

    let producer = client.producer().build().await?;
    for value in ["hello", "hola", "ahoj"] {
        let delivery = producer.send(NewRecord::to("greetings").key("k").value(value)).await?;
        delivery.await?; // synced on a majority
    }
    producer.close().await?;

    // Each run goes on where the last one ended; runs side by side share the partitions.
    let mut consumer = client.consumer().group("greeters").subscribe(["greetings"]).build().await?;
    for _ in 0..3 {
        let Some(record) = consumer.next().await? else { break };
        let value = record.value.as_deref().unwrap_or_default();
        println!("{} {}", record.offset, String::from_utf8_lossy(value));
    }
    consumer.commit().await?; // without it the last record would count as not handled yet
    consumer.close().await
}
