//! Finds members at the seeds' addresses, after several brokers got new addresses, or each other's, at once.

use std::sync::Arc;
use std::time::Duration;

use caudal_proto::peer::Me;
use tokio::time::sleep;

use super::SeedAnswer;
use super::asking::ask_all;
use crate::ids::NodeId;
use crate::limits::MOVED_LOOKED_FOR_MS;
use crate::runtime::net::peers::{Contact, Directory, Transport};

/// As long as members cannot be reached at the addresses in the catalog, asks the seeds whether they are these members. Only
/// addresses from the configuration are asked.
pub(in crate::server) async fn find_moved(transport: &Transport, seeds: &[String]) {
    loop {
        sleep(Duration::from_millis(MOVED_LOOKED_FOR_MS)).await;
        if transport.unreached().is_empty() {
            continue;
        }
        let directory = transport.directory();
        for (seed, member) in members_at(directory, &unexplained(transport, seeds)).await {
            let node = NodeId(member.node_id);
            // All members that this broker knows may have been replaced while it was away, and the controller need not be a seed.
            transport.introduce(node, Contact { uuid: None, address: seed.clone() });
            for other in member.contacts.into_iter().filter(|other| !other.peer_address.is_empty()) {
                transport
                    .introduce(NodeId(other.node_id), Contact { uuid: None, address: other.peer_address });
            }
            // It may have been reached, or have reported its new address, in the meantime.
            if transport.unreached().get(&node).is_some_and(|known| known.address != seed) {
                tracing::info!(%node, address = seed, "found the broker at the address of a seed");
                transport.moved(node, &seed);
            }
        }
    }
}

/// Seeds at which no member of the catalog is reached. The former address of a member, also of this one, may be another member's now.
fn unexplained(transport: &Transport, seeds: &[String]) -> Vec<String> {
    let (known, unreached) = (transport.directory().membership(), transport.unreached());
    let is_reached =
        |node: &NodeId| Some(*node) != known.node && *node < known.next_node && !unreached.contains_key(node);
    let expected = |seed: &String| {
        *seed == transport.directory().me().peer_address
            || known.nodes.iter().any(|(node, contact)| contact.address == *seed && is_reached(node))
    };
    seeds.iter().filter(|seed| !expected(seed)).cloned().collect()
}

async fn members_at(directory: &Arc<Directory>, seeds: &[String]) -> Vec<(String, Me)> {
    let known = directory.membership();
    let member = |heard: SeedAnswer| match heard {
        SeedAnswer::Said(me) if known.cluster.is_some_and(|mine| me.cluster_id == mine.as_bytes()[..]) => {
            let uuid = known.nodes.get(&NodeId(me.node_id)).and_then(|contact| contact.uuid);
            let same = uuid.is_none_or(|uuid| me.node_uuid == uuid.as_bytes()[..]);
            same.then_some(me)
        }
        SeedAnswer::Said(_) | SeedAnswer::Silence(_) => None,
    };
    let heard = ask_all(directory, seeds).await.into_iter();
    heard.filter_map(|(seed, heard)| Some((seed, member(heard)?))).collect()
}
