//! `FindCoordinator`: which broker coordinates a group.

use bytestring::ByteString;
use caudal_kafka::messages::find_coordinator::{Coordinator, Request, Response};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::{Kafka, codes};

/// The key type of groups; the other one is transactions.
const GROUP: i8 = 0;

/// Finds the coordinator of each group, with the address that `Metadata` has for it.
pub(crate) async fn find(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let is_group = request.key_type == GROUP;
    if header.version > 3 {
        let coordinators = request.coordinator_keys.into_iter().map(|key| one(kafka, key, is_group));
        return Response { coordinators: coordinators.collect(), ..Response::default() };
    }
    let found = one(kafka, request.key, is_group);
    Response {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..Response::default()
    }
}

fn one(kafka: &Kafka, key: ByteString, is_group: bool) -> Coordinator {
    let refused = |error_code, why: &str| Coordinator {
        key: key.clone(),
        node_id: -1,
        port: -1,
        error_code,
        error_message: Some(why.into()),
        ..Coordinator::default()
    };
    if !is_group {
        let why = "Caudal does not support transactions yet: remove transactional.id; an idempotent producer still \
             writes each record once";
        // With this code both Java and librdkafka give up and show the sentence. With INVALID_REQUEST librdkafka asks again.
        return refused(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, why);
    }
    let leader = match kafka.context.coordinator(&key) {
        Ok(leader) => leader,
        Err(refusal) => return refused(codes::group(&refusal), &refusal.to_string()),
    };
    if leader.map(|node| node.0) != Some(kafka.context.node()) {
        kafka.redirect_if_isolated();
    }
    match leader.and_then(|node| kafka.endpoint(node)) {
        Some(broker) => Coordinator {
            key,
            node_id: broker.node_id,
            host: broker.host,
            port: broker.port,
            ..Coordinator::default()
        },
        None => refused(ErrorCode::COORDINATOR_NOT_AVAILABLE, "the group currently has no coordinator"),
    }
}
