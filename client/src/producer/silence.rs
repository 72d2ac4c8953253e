//! Handles silent brokers. A broker that is cut off from the network does not reset its connections, and its partitions may
//! have new leaders long before the connection ends. Or the network works again, but the old connection does not.

use std::time::Instant;

use caudal_proto::v1::GetMetadataRequest;
use caudal_proto::v1::metadata_service_client::MetadataServiceClient;
use tokio::time::timeout;
use tonic::Status;

use super::brokers::StreamId;
use super::task::{Job, Task};
use crate::client::Client;
use crate::config::METADATA_PATIENCE;
use crate::connection::Channel;
use crate::error::{Error, ErrorKind};
use crate::partition_queue::PartitionQueue;

impl Task {
    /// If a broker does not open a stream or does not answer, asks other brokers about it. Without acknowledgements no answers
    /// are expected.
    pub(super) fn doubt_silent(&mut self, now: Instant) {
        for address in self.brokers.slow_to_open(now) {
            self.client.doubt(&address);
            self.refresh.wanted = true;
        }
        if self.shared.config.acks == crate::Acks::None {
            return;
        }
        let late = |link: &super::stream::Link| link.doubt_at().is_some_and(|at| at <= now);
        for (stream, link) in self.brokers.links().filter(|(_, link)| late(link)) {
            link.doubted(now);
            self.client.doubt(&link.address);
            self.refresh.wanted = true;
            // Only batches with sequence numbers can be sent again over another connection.
            if self.shared.config.with_sequences() && !std::mem::replace(&mut link.probed, true) {
                let (client, address) = (self.client.clone(), link.address.clone());
                let connection = link.connection.clone();
                self.jobs
                    .spawn(async move { Job::Probed(stream, is_dead(&client, &address, connection).await) });
            }
        }
    }

    /// When to check for silent brokers again.
    pub(super) fn doubt_at(&self) -> Option<Instant> {
        let owed = self.brokers.doubt_at().filter(|_| self.shared.config.acks != crate::Acks::None);
        owed.into_iter().chain(self.brokers.slow_at()).min()
    }

    /// The connection of a silent stream was tested. If it is dead, its batches are sent again over another one.
    pub(super) fn on_probed(&mut self, stream: StreamId, dead: bool, now: Instant) {
        let Some(link) = self.brokers.link(stream) else { return };
        link.probed = false;
        if dead && link.is_silent(now) {
            let why = format!("{} responds only on new connections", link.address);
            self.leave(stream, why);
        }
    }

    /// Gives up the streams of silent brokers if their partitions have new leaders; the batches are sent again to these. If the
    /// broker still leads, it may be slow, and the producer waits.
    pub(super) fn leave_silent(&mut self, now: Instant) {
        if self.shared.config.acks == crate::Acks::None {
            return;
        }
        for (stream, address) in self.brokers.silent(now) {
            let state = self.shared.lock();
            let replaced = self.bound.iter().filter(|(_, bound)| **bound == stream).any(|(key, _)| {
                let leader = self.metadata.leader(state.batcher.topic(*key), key.partition);
                let waits = self.queues.get(key).is_some_and(PartitionQueue::is_waiting);
                waits && leader.is_some_and(|leader| leader.address != address)
            });
            drop(state);
            if !replaced {
                // There may be no new leader yet.
                self.refresh.wanted = true;
            } else {
                self.leave(
                    stream,
                    format!("{address} is not responding, and its partitions have a new leader"),
                );
            }
        }
    }

    fn leave(&mut self, stream: StreamId, why: String) {
        self.answers.remove(&stream);
        self.on_lost(stream, &Error::new(ErrorKind::Unreachable, why));
    }
}

/// Whether a broker answers over a new connection but not over this one. An old connection may stay dead for seconds after the
/// network works again. A broker with a slow disk answers over both.
async fn is_dead(client: &Client, address: &str, connection: Channel) -> bool {
    let mut old = std::pin::pin!(ask(connection));
    if timeout(METADATA_PATIENCE, &mut old).await.is_ok() {
        return false;
    }
    tokio::select! {
        biased;
        _ = old => false,
        answer = client.open(address, "connection", ask) => answer.is_ok(),
    }
}

/// A request that every broker answers from memory.
async fn ask(channel: Channel) -> Result<(), Status> {
    MetadataServiceClient::new(channel).get_metadata(GetMetadataRequest::default()).await.map(drop)
}
