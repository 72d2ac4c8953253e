//! Finds partitions that are added to topics while these are read.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_client::Admin;
use tokio::sync::mpsc;

/// How often brokers are asked. They answer from memory.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How many new partitions may wait to be read.
const WAITING_MAX: usize = 64;

/// Reports new partitions of these topics. `known` has the present number for each topic.
pub(super) fn watch(admin: Admin, mut known: BTreeMap<String, usize>) -> mpsc::Receiver<(String, i32)> {
    let (tell, added) = mpsc::channel(WAITING_MAX);
    tokio::spawn(async move {
        while !known.is_empty() {
            tokio::time::sleep(LOOK_EVERY).await;

            // An error also reaches the topic's reader, which reports it.
            let names: Vec<&str> = known.keys().map(String::as_str).collect();
            let found = admin.partitions_of(&names).await.unwrap_or_default();
            for ((topic, partitions), count) in found.into_iter().zip(known.values_mut()) {
                for partition in partitions.unwrap_or_default().into_iter().skip(*count) {
                    if tell.send((topic.clone(), partition)).await.is_err() {
                        return;
                    }
                    *count += 1;
                }
            }
        }
    });
    added
}
