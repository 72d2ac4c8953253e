//! Passes a whole gRPC call to the broker that its client names but cannot reach: see ADR 105.
//!
//! The other broker serves the call as if its client had connected there, so every method keeps its meaning. Messages are not
//! decoded here. Each connection of a client has its own connections to other brokers, so one that stops reading delays nobody
//! else, and their windows bound its memory.

use std::collections::BTreeMap;
use std::error::Error;
use std::future::poll_fn;

use caudal_broker_base::ids::NodeId;
use caudal_broker_state::Member;
use caudal_proto::rpc::BROKER_HEADER;
use tonic::ConnectError;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{Request, Response};
use tonic::transport::{Channel, Endpoint};

use super::outages;
use crate::RequestContext;
use crate::access::ClientConnection;
use crate::access::headers::FORWARDED;
use crate::limits::{PASSAGE_CONNECTION_WINDOW_BYTES, PASSAGE_FRAME_BYTES_MAX, PASSAGE_STREAM_WINDOW_BYTES};

/// Why a call that was meant for another broker has no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotPassed {
    /// Nothing was sent.
    Unreachable,
    /// The call may have arrived.
    Lost,
}

/// The connections of one client to other brokers, and what they were opened for.
#[derive(Clone, Default)]
struct Passages(BTreeMap<NodeId, (Member, Channel)>);

impl RequestContext {
    /// Sends a call to `node` in the name of this handle's caller, and returns the beginning of its response.
    ///
    /// # Errors
    /// That broker is unknown, down, or has stopped responding.
    pub async fn pass_call(
        &self,
        client: &ClientConnection,
        node: i32,
        mut request: Request<Body>,
    ) -> Result<Response<Body>, NotPassed> {
        let node = NodeId(node);
        let mut channel = self.passage(client, node).ok_or(NotPassed::Unreachable)?;

        // The caller's name replaces its credentials, and whatever name it gave itself. The call is not marked as forwarded,
        // because the other broker may have to ask the controller or a coordinator, as it would for its own clients.
        let mut own_headers = self.forwarding.for_caller(&self.caller, self.cluster_id()).into_headers();
        own_headers.remove(FORWARDED);
        let headers = request.headers_mut();
        headers.remove(AUTHORIZATION);
        headers.remove(BROKER_HEADER);
        headers.extend(own_headers);
        request.extensions_mut().clear();

        let calling = async {
            poll_fn(|cx| channel.poll_ready(cx)).await?;
            channel.call(request).await
        };
        let outcome = outages::unless(|| self.is_dead(node), calling).await;
        outcome.ok_or(NotPassed::Lost)?.map_err(|error| failure(&error))
    }

    /// The client's connection to another broker, which its first call opens.
    fn passage(&self, client: &ClientConnection, node: NodeId) -> Option<Channel> {
        let member = self.views.catalog().member(node).cloned().filter(|_| !self.is_dead(node))?;
        let mut attached = client.attached.lock();
        let Passages(passages) = attached.get_or_insert_default();
        if let Some((_, channel)) = passages.get(&node).filter(|(opened_for, _)| *opened_for == member) {
            return Some(channel.clone());
        }

        let sizing = self.sizing();
        let endpoint = Endpoint::from_shared(format!("http://{}", member.address))
            .ok()?
            .initial_stream_window_size(sizing.window_bytes(PASSAGE_STREAM_WINDOW_BYTES))
            .initial_connection_window_size(sizing.window_bytes(PASSAGE_CONNECTION_WINDOW_BYTES))
            .max_frame_size(sizing.window_bytes(PASSAGE_FRAME_BYTES_MAX));
        let channel = self.connections.open(&endpoint, &member);
        passages.insert(node, (member, channel.clone()));
        Some(channel)
    }
}

fn failure(error: &(dyn Error + 'static)) -> NotPassed {
    let mut causes = std::iter::successors(Some(error), |cause| (*cause).source());

    if causes.any(|cause| cause.is::<ConnectError>()) { NotPassed::Unreachable } else { NotPassed::Lost }
}
