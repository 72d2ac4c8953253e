//! The Pub/Sub listener: the Publisher and Subscriber services of `google.pubsub.v1` and their REST API, on the gRPC port.
//!
//! It has no state. A topic is a topic, a subscription is a queue, and a snapshot is a queue without receivers. Fields that only
//! Pub/Sub has are annotations. `docs/reference/pubsub.md` describes the mapping.
//!
//! # Invariants
//! * An unsupported field that would change behaviour is rejected by name.
//! * Elections and shutdowns are `UNAVAILABLE`, because most other codes stop a subscriber permanently.
//! * With exactly-once delivery, an error never lets a client conclude that a failed ack ID has succeeded.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod ack_id;
mod acknowledge;
mod dispatch;
mod fields;
pub mod limits;
mod lists;
mod message;
mod names;
mod publish;
mod pull;
mod push;
mod replay;
mod rest;
mod snapshots;
mod status;
mod streaming_pull;
mod subscription;
mod subscriptions;
mod topics;

#[allow(unreachable_pub, unused_qualifications, clippy::all, reason = "generated")]
mod wire {
    tonic::include_proto!("google.pubsub.v1");
}

use caudal_broker_api::RequestContext;
use caudal_broker_api::listener::{Config, GrpcExtension, GrpcMethod, RestCall, Task};
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Request, Response};

use self::push::Push;

/// The encoded `FileDescriptorSet` of `pubsub.proto`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

pub struct PubSub {
    push: Push,
}

impl PubSub {
    pub fn new(config: &Config) -> PubSub {
        PubSub { push: Push::new(config) }
    }
}

impl GrpcExtension for PubSub {
    fn name(&self) -> &'static str {
        "pubsub"
    }

    fn descriptors(&self) -> &'static [u8] {
        DESCRIPTORS
    }

    fn method(&self, path: &str) -> Option<GrpcMethod> {
        dispatch::method(path)
    }

    fn call(&self, context: RequestContext, request: Request<Body>) -> Task<Response<Body>> {
        dispatch::serve(context, self.push.clone(), request)
    }

    fn rest_call(&self, head: &Parts) -> Option<RestCall> {
        rest::call(self.push.clone(), head)
    }

    fn background_task(&self, broker: RequestContext) -> Task<()> {
        let push = self.push.clone();
        Box::pin(async move { push.run(broker).await })
    }
}
