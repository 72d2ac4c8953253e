//! Connections over which requests are forwarded to other brokers.
//!
//! With a cluster key they lead to the peer listener, where this broker proves that it is one. Without a key they lead to the
//! gRPC listener.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::peers::dial;
use caudal_broker_runtime::tls::{Mode, Stream, Tls};
use caudal_broker_state::Member;
use caudal_proto::authority::AuthorityHash;
use caudal_proto::name::GroupName;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tonic::codegen::{BoxFuture, Service};
use tonic::transport::{Channel, Endpoint, Uri};

use crate::RequestContext;
use crate::groups::coordinator;
use crate::limits::{FORWARD_CONNECT_MS, FORWARD_MS, RELAY_POLLS_MAX};

/// One connection to each other broker.
#[derive(Debug)]
pub(crate) struct Channels {
    tls: Arc<Tls>,
    known: Mutex<BTreeMap<NodeId, Known>>,
}

/// A connection, and what it was made for. It is replaced when that changes; requests under way finish on the old one.
#[derive(Debug)]
struct Known {
    channel: Channel,
    member: Member,
    signer: Option<AuthorityHash>,
}

impl Channels {
    /// Begins without connections.
    pub(crate) fn new(tls: Arc<Tls>) -> Channels {
        Channels { tls, known: Mutex::default() }
    }

    /// The connection to a broker; it is opened with the first request, in the current runtime.
    ///
    /// # Errors
    /// Its address is not known.
    pub(crate) fn to(&self, member: &Member) -> Result<Channel, Refusal> {
        let (address, signer) = (&member.address, self.tls.signer());
        if address.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let mut all = self.known.lock();
        if let Some(known) =
            all.get(&member.id).filter(|known| known.member == *member && known.signer == signer)
        {
            return Ok(known.channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| Refusal::Internal { why: format!("invalid address {address:?}: {error}") })?
            .timeout(Duration::from_millis(FORWARD_MS));
        let channel = match self.tls.mode() {
            Mode::Open => endpoint.connect_timeout(Duration::from_millis(FORWARD_CONNECT_MS)).connect_lazy(),
            Mode::Optional | Mode::Required => {
                endpoint.connect_with_connector_lazy(Connector(Arc::clone(&self.tls), member.clone()))
            }
        };
        all.insert(member.id, Known { channel: channel.clone(), member: member.clone(), signer });
        Ok(channel)
    }
}

/// Connections for calls that wait. A connection carries a limited number of calls, so more are opened as needed.
#[derive(Debug, Default)]
pub(crate) struct Lanes(Mutex<Vec<Arc<Channels>>>);

#[derive(Clone)]
struct Connector(Arc<Tls>, Member);

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<TokioIo<Stream>, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Connector(tls, member) = self.clone();
        Box::pin(async move { dial::for_requests(&tls, &member).await.map(TokioIo::new) })
    }
}

impl RequestContext {
    /// The connection to another broker.
    ///
    /// # Errors
    /// Its address is not known.
    pub(crate) fn channel(&self, node: NodeId) -> Result<Channel, Refusal> {
        self.channels.to(self.views.catalog().member(node).ok_or(Refusal::LeaderNotReady)?)
    }

    /// As [`RequestContext::channel`], for records.
    pub(crate) fn relay_channel(&self, node: NodeId) -> Result<Channel, Refusal> {
        self.relay_channels.to(self.views.catalog().member(node).ok_or(Refusal::LeaderNotReady)?)
    }

    /// A handle whose [`RequestContext::relay_channel`] has space for its call, as long as the handle lives.
    pub(crate) fn for_long_poll(&self) -> RequestContext {
        let mut lanes = self.lanes.0.lock();
        let free =
            lanes.iter().position(|lane| Arc::strong_count(lane) < RELAY_POLLS_MAX).unwrap_or_else(|| {
                lanes.push(Arc::new(Channels::new(Arc::clone(&self.channels.tls))));
                lanes.len() - 1
            });
        RequestContext { relay_channels: Arc::clone(&lanes[free]), ..self.clone() }
    }

    /// The connection to the leader of the control partition; `None` if this broker leads it.
    ///
    /// # Errors
    /// No broker leads it at the moment, or the request was forwarded already.
    pub(crate) fn decider_elsewhere(&self) -> Result<Option<Channel>, Refusal> {
        if self.views.leads_control() {
            return Ok(None);
        }
        self.leader_elsewhere(PartitionId::CONTROL)
    }

    /// The connection to the coordinator of a group; `None` if this broker coordinates it.
    ///
    /// # Errors
    /// As [`RequestContext::leader_elsewhere`].
    pub(crate) fn coordinator_elsewhere(&self, group: &GroupName) -> Result<Option<Channel>, Refusal> {
        self.leader_elsewhere(coordinator::home(&self.views, group)?)
    }

    /// The connection to a partition's leader; `None` if this broker leads it.
    ///
    /// # Errors
    /// `LeaderNotReady`: no broker leads it, or the request was forwarded already.
    pub(crate) fn leader_elsewhere(&self, id: PartitionId) -> Result<Option<Channel>, Refusal> {
        match self.views.leader(id).0 {
            Some(leader) if Some(leader) == self.views.node() => Ok(None),
            Some(leader) if !self.forwarding.forwarded => self.channel(leader).map(Some),
            _ => Err(Refusal::LeaderNotReady),
        }
    }
}
