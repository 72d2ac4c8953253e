//! Moves a fetch stream to the shard that has its partitions. From any other shard, each new batch costs the broker one more
//! wake-up of a thread.
//!
//! The kernel chooses the shard for a connection, so it takes several. That is only worth it for a reader that has caught up and
//! gets many batches. The old stream serves until the new one is open.

use std::sync::Arc;

use caudal_proto::v1 as wire;

use super::streams::{self, Answers, Link};
use super::task::{Job, Task};

/// A stream moves after this many messages that reach the end of their partition.
const TAIL_MESSAGES: u64 = 100;

/// Connections that are tried, for each shard of the broker. With four, one stream in fifty stays where it is at most.
const ATTEMPTS_PER_SHARD: u32 = 4;

/// No broker has more shards.
const SHARDS_MAX: u32 = 1024;

impl Task {
    /// A message of this broker has reached the end of its partition.
    pub(super) fn reached_tail(&mut self, address: &Arc<str>) {
        let Some(link) = self.brokers.get_mut(address).and_then(|broker| broker.link.as_mut()) else {
            return;
        };
        link.tail_messages += 1;
        if link.tail_messages != TAIL_MESSAGES {
            return;
        }
        let (here, attempts, credit) =
            (link.shard, link.shards.min(SHARDS_MAX) * ATTEMPTS_PER_SHARD, link.credit);
        let Some(wanted) = self.only_shard(address).filter(|shard| *shard != here) else { return };
        let (client, drained, address) = (self.client.clone(), self.drained.clone(), address.clone());
        let settings = (self.shared.config.heartbeat, self.shared.isolation);
        self.jobs.spawn(async move {
            for _ in 0..attempts {
                // Without credit: the old stream has it.
                match streams::open(&client, address.clone(), settings, credit, credit, drained.clone()).await
                {
                    Ok(opened) if opened.0.shard == wanted => {
                        return Job::Moved(address, Some(Box::new(opened)));
                    }
                    Ok(_) => {}
                    Err(_) => break,
                }
            }
            Job::Moved(address, None)
        });
    }

    /// The shard of all partitions that are read from a broker, if they have the same one.
    fn only_shard(&self, address: &Arc<str>) -> Option<u32> {
        let mut shards = self.subscriptions.keys_at(address).map(|(topic, partition)| {
            Some(self.metadata.leader(self.metadata.topic(topic)?, *partition)?.shard)
        });
        let first = shards.next()?;
        first.filter(|_| shards.all(|shard| shard == first))
    }

    /// The partitions of a broker continue over this stream at their next offsets, as after a stream that was lost.
    pub(super) fn move_to(&mut self, address: Arc<str>, (mut link, answers): (Link, Answers)) {
        // If the old stream has ended meanwhile, another one with credit is being opened.
        let Some(old) = self.brokers.get_mut(&address).and_then(|broker| broker.link.as_mut()) else {
            return;
        };
        let held = self.shared.lock().begin_credit(&address, link.credit);
        let bytes = link.credit.saturating_sub(held);
        link.put(wire::fetch_stream_request::Message::Credit(wire::FetchCredit { bytes }));
        *old = link;
        self.subscriptions.forget_stream(&address);
        self.listen(address, answers);
    }
}
