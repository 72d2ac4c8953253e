//! Forwards requests that another broker must decide, over one hop, and returns that broker's answer.
//!
//! Clients send records to the broker that leads their partition, unless they use `relay`.

use std::error::Error;
use std::time::Duration;

use caudal_broker_base::refusal::Refusal;
use caudal_proto::v1::PartitionError;
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::metadata_service_client::MetadataServiceClient;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use caudal_proto::v1::transaction_service_client::TransactionServiceClient;
use caudal_proto::v1::transfer_service_client::TransferServiceClient;
use tokio::time::timeout;
use tonic::codegen::http::HeaderMap;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{ConnectError, Request, Response, Status, TimeoutExpired};

use crate::RequestContext;
use crate::errors::{Failed, partition_error};
use crate::limits::GRPC_MESSAGE_BYTES_MAX;

/// Marks a forwarded request: it is not forwarded again.
const FORWARDED: &str = "caudal-forwarded";

/// Names the caller of a forwarded request. A request of another broker without it is that broker's own.
pub(crate) const CALLER: &str = "caudal-caller";

/// The request applies to its topics only if they have this id.
pub(crate) const TOPIC_ID: &str = "caudal-topic-id";

/// The partition count of its topics, as the caller knows it: see `records/growth.rs`.
const PARTITIONS: &str = "caudal-partitions";

/// How long the caller waits, in gRPC's header.
const TIMEOUT: &str = "grpc-timeout";

/// The headers of a request that matter when it is forwarded.
#[derive(Debug, Clone, Default)]
pub(crate) struct ForwardHeaders {
    /// Another broker has forwarded it.
    pub(crate) forwarded: bool,
    /// How long its caller waits.
    timeout: Option<MetadataValue<Ascii>>,
    pub(crate) topic_id: Option<MetadataValue<Ascii>>,
    pub(crate) partitions: Option<i32>,
}

impl ForwardHeaders {
    pub(crate) fn of(headers: &HeaderMap) -> ForwardHeaders {
        let value = |name| headers.get(name).and_then(|value| MetadataValue::try_from(value.as_bytes()).ok());
        ForwardHeaders {
            forwarded: headers.contains_key(FORWARDED),
            timeout: value(TIMEOUT),
            topic_id: value(TOPIC_ID),
            partitions: headers.get(PARTITIONS).and_then(|count| count.to_str().ok()?.parse().ok()),
        }
    }

    /// The request to forward: it is marked, and times out when its caller's does.
    fn on<T>(&self, message: T) -> Request<T> {
        let mut sent = Request::new(message);
        sent.metadata_mut().insert(FORWARDED, MetadataValue::from_static("1"));
        let partitions = self.partitions.map(MetadataValue::from);
        for (name, value) in [(TIMEOUT, &self.timeout), (TOPIC_ID, &self.topic_id), (PARTITIONS, &partitions)]
        {
            if let Some(value) = value {
                sent.metadata_mut().insert(name, value.clone());
            }
        }
        sent
    }
}

impl RequestContext {
    /// A request for another broker, which checks the permissions of this one's caller.
    pub(crate) fn forward<T>(&self, message: T) -> Request<T> {
        let mut sent = self.forwarding.on(message);
        let caller =
            self.caller.header().parse().expect("invariant: words, a number and an address are ASCII");
        sent.metadata_mut().insert(CALLER, caller);
        sent
    }

    /// A request that this broker makes for itself while it serves its caller.
    pub(crate) fn forward_as_broker<T>(&self, message: T) -> Request<T> {
        self.forwarding.on(message)
    }
}

macro_rules! services {
    ($($name:ident $client:ident;)*) => {
        $(
            /// The service at another broker, whose answers may be as large as this broker's.
            pub(crate) fn $name(channel: Channel) -> $client<Channel> {
                $client::new(channel).max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX)
            }
        )*
    };
}

services! {
    access AccessServiceClient;
    cluster ClusterServiceClient;
    fetch FetchServiceClient;
    groups GroupServiceClient;
    metadata MetadataServiceClient;
    produce ProduceServiceClient;
    queues QueueServiceClient;
    topics TopicServiceClient;
    transactions TransactionServiceClient;
    transfer TransferServiceClient;
}

/// The answer to a forwarded request. If the other broker was not reached, nothing was done and the caller may ask again. If
/// the connection broke later, the outcome is not known.
///
/// # Errors
/// What the other broker refuses; `LeaderNotReady`, `TimedOut` or `UnknownOutcome` if there is no answer.
pub(crate) async fn answered<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Failed> {
    match call.await {
        Ok(answer) => Ok(answer.into_inner()),
        Err(status) => Err(lost(&status).map_or_else(|| Failed::There(Box::new(status)), Failed::Here)),
    }
}

