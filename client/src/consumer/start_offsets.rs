//! Finds where a group member starts in the partitions for which nothing is committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Isolation, Start};
use crate::client::Client;
use crate::clock;
use crate::concurrency::concurrently;
use crate::config::BACKOFF_MAX;
use crate::error::Error;
use crate::offsets;

/// The first offsets of partitions of one topic.
pub(super) struct StartOffsets {
    pub(super) topic: Arc<str>,
    pub(super) partitions: Vec<i32>,
    pub(super) offsets: Result<BTreeMap<i32, Result<i64, Error>>, Error>,
}

/// Looks up all topics of an assignment together, so that the member requests their leaders, subscribes and commits only once.
pub(super) async fn look_up(
    client: &Client,
    wanted: BTreeMap<Arc<str>, Vec<i32>>,
    start: Start,
    isolation: Isolation,
) -> Vec<StartOffsets> {
    let names: Vec<&str> = wanted.keys().map(|name| &**name).collect();
    let leaders = match offsets::each_leaders(client, &names).await {
        Ok(leaders) => leaders,
        Err(error) => names.iter().map(|_| Err(error.clone())).collect(),
    };

    // The topics share one deadline, so that the waits for partitions without a leader do not add up.
    let deadline = clock::now() + BACKOFF_MAX;
    let lookups = wanted.into_iter().zip(leaders).map(|((topic, partitions), known)| async move {
        let patience = deadline.saturating_duration_since(clock::now());
        let offsets = match known {
            Ok(known) => {
                offsets::each_start(client, &topic, Some(&known), &partitions, start, isolation, patience)
                    .await
            }
            Err(error) => Err(error),
        };
        StartOffsets { topic, partitions, offsets }
    });
    concurrently(lookups).await
}
