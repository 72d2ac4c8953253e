//! Sends a consumer with a rack to the replica that it should read from (KIP-392).
//!
//! Both directions are a `NotLeader` refusal that names the other broker. The client gets it as `preferred_read_replica` without an
//! error, which every client obeys from any broker. After an error from a follower, some would reset their offset or stay there.

use std::collections::BTreeMap;

use caudal_broker_api::cluster::NodeId;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::records::{Item, PollResult};
use caudal_broker_api::topics::PartitionId;
use caudal_kafka::messages::fetch::PartitionResult;
use parking_lot::Mutex;

use crate::Kafka;
use crate::limits::READ_REPLICA_INTERVAL_MS;

/// The partitions whose consumer this connection has recently sent to a follower, each with the time in monotonic milliseconds
/// until which the leader serves it if it returns. So two brokers cannot send a client back and forth.
#[derive(Default)]
pub(super) struct Redirected(Mutex<BTreeMap<PartitionId, u64>>);

/// Refuses the items that one of `nodes` should serve instead of this broker.
pub(super) fn redirect(kafka: &Kafka, items: &mut [Item], nodes: &[NodeId]) {
    if nodes.is_empty() {
        return;
    }
    let (now_ms, mut redirected) = (kafka.context.clock().now().mono_ms, kafka.session.redirected.0.lock());
    redirected.retain(|_, until_ms| *until_ms > now_ms);
    for item in items {
        let Ok(view) = &item.view else { continue };
        if !redirected.contains_key(&view.id())
            && let Some(node) = kafka.context.follower_for(item, nodes)
            && kafka.endpoint(node).is_some()
        {
            redirected.insert(view.id(), now_ms + READ_REPLICA_INTERVAL_MS);
            item.view =
                Err(Refusal::NotLeader { leader: Some(node), address: None, epoch: view.leader_epoch() });
        }
    }
}

/// The result that sends the client to the broker which a refusal names. A client with another leader epoch gets the refusal
/// instead, because it must refresh its metadata.
pub(super) fn result(kafka: &Kafka, found: &PollResult, item: &Item) -> Option<PartitionResult> {
    let PollResult::Refused(Refusal::NotLeader { leader: Some(node), epoch, .. }) = found else {
        return None;
    };
    let is_usable = node.0 != kafka.context.node()
        && item.epoch.is_none_or(|known| known == *epoch)
        && kafka.endpoint(*node).is_some();
    is_usable.then(|| PartitionResult {
        preferred_read_replica: node.0,
        high_watermark: -1,
        ..PartitionResult::default()
    })
}
