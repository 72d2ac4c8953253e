//! Forwards requests that another broker must decide, over one hop, and returns that broker's answer.
//!
//! Only requests that change the cluster are forwarded. Clients' records never are: they ask the broker that has them.

use std::error::Error;

use caudal_proto::v1::PartitionError;
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::v1::metadata_service_client::MetadataServiceClient;
use caudal_proto::v1::produce_service_client::ProduceServiceClient;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{ConnectError, Request, Response, Status, TimeoutExpired};

use super::access::Caller;
use super::reasons::{error_of, partition_error};
use crate::limits::GRPC_MESSAGE_BYTES_MAX;
use crate::refusal::Refusal;

/// Marks a forwarded request: it is not forwarded again.
const FORWARDED: &str = "caudal-forwarded";

/// Names the caller of a forwarded request. A request of another broker without it is that broker's own.
pub const CALLER: &str = "caudal-caller";

/// How long the caller waits, in gRPC's header.
const TIMEOUT: &str = "grpc-timeout";

/// The headers that matter when a request is forwarded.
#[derive(Debug, Clone)]
pub struct ForwardHeaders {
    /// The other broker checks its rights; `None` if this broker asks for itself.
    caller: Option<Caller>,
    /// Another broker has forwarded it.
    pub(super) forwarded: bool,
    /// How long its caller waits.
    timeout: Option<MetadataValue<Ascii>>,
}

impl ForwardHeaders {
    /// For a request that has not come by gRPC.
    pub fn new(caller: &Caller) -> ForwardHeaders {
        ForwardHeaders { caller: Some(caller.clone()), forwarded: false, timeout: None }
    }

    /// For a question that this broker has while it serves the request.
    pub fn without_caller(self) -> ForwardHeaders {
        ForwardHeaders { caller: None, ..self }
    }

    /// From the headers of a request.
    pub fn of<T>(request: &Request<T>) -> ForwardHeaders {
        let metadata = request.metadata();
        ForwardHeaders {
            caller: Some(request.extensions().get().cloned().unwrap_or(Caller::NOBODY)),
            forwarded: metadata.contains_key(FORWARDED),
            timeout: metadata.get(TIMEOUT).cloned(),
        }
    }

    /// The request to forward: it is marked, and times out when its caller's does.
    pub fn on<T>(self, message: T) -> Request<T> {
        let mut sent = Request::new(message);
        sent.metadata_mut().insert(FORWARDED, MetadataValue::from_static("1"));
        if let Some(caller) = self.caller {
            sent.metadata_mut().insert(
                CALLER,
                caller.header().parse().expect("invariant: words, a number and an address are ASCII"),
            );
        }
        if let Some(timeout) = self.timeout {
            sent.metadata_mut().insert(TIMEOUT, timeout);
        }
        sent
    }
}

macro_rules! services {
    ($($name:ident $client:ident;)*) => {
        $(
            /// The service at another broker, whose answers may be as large as this broker's.
            pub fn $name(channel: Channel) -> $client<Channel> {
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
    topics TopicServiceClient;
}

/// Why a request that another broker may have to decide was not carried out.
#[derive(Debug)]
pub enum Failed {
    /// This broker refuses it, or got no answer.
    Here(Refusal),
    /// The other broker refuses it.
    There(Box<Status>),
}

impl From<Refusal> for Failed {
    fn from(refusal: Refusal) -> Failed {
        Failed::Here(refusal)
    }
}

impl Failed {
    /// The same as the refusal of one item of a request.
    pub fn error(&self) -> PartitionError {
        match self {
            Failed::Here(refusal) => partition_error(refusal),
            Failed::There(status) => error_of(status),
        }
    }
}

/// The answer to a forwarded request. If the other broker was not reached, nothing was done and the caller may ask again. If
/// the connection broke later, the outcome is not known.
///
/// # Errors
/// What the other broker refuses; `LeaderNotReady`, `TimedOut` or `UnknownOutcome` if there is no answer.
pub async fn answered<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Failed> {
    match call.await {
        Ok(answer) => Ok(answer.into_inner()),
        Err(status) => Err(lost(&status).map_or_else(|| Failed::There(Box::new(status)), Failed::Here)),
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
    use std::time::Duration;

    use caudal_proto::v1;
    use tonic::Code;
    use tonic_types::{ErrorDetails, StatusExt};

    use super::super::reasons::DOMAIN;
    use super::*;

    #[test]
    fn a_request_is_sent_on_marked_and_with_its_deadline() {
        let mut request = Request::new(());
        request.set_timeout(Duration::from_secs(7));
        let timeout = request.metadata().get(TIMEOUT).cloned();
        assert!(!ForwardHeaders::of(&request).forwarded);
        let sent = ForwardHeaders::of(&request).on(());
        assert!(timeout.is_some());
        assert_eq!(sent.metadata().get(TIMEOUT).cloned(), timeout);
        assert!(ForwardHeaders::of(&sent).forwarded);
        assert!(ForwardHeaders::new(&Caller::NOBODY).on(()).metadata().get(TIMEOUT).is_none());
    }

    async fn reason(address: &str, timeout: Duration) -> String {
        let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect_lazy();
        let mut request = Request::new(v1::CreateTopicsRequest::default());
        request.set_timeout(timeout);
        let answer =
            answered(topics(channel).create_topics(ForwardHeaders::of(&request).on(request.into_inner())))
                .await;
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
    async fn a_refusal_of_the_leader_is_the_answer() {
        let reason = v1::Reason::TransactionsUnsupported;
        let details = ErrorDetails::with_error_info(reason.as_str_name(), DOMAIN, []);
        let refused = Status::with_error_details(Code::Unimplemented, "no", details);
        let answer: Result<(), Failed> = answered(async { Err::<Response<()>, _>(refused) }).await;
        assert_eq!(answer.unwrap_err().error().reason(), reason);
    }
}
