//! Probes the links to other brokers, for the [`Monitor`](caudal_broker_node::demotion::Monitor).
//!
//! No shard takes part, so a broker with a hung disk can still report it. Large probes have their own connection, because one
//! packet that never arrives blocks everything behind it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use caudal_broker_base::ids::NodeId;
use caudal_broker_node::demotion::limits::{LARGE_PROBE_BYTES, LARGE_PROBE_MS, PROBE_MS, PROBE_TIMEOUT_MS};
use caudal_proto::peer::{Class, Probe, Purpose};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::frame::{self, Frames};
use super::{Transport, hello};
use crate::limits::PEER_QUESTION_BYTES_MAX;

static PADDING: [u8; LARGE_PROBE_BYTES] = [0; LARGE_PROBE_BYTES];

/// The tasks that probe each other member. They end when this is dropped.
#[derive(Default)]
pub(crate) struct Probers(BTreeMap<NodeId, JoinSet<()>>);

impl Probers {
    pub(crate) fn follow_membership(&mut self, transport: &Arc<Transport>) {
        let membership = transport.directory.membership();
        self.0.retain(|node, _| membership.nodes.contains_key(node));
        for node in membership.nodes.keys().filter(|node| Some(**node) != membership.node) {
            let start = |is_large| keep_probing(Arc::clone(transport), *node, is_large);
            self.0.entry(*node).or_insert_with(|| JoinSet::from_iter([start(false), start(true)]));
        }
    }
}

async fn keep_probing(transport: Arc<Transport>, to: NodeId, is_large: bool) {
    let mut connection = None;
    loop {
        let probing = probe(&transport, to, is_large, connection.take());
        connection = timeout(Duration::from_millis(PROBE_TIMEOUT_MS), probing).await.ok().flatten();
        let pause_ms = if is_large && connection.is_some() { LARGE_PROBE_MS } else { PROBE_MS };
        sleep(Duration::from_millis(pause_ms)).await;
    }
}

/// Returns the connection unless it has failed. The shards' links log why a broker cannot be reached.
async fn probe(
    transport: &Transport,
    to: NodeId,
    is_large: bool,
    connection: Option<Frames>,
) -> Option<Frames> {
    let mut frames = match connection {
        Some(frames) => frames,
        None => connect(transport, to).await?,
    };
    let mut request = Probe::default();
    if is_large {
        request.padding = Bytes::from_static(&PADDING);
    } else {
        request.report = transport.monitor.lock().report();
    }

    let began_ms = transport.now_ms();
    frame::write(frames.get_mut(), &request, &mut BytesMut::new()).await.ok()?;
    let response: Probe = frame::next_message(&mut frames).await.ok()?;

    let mut monitor = transport.monitor.lock();
    if !is_large {
        monitor.hear(to, response.report);
    }
    monitor.note_round_trip(to, transport.now_ms().saturating_sub(began_ms), is_large);
    Some(frames)
}

async fn connect(transport: &Transport, to: NodeId) -> Option<Frames> {
    let directory = &transport.directory;
    if !directory.has_greeted(to) {
        return None;
    }
    let address = directory.membership().nodes.get(&to)?.address.clone();
    let own = hello::hello(directory, Purpose::Probes, Class::Unspecified);
    let (mut frames, theirs) = hello::greet(&address, &own, directory.tls()).await.ok()?;
    hello::check_answer(&theirs, to, directory).ok()?;
    frames.decoder_mut().set_max_frame_length(PEER_QUESTION_BYTES_MAX);
    Some(frames)
}

/// Responds until the connection ends, or its sender is no longer a member.
pub(super) async fn respond(mut frames: Frames, from: NodeId, uuid: Uuid, transport: &Transport) {
    frames.decoder_mut().set_max_frame_length(PEER_QUESTION_BYTES_MAX);
    while let Ok(request) = frame::next_message::<Probe>(&mut frames).await
        && transport.directory.knows(from, uuid)
    {
        let mut response = Probe::default();
        if request.padding.is_empty() {
            let mut monitor = transport.monitor.lock();
            monitor.hear(from, request.report);
            response.report = monitor.report();
        } else {
            transport.monitor.lock().note_large_probe(from);
        }
        if frame::write(frames.get_mut(), &response, &mut BytesMut::new()).await.is_err() {
            return;
        }
    }
}
