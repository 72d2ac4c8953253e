//! Reads orders, and writes the total of each one with tax.

use caudal_client::{Client, NewRecord, Profile, Record};
use tokio::signal::unix::{SignalKind, signal};

type Error = Box<dyn std::error::Error>;

#[derive(serde::Deserialize)]
struct Order {
    id: u64,
    cents: u32,
}

pub(super) async fn run(client: &Client, source: &str, target: &str) -> Result<(), Error> {
    let decoder = client.schemas().decoder(); // reads plain JSON, and records with a schema
    let producer = client.producer().build().await?;
    let charge = async |record: Record| {
        let order: Order = decoder.value(&record).await?;
        let (key, total) = (order.id.to_string(), (u64::from(order.cents) * 121 / 100).to_string());
        producer.send(NewRecord::to(target).key(&key).value(&total)).await?.await?;
        Ok::<(), Error>(())
    };
    let mut sigterm = signal(SignalKind::terminate())?;
    let group = format!("{source}-billing");
    let mut consumer = client.consumer().group(group).subscribe([source]).build().await?;
    consumer.control().stop_when(async move { sigterm.recv().await });
    let outcome = consumer.handle_concurrently(16, charge).await;
    consumer.close().await?;
    outcome
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let builder = Client::from_profile(Profile::from_env()?).wait_for_cluster(std::time::Duration::MAX);
    run(&builder.connect().await?, "checkouts", "charges").await
}
