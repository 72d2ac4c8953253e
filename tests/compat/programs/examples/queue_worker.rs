//! A worker of the queue `jobs`: `cargo run --example queue_worker HOST:PORT`. Start as many as you like.

#[tokio::main]
async fn main() -> Result<(), caudal_client::Error> {
    let brokers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    let client = caudal_client::Client::connect(&brokers).await?;
    let receiver = client.queue_receiver("jobs").build().await?;
    receiver.control().stop_when(tokio::signal::ctrl_c());
    let working = receiver.handle_concurrently(16, async |message| {
        eprintln!("attempt {}: {:?}", message.delivery_count(), message.record().value);
        message.accept();
    });
    working.await.and(receiver.close().await)
}
