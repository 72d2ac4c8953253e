//! The downloads from the remote store that one fetch or one stream waits for.

use std::collections::BTreeSet;

use caudal_broker_base::ids::Offset;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::PartitionHandle;
use crate::limits::DOWNLOADS_PER_READER_MAX;
use crate::{Boxed, RequestContext};

/// Its owner numbers the partitions. Only a few download at a time, or they would evict each other's records from the cache.
#[derive(Default)]
pub struct Downloads {
    /// `None` until it is needed, so that local reads allocate nothing.
    running: Option<FuturesUnordered<Boxed<'static, u32>>>,
    /// The partitions that download or are deferred.
    numbers: BTreeSet<u32>,
    deferred: Vec<u32>,
}

impl Downloads {
    /// Starts or defers the download of the records at an offset.
    pub fn start(
        &mut self,
        context: &RequestContext,
        partition: &PartitionHandle,
        offset: Offset,
        number: u32,
    ) {
        if !self.numbers.insert(number) {
            return;
        }
        let running = self.running.get_or_insert_default();
        if running.len() >= DOWNLOADS_PER_READER_MAX || !self.deferred.is_empty() {
            return self.deferred.push(number);
        }
        let download = partition.0.reader().map(|reader| context.readers.cold().download(&reader, offset));
        running.push(Box::pin(async move {
            if let Some(download) = download {
                download.await;
            }
            number
        }));
    }

    /// Waits for partitions that should be read again. It may be cancelled.
    pub async fn ready(&mut self) -> Vec<u32> {
        let Some(running) = self.running.as_mut().filter(|running| !running.is_empty()) else {
            return std::future::pending().await;
        };
        let mut ready = Vec::from_iter(running.next().await);
        if running.len() <= DOWNLOADS_PER_READER_MAX / 2 {
            ready.append(&mut self.deferred);
        }
        for number in &ready {
            self.numbers.remove(number);
        }
        ready
    }
}
