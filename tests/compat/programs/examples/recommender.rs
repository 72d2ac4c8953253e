//! Keeps each viewer's next recommendation in the compacted topic `recommendations`, exactly once: `recommender HOST:PORT NAME`.

use caudal_client::{Client, OutputRecord, Record};
use serde::Deserialize;
use serde_json::json;

/// A record of the topic `activity` that ends a playback. Other records lack some of these fields.
#[derive(Deserialize)]
struct Playback {
    event_id: u64,
    viewer_id: u32,
    watched_seconds: u32,
    title_id: u32,
    title_seconds: u32,
    next_id: u32,
    similar_id: u32,
}

#[tokio::main]
async fn main() -> Result<(), caudal_client::Error> {
    let brokers = std::env::args().nth(1).unwrap_or_else(|| "127.0.0.1:7171".to_owned());
    let name = std::env::args().nth(2).unwrap_or_else(|| "recommender-1".to_owned());
    let client = Client::connect(&brokers).await?;
    let mut processor = client.processor(name).group("recommenders").subscribe(["activity"]).build().await?;
    tokio::select! {
        Err(error) = processor.run(recommend) => return Err(error),
        _ = tokio::signal::ctrl_c() => {}
    }
    processor.close().await
}

/// The processor commits the result together with the offset of `record`.
fn recommend(record: &Record) -> Option<OutputRecord> {
    let playback: Playback = serde_json::from_slice(record.value.as_ref()?).ok()?;
    let (title_id, reason) = match (100 * playback.watched_seconds).checked_div(playback.title_seconds)? {
        90.. => (playback.next_id, "up next"),
        25.. => (playback.title_id, "continue watching"),
        _ => (playback.similar_id, "try something similar"),
    };
    let Playback { viewer_id, event_id, .. } = playback;
    let value =
        json!({ "viewer_id": viewer_id, "title_id": title_id, "reason": reason, "event_id": event_id });
    Some(OutputRecord::to("recommendations").key(viewer_id.to_string()).value(value.to_string()))
}
