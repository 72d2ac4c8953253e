//! The gRPC listener: parses a request, checks its form, calls the broker and answers.
//!
//! Each shard serves its own connections with its own services. Record batches are passed on unchanged.
//!
//! # Invariants
//! * Invalid requests are refused before they reach a shard, with a reason of `docs/ERRORS.md`.
//! * The refusal of one partition is part of the answer, beside the results of the others.
//! * A client that vanishes, does not read or sends nonsense costs a limited amount of memory, and does not delay others.

mod access;
pub mod answers;
pub mod cluster;
pub mod convert;
pub mod counted;
pub mod describe;
pub mod fetch;
pub mod fetch_stream;
mod forward;
pub mod groups;
pub mod guard;
pub mod in_order;
mod in_steps;
pub mod incoming;
pub mod login;
pub mod members;
pub mod metadata;
mod own_body;
pub mod plain;
mod problems;
pub mod produce;
pub mod produce_stream;
mod recover;
mod scrub;
pub mod shapes;
pub mod status;
pub mod subscription;
pub mod topics;
pub mod waiting;
pub mod weight;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use caudal_proto::v1::access_service_server::AccessServiceServer;
use caudal_proto::v1::cluster_service_server::ClusterServiceServer;
use caudal_proto::v1::fetch_service_server::FetchServiceServer;
use caudal_proto::v1::group_service_server::GroupServiceServer;
use caudal_proto::v1::metadata_service_server::MetadataServiceServer;
use caudal_proto::v1::produce_service_server::ProduceServiceServer;
use caudal_proto::v1::topic_service_server::TopicServiceServer;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Request;
use tonic::transport::Server;
use tonic_health::pb::health_server::{Health, HealthServer};

pub use self::access::Access;
pub use self::counted::METHODS;
use crate::api::RequestContext;
use crate::api::access::Caller;
use crate::api::slots::{RequestSlot, RequestSlots};
use crate::ids::ShardId;
use crate::limits;
use crate::runtime::accepting::Greeting;
use crate::runtime::connections::Connection;
use crate::runtime::lifecycle::Phase;
use crate::runtime::tls::Proof;

impl RequestContext {
    /// The context with the caller of a request.
    fn serving<T>(&self, request: &Request<T>) -> RequestContext {
        RequestContext {
            caller: request.extensions().get().cloned().unwrap_or(Caller::NOBODY),
            slot: request.extensions().get::<Arc<RequestSlot>>().cloned(),
            ..self.clone()
        }
    }
}

/// The names of the services, for the health service.
pub const SERVICES: [&str; 7] = [
    "caudal.v1.AccessService",
    "caudal.v1.ProduceService",
    "caudal.v1.FetchService",
    "caudal.v1.TopicService",
    "caudal.v1.MetadataService",
    "caudal.v1.ClusterService",
    "caudal.v1.GroupService",
];

/// An HTTP/2 client begins with the preface (`PRI * HTTP/2.0`…) and the head of its settings.
pub const GREETING: Greeting = Greeting { key: "grpc.listen", first: b'P', bytes: 24 + 9 };

/// Serves the connections of one shard until the broker stops, and their open streams have ended.
///
/// # Errors
/// The services cannot be set up.
pub async fn serve<H: Health>(
    context: RequestContext,
    slots: Arc<RequestSlots>,
    connections: mpsc::Receiver<io::Result<Connection>>,
    health: HealthServer<H>,
    access: Access,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let (meter, clock) = (Arc::clone(&context.meter), context.clock);
    let (inflating, turns) = (context.inflating.clone(), context.turns.clone());
    let security = Arc::clone(&context.security);
    let connections = ReceiverStream::new(connections).map(|accepted| {
        accepted.inspect(|connection| {
            if !matches!(connection.proof(), Proof::Broker | Proof::Operator) {
                security.unproven.add(&connection.closer(), clock.now().mono_ms);
            }
        })
    });
    let sweep = Arc::clone(&meter);
    let sweeping = tokio::spawn(async move { sweep.stalls.run().await });
    // Shard 0 surveys the groups for all shards.
    let looking =
        (context.shard == ShardId(0)).then(|| tokio::spawn(groups::looks::run(context.as_broker())));
    let life = Arc::clone(&context.life);
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(caudal_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    // Some tools only know the older reflection service.
    let (reflection, older_reflection) = (described().build_v1()?, described().build_v1alpha()?);
    macro_rules! guarded {
        ($service:expr) => {
            guard::Guarded {
                service: $service,
                meter: Arc::clone(&meter),
                slots: Arc::clone(&slots),
                inflating: inflating.clone(),
                turns: turns.clone(),
                security: Arc::clone(&security),
                clock,
            }
        };
        ($server:ident, $service:expr) => {
            guarded!(
                $server::new($service)
                    .max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
            )
        };
    }
    let served = server()
        .add_service(guarded!(AccessServiceServer, access))
        .add_service(guarded!(ProduceServiceServer, produce::Produce { context: context.clone() }))
        .add_service(guarded!(FetchServiceServer, fetch::Fetch { context: context.clone() }))
        .add_service(guarded!(TopicServiceServer, topics::Topics { context: context.clone() }))
        .add_service(guarded!(ClusterServiceServer, cluster::Cluster { context: context.clone() }))
        .add_service(guarded!(GroupServiceServer, groups::Groups { context: context.clone() }))
        .add_service(guarded!(MetadataServiceServer, metadata::Metadata { context }))
        .add_service(guarded!(health.max_decoding_message_size(limits::SMALL_MESSAGE_BYTES_MAX)))
        .add_service(guarded!(reflection.max_decoding_message_size(limits::SMALL_MESSAGE_BYTES_MAX)))
        .add_service(guarded!(older_reflection.max_decoding_message_size(limits::SMALL_MESSAGE_BYTES_MAX)))
        .serve_with_incoming_shutdown(connections, async move {
            life.reached(Phase::Stopping).await;
        })
        .await;
    sweeping.abort();
    looking.inspect(tokio::task::JoinHandle::abort);
    Ok(served?)
}

/// The transport's settings; the limits have their reasons.
fn server() -> Server {
    let ping = Duration::from_millis(limits::HTTP2_PING_MS);
    Server::builder()
        .initial_stream_window_size(limits::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::CONNECTION_WINDOW_BYTES)
        .max_frame_size(limits::HTTP2_FRAME_BYTES_MAX)
        .http2_adaptive_window(Some(false))
        .http2_max_header_list_size(limits::HTTP2_HEADERS_BYTES_MAX)
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .http2_keepalive_interval(Some(ping))
        .http2_keepalive_timeout(Some(ping))
}
