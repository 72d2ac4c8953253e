//! Schedules a job, and works on its queue.

use std::time::{Duration, SystemTime};

use caudal_client::{Client, NewRecord, Record};
use tokio::signal::unix::{SignalKind, signal};

async fn send(job: &Record) -> std::io::Result<()> {
    eprintln!("sending {:?}", job.value); // Your work.
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect("127.0.0.1:7171").await?;
    let producer = client.producer().build().await?;
    let due = SystemTime::UNIX_EPOCH + Duration::from_secs(600);
    producer.deliver_at(NewRecord::to("emails").value("reminder"), due).await?.await?;

    let worker = client.queue_receiver("mailer").build().await?;
    let mut sigterm = signal(SignalKind::terminate())?;
    worker.control().stop_when(async move { sigterm.recv().await }); // Running jobs finish.
    let working = worker.handle_concurrently(4, async |job| {
        match send(job.record()).await {
            Ok(()) => job.accept(),
            Err(error) => job.release_with(error),
        };
    });
    Ok(working.await.and(worker.close().await)?)
}
