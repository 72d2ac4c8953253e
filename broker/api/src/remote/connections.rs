//! The connections to other brokers, and what the failure of one means.
//!
//! With a cluster key they lead to the peer listener, where this broker proves that it is one. Without a key they lead to the
//! gRPC listener.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::net::peers::dial;
use caudal_broker_runtime::net::tls::{Stream, Tls};
use caudal_broker_state::Member;
use caudal_net::authority::AuthorityHash;
use caudal_net::dial::Watched;
use caudal_proto::methods;
use caudal_proto::rpc::Call;
use caudal_proto::v1::Reason;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tonic::codegen::{BoxFuture, Service};
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, ConnectError, Status, TimeoutExpired};

use super::is_read;
use crate::Boxed;
use crate::errors::Failed;
use crate::limits::{CALLS_PER_CONNECTION_MAX, GRPC_MESSAGE_BYTES_MAX};

/// A connection is opened by its first call, and runs on that call's thread.
pub(crate) struct Connections {
    tls: Arc<Tls>,
    pools: Mutex<BTreeMap<(NodeId, Traffic), Pool>>,
    /// The addresses at which another cluster was found. Each is logged once.
    misdirected: Mutex<BTreeSet<String>>,
}

/// Each class has its own connections, so that it does not delay the others.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Traffic {
    Requests,
    Reads,
    /// Apart from reads, whose cancellations can close a connection.
    Writes,
    Queues(ShardId),
}

/// Connections, and what they were opened for. They are replaced when that changes; calls in progress finish on the old ones.
struct Pool {
    /// Each call in progress holds a reference.
    channels: Vec<Arc<Channel>>,
    member: Member,
    signer: Option<AuthorityHash>,
}

impl Connections {
    pub(crate) fn new(tls: &Arc<Tls>) -> Arc<Connections> {
        Arc::new(Connections { tls: Arc::clone(tls), pools: Mutex::default(), misdirected: Mutex::default() })
    }

    /// Makes one attempt, without a deadline.
    pub(crate) fn send<'a>(
        &'a self,
        member: &'a Member,
        shard: ShardId,
        call: &'a Call,
        headers: MetadataMap,
    ) -> Boxed<'a, Result<Bytes, Failed>> {
        Box::pin(async move {
            let traffic = match call.method {
                it if it == methods::FETCH.info || it == methods::SCAN.info => Traffic::Reads,
                it if it == methods::PRODUCE.info => Traffic::Writes,
                it if it == methods::COORDINATE_QUEUE.info => Traffic::Queues(shard),
                _ => Traffic::Requests,
            };
            let channel = self.channel(member, traffic)?;
            let response = call.send(Channel::clone(&channel), headers, GRPC_MESSAGE_BYTES_MAX).await;
            response.map_err(|status| match failure(member.id, call, status) {
                failed if failed.error().reason() == Reason::WrongCluster => self.misdirected(member),
                failed => failed,
            })
        })
    }

    /// Another cluster listens at a member's address, so that member cannot be reached. Nothing was changed.
    fn misdirected(&self, member: &Member) -> Failed {
        if self.misdirected.lock().insert(member.address.clone()) {
            let (node, address) = (member.id.0, &member.address);
            tracing::warn!(
                node,
                address,
                "another cluster listens at this node's address: correct its grpc.advertise"
            );
        }
        Refusal::LeaderNotReady.into()
    }

    fn channel(&self, member: &Member, traffic: Traffic) -> Result<Arc<Channel>, Refusal> {
        let (address, signer) = (&member.address, self.tls.signer());
        if address.is_empty() {
            return Err(Refusal::LeaderNotReady);
        }
        let empty = || Pool { channels: Vec::new(), member: member.clone(), signer };
        let mut pools = self.pools.lock();
        let pool = pools.entry((member.id, traffic)).or_insert_with(empty);
        if pool.member != *member || pool.signer != signer {
            *pool = empty();
        }
        if let Some(free) = pool.channels.iter().find(|it| Arc::strong_count(it) <= CALLS_PER_CONNECTION_MAX)
        {
            return Ok(Arc::clone(free));
        }
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| Refusal::Internal { why: format!("invalid address {address:?}: {error}") })?;
        let channel = Arc::new(self.open(&endpoint, member));
        pool.channels.push(Arc::clone(&channel));
        Ok(channel)
    }

    /// A connection of its own to a broker, with the settings of `endpoint`.
    pub(super) fn open(&self, endpoint: &Endpoint, member: &Member) -> Channel {
        // Also without TLS: only its socket options close a connection whose link is cut. Otherwise, calls would wait for TCP's
        // next retransmission long after the link has recovered.
        endpoint.connect_with_connector_lazy(Connector(Arc::clone(&self.tls), member.clone()))
    }
}

