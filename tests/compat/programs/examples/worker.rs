//! One copy of a service that handles orders: `cargo run --example worker HOST:PORT`. Start as many as you like: they
//! share the partitions. `examples/workers/run.sh` starts three and kills one.
use caudal_client::{Client, Record};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> Result<(), caudal_client::Error> {
    let brokers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    let client = Client::connect(&brokers).await?;
    let mut consumer = client.consumer().group("billing").subscribe(["orders"]).build().await?;

    let mut sigterm = signal(SignalKind::terminate()).expect("the runtime takes signals");
    consumer.control().stop_when(async move { sigterm.recv().await });
    while let Some(record) = consumer.next().await? {
        handle(&record);
    }
    // The others go on at once, after the last record that was handled.
    consumer.close().await
}

#[expect(clippy::print_stdout, reason = "this service's work is to print")]
fn handle(record: &Record) {
    let value = record.value.as_deref().unwrap_or_default();
    println!("{} {} {}", record.partition, record.offset, String::from_utf8_lossy(value));
}
