//! Limits of envelopes, connections, and mailboxes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_proto::peer::{Beat, Class, Entry, Envelope, Hello, Message, PartitionStatus, Purpose};
use prost::Message as _;

use super::puppet::{Puppet, hello};
use super::rig::{Broker, contact, membership, message, numbers};
use crate::limits;
use crate::mail::mailbox::Mail;
use crate::mail::peer_event::PeerEvent;
use crate::net::peers::{Membership, envelope};

fn append(number: u64, bytes: usize) -> Message {
    let entry = Entry { data: Bytes::from(vec![7; bytes]), ..Entry::default() };
    Message { entries: vec![entry], ..message(PartitionId::CONTROL, number) }
}

#[test]
fn the_largest_messages_fit_a_frame() {
    let largest = limits::PEER_MESSAGE_BYTES_MAX as usize + limits::BATCH_BYTES_CEILING;
    let packed =
        envelope::pack(vec![append(1, limits::PEER_ENVELOPE_BYTES - 1), append(2, largest)], Vec::new(), &[]);
    assert!(packed.iter().all(|(_, bytes)| *bytes <= limits::PEER_FRAME_BYTES_MAX / 2));
    const { assert!(limits::COMMAND_BYTES_MAX < limits::PEER_FRAME_BYTES_MAX / 2) };
}

#[tokio::test]
async fn every_link_of_30_brokers_with_64_shards_is_accepted() {
    const BROKERS: i32 = 30;
    const SHARDS: u32 = 64;
    assert!(crate::host::system_limits::raise_files() >= 16_384, "this test needs a higher `ulimit -Hn`");
    let broker = Broker::start_at(1, "127.0.0.1:0".parse().unwrap(), SHARDS as usize);
    let nodes = (1..=BROKERS).map(|node| (NodeId(node), contact(node))).collect();
    broker.transport.set_membership(Membership { nodes, next_node: NodeId(BROKERS + 1), ..membership(1) });
    let mut links = Vec::new();
    for node in 2..=BROKERS {
        for shard in 0..SHARDS {
            for class in envelope::CLASSES {
                let hello = Hello { shard, shards: SHARDS, ..hello(node, node as u128, class) };
                links.push(Puppet::admitted(broker.address, &hello).await);
            }
        }
    }
    assert_eq!(links.len(), 7424);
    broker.kill().await;
}

#[test]
fn an_envelope_is_closed_when_it_is_full() {
    let half = limits::PEER_ENVELOPE_BYTES / 2 + 1;
    let snapshot = Message { snapshot: Some(Default::default()), ..message(PartitionId::CONTROL, 4) };
    let messages = vec![append(1, half), append(2, half), append(3, 1), snapshot, append(5, 1)];
    let packed = envelope::pack(messages, Vec::new(), &[PartitionStatus { term: 1, ..Default::default() }]);
    let shape: Vec<_> =
        packed.iter().map(|(envelope, _)| (numbers(&envelope.messages), envelope.statuses.len())).collect();
    assert_eq!(shape, [(vec![1, 2], 0), (vec![3], 0), (vec![4], 0), (vec![5], 1)]);
    assert!(packed.iter().all(|(envelope, bytes)| *bytes == envelope.encoded_len()));
    let many = vec![message(PartitionId::CONTROL, 0); 2 * limits::PEER_ENVELOPE_MESSAGES_MAX + 1];
    let packed = envelope::pack(many, Vec::new(), &[]);
    assert_eq!(packed.len(), 3);
    assert!(packed.iter().all(|(envelope, _)| envelope.messages.len() <= limits::PEER_ENVELOPE_MESSAGES_MAX));
    let beats = vec![Beat { term: 300, ..Beat::default() }; limits::PEER_ENVELOPE_MESSAGES_MAX + 1];
    let packed = envelope::pack(vec![message(PartitionId::CONTROL, 0)], beats, &[]);
    let shape: Vec<_> = packed.iter().map(|(envelope, _)| envelope.beats.len()).collect();
    assert_eq!(shape, [limits::PEER_ENVELOPE_MESSAGES_MAX, 1]);
    assert!(packed.iter().all(|(envelope, bytes)| *bytes == envelope.encoded_len()));
    assert!(envelope::pack(Vec::new(), Vec::new(), &[]).is_empty());
}