/// The response to a request that changes nothing. Such a request can always be repeated, so a lost connection is retriable.
///
/// # Errors
/// What the other broker rejects; `LeaderNotReady` or `TimedOut` if there is no response.
pub(crate) async fn queried<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
    patience: Duration,
) -> Result<T, PartitionError> {
    match timeout(patience, answered(call)).await.unwrap_or(Err(Refusal::TimedOut.into())) {
        Err(Failed::Here(Refusal::LeaderNotReady | Refusal::UnknownOutcome)) => Err(PartitionError {
            message: "the connection to the broker failed".to_owned(),
            ..partition_error(&Refusal::LeaderNotReady)
        }),
        response => response.map_err(|failed| failed.error()),
    }
}

/// What a missing answer means; `None` if there is an answer.
fn lost(error: &Status) -> Option<Refusal> {
    // Errors that the other broker sent have no local cause.
    let mut cause = error.source();
    let mut refusal = None;
    while let Some(error) = cause {
        if error.is::<ConnectError>() {
            return Some(Refusal::LeaderNotReady);
        }
        if error.is::<TimeoutExpired>() {
            return Some(Refusal::TimedOut);
        }
        refusal = Some(Refusal::UnknownOutcome);
        cause = error.source();
    }
    refusal
}

#[cfg(test)]
mod tests {
    use crate::errors::reasons::DOMAIN;

    use caudal_proto::v1;
    use tonic::Code;
    use tonic_types::{ErrorDetails, StatusExt};

    use super::*;

    fn headers<T>(request: &Request<T>) -> ForwardHeaders {
        ForwardHeaders::of(&request.metadata().clone().into_headers())
    }

    #[test]
    fn a_request_is_sent_on_marked_and_with_its_deadline() {
        let mut request = Request::new(());
        request.set_timeout(Duration::from_secs(7));
        let timeout = request.metadata().get(TIMEOUT).cloned();
        assert!(!headers(&request).forwarded);
        let sent = headers(&request).on(());
        assert!(timeout.is_some());
        assert_eq!(sent.metadata().get(TIMEOUT).cloned(), timeout);
        assert!(headers(&sent).forwarded);
        assert!(ForwardHeaders::default().on(()).metadata().get(TIMEOUT).is_none());
    }

    async fn reason(address: &str, timeout: Duration) -> String {
        let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy();
        let mut request = Request::new(v1::CreateTopicsRequest::default());
        request.set_timeout(timeout);
        let answer =
            answered(topics(channel).create_topics(headers(&request).on(request.into_inner()))).await;
        answer.unwrap_err().error().reason().as_str_name().to_owned()
    }

    #[tokio::test]
    async fn a_leader_that_gives_no_answer_is_told_by_what_may_have_been_done() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        // The system accepts the connection, but no broker does.
        assert_eq!(reason(&address, Duration::from_millis(50)).await, "TIMED_OUT");
        // Bound but not listening: connections are refused, and no other process can take the port.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let address = closed.local_addr().unwrap().to_string();
        assert_eq!(reason(&address, Duration::from_secs(3600)).await, "LEADER_NOT_READY");
    }

    #[tokio::test]
    async fn a_query_is_retriable_if_the_other_broker_dies_before_or_during_it() {
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let dying = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [closed.local_addr().unwrap(), dying.local_addr().unwrap()];
        tokio::spawn(async move { dying.accept().await.unwrap().0.readable().await });
        for address in addresses {
            let mut leader = fetch(Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy());
            let call = leader.list_offsets(v1::ListOffsetsRequest::default());
            let error = queried(call, Duration::from_secs(3600)).await.unwrap_err();
            assert_eq!((error.reason(), error.retriable), (v1::Reason::LeaderNotReady, true));
        }
    }

    #[tokio::test]
    async fn a_refusal_of_the_leader_is_the_answer() {
        let reason = v1::Reason::TransactionsUnsupported;
        let details = ErrorDetails::with_error_info(reason.as_str_name(), DOMAIN, []);
        let refused = Status::with_error_details(Code::Unimplemented, "no", details);
        let answer: Result<(), Failed> = answered(async { Err::<Response<()>, _>(refused) }).await;
        assert_eq!(answer.unwrap_err().error().reason(), reason);
    }
}