/// Tells a rejection from a lost response. `LeaderNotReady` means that nothing was changed, so every client retries it.
fn failure(node: NodeId, call: &Call, status: Status) -> Failed {
    let causes = || std::iter::successors(status.source(), |cause| (*cause).source());
    // A broker's rejections have details. A stream that was reset may have neither details nor a cause.
    let is_reset =
        matches!(status.code(), Code::Cancelled | Code::Internal | Code::Unavailable | Code::Unknown);
    let is_lost = status.source().is_some() || (is_reset && status.details().is_empty());
    Failed::Here(match status.code() {
        Code::Unimplemented if status.details().is_empty() => Refusal::OldBroker { node },
        _ if !is_lost => return Failed::There(Box::new(status)),
        _ if causes().any(|cause| cause.is::<ConnectError>()) => Refusal::LeaderNotReady,
        _ if causes().any(|cause| cause.is::<TimeoutExpired>()) => Refusal::TimedOut,
        _ if is_read(call) => Refusal::LeaderNotReady,
        _ => Refusal::UnknownOutcome,
    })
}

#[derive(Clone)]
struct Connector(Arc<Tls>, Member);

impl Service<Uri> for Connector {
    type Response = TokioIo<Watched<Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<TokioIo<Watched<Stream>>, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Connector(tls, member) = self.clone();
        Box::pin(async move { dial::for_requests(&tls, &member).await.map(TokioIo::new) })
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::net::{TcpListener, TcpSocket};
    use tonic_types::{ErrorDetails, StatusExt};

    use super::*;

    /// What a status means for a read and for a write.
    fn reasons(status: &Status) -> [Reason; 2] {
        let calls = [methods::FETCH.call(Default::default()), methods::PRODUCE.call(Default::default())];
        calls.map(|call| failure(NodeId(2), &call, status.clone()).error().reason())
    }

    async fn status_from(address: SocketAddr, timeout: &str) -> Status {
        let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy();
        let mut headers = MetadataMap::new();
        headers.insert("grpc-timeout", timeout.parse().unwrap());
        methods::FETCH.call(Default::default()).send(channel, headers, 1).await.unwrap_err()
    }

    #[tokio::test]
    async fn a_write_is_retriable_only_if_it_cannot_have_arrived() {
        // Bound but not listening: connections are refused, and no other process can take the port.
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        assert_eq!(
            reasons(&status_from(closed.local_addr().unwrap(), "1H").await),
            [Reason::LeaderNotReady; 2]
        );

        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        assert_eq!(reasons(&status_from(silent.local_addr().unwrap(), "50m").await), [Reason::TimedOut; 2]);

        let dying = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = dying.local_addr().unwrap();
        tokio::spawn(async move { dying.accept().await.unwrap().0.readable().await });
        for lost in [status_from(address, "1H").await, Status::cancelled("the stream was reset")] {
            assert_eq!(reasons(&lost), [Reason::LeaderNotReady, Reason::UnknownOutcome]);
        }
    }

    #[test]
    fn a_missing_method_is_distinguished_from_a_rejection() {
        let reason = Reason::TransactionsUnsupported;
        let details = ErrorDetails::with_error_info(reason.as_str_name(), crate::errors::DOMAIN, []);
        assert_eq!(reasons(&Status::with_error_details(Code::Unimplemented, "no", details)), [reason; 2]);
        assert_eq!(reasons(&Status::unimplemented("")), [Reason::OldBroker; 2]);
    }
}