#[tokio::test]
async fn a_flood_of_silent_connections_keeps_nobody_out() {
    crate::host::system_limits::raise_files();
    let mut broker = Broker::start(1);
    let mut silent = Vec::new();
    for _ in 0..3 * limits::PEER_HANDSHAKES_MAX {
        silent.push(Puppet::connect(broker.address).await);
    }
    let mut good = Puppet::admitted(broker.address, &hello(3, 33, Class::Appends)).await;
    good.say(&Envelope { messages: vec![message(PartitionId::CONTROL, 3)], ..Default::default() }).await;
    assert_eq!(numbers(&broker.messages(0, 3).await), [3]);
    for puppet in &mut silent {
        puppet.closed().await;
    }
}

#[tokio::test]
async fn those_who_ask_are_counted() {
    let broker = Broker::start(1);
    let asks = Hello { purpose: Purpose::Questions.into(), ..hello(2, 1, Class::Unspecified) };
    let mut asking = Vec::new();
    for _ in 0..limits::PEER_QUESTIONERS_MAX {
        asking.push(Puppet::admitted(broker.address, &asks).await);
    }
    let (_, refused) = Puppet::greet(broker.address, &asks).await;
    assert!(refused.is_some_and(|why| why.contains("connections has been reached")));
    // Brokers of the cluster are counted separately.
    Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
    drop(asking);
    loop {
        let (_, refused) = Puppet::greet(broker.address, &asks).await;
        if refused.is_none() {
            return;
        }
    }
}

/// Sends `frames` appends of a MiB each, and counts those that were written.
async fn flood(mut puppet: Puppet, frames: usize, sent: Arc<AtomicUsize>) {
    let envelope = Envelope { messages: vec![append(1, 1 << 20)], ..Default::default() };
    for _ in 0..frames {
        puppet.say(&envelope).await;
        sent.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_shard_that_is_behind_is_not_flooded_and_still_hears_control() {
    let mut broker = Broker::start(1);
    let frames = (3 * limits::PEER_BACKLOG_BYTES_MAX) >> 20;
    let sent = Arc::new(AtomicUsize::new(0));
    let puppet = Puppet::admitted(broker.address, &hello(2, 1, Class::Appends)).await;
    // The shard reads the connection, but does not take the messages.
    broker.reads(0).await;
    let flood = tokio::spawn(flood(puppet, frames, Arc::clone(&sent)));
    let mut control = Puppet::admitted(broker.address, &hello(2, 1, Class::Control)).await;
    // Nothing is taken until the sender is blocked, or has sent everything, which must not happen.
    let (mut before, mut still) = (0, 0);
    while still < 10 && before < frames {
        tokio::time::sleep(Duration::from_millis(20)).await;
        let now = sent.load(Ordering::SeqCst);
        still = if now == before && now > 0 { still + 1 } else { 0 };
        before = now;
    }
    control.say(&Envelope { messages: vec![message(PartitionId::CONTROL, 7)], ..Default::default() }).await;
    let (mut appends, mut heard) = (0, false);
    while appends < frames || !heard {
        broker.mailboxes[0].posted().await;
        let mut held = 0;
        for mail in broker.mailboxes[0].take() {
            let Mail::Peer(PeerEvent::Messages { messages, .. }) = mail else { continue };
            for message in messages {
                heard |= message.index == 7;
                appends += message.entries.len();
                held += message.entries.iter().map(|entry| entry.data.len()).sum::<usize>();
            }
        }
        assert!(held <= limits::PEER_BACKLOG_BYTES_MAX + (1 << 20), "{held} bytes lay at the shard");
    }
    flood.await.unwrap();
    broker.seen(0);
}
