//! Copies the topic `words` to `shouted` in upper case, exactly once: `cargo run --example processor HOST:PORT NAME`. Start
//! as many instances as you like, each with its own name.
use caudal_client::{Client, OutputRecord, Record};

#[tokio::main]
async fn main() -> Result<(), caudal_client::Error> {
    let brokers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    let name = std::env::args().nth(2).unwrap_or_else(|| "shouter-1".to_owned());
    let client = Client::connect(&brokers).await?;
    let mut processor = client.processor(name).group("shouters").subscribe(["words"]).build().await?;
    processor.control().stop_when(tokio::signal::ctrl_c());
    processor.run_async(shout).await.and(processor.close().await)
}

/// Any number of outputs can be returned: an `Option`, an array or a `Vec`.
async fn shout(word: Record) -> Result<Option<OutputRecord>, caudal_client::Error> {
    Ok(word.value.map(|value| OutputRecord::to("shouted").value(value.to_ascii_uppercase())))
}
