//! `FindCoordinator`: which broker coordinates a group or a transactional id.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytestring::ByteString;
use caudal_kafka::messages::find_coordinator::{Coordinator, Request, Response};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::limits::{COORDINATOR_POLL_MS, COORDINATOR_WAIT_MS};
use crate::{Kafka, codes};

/// The key type of groups.
const GROUP: i8 = 0;

/// The key type of transactional ids.
const TRANSACTION: i8 = 1;

/// Finds the coordinator of each key, with the address that `Metadata` has for it.
pub(crate) async fn find(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let key_type = request.key_type;
    if header.version > 3 {
        let coordinators = request.coordinator_keys.into_iter().map(|key| one(kafka, key, key_type));
        return Response { coordinators: coordinators.collect(), ..Response::default() };
    }
    let mut found = one(kafka, request.key, key_type);
    // In `send_offsets_to_transaction`, librdkafka 2.16 tries three times within half a second, and then hangs.
    let waits = key_type == GROUP && kafka.is_librdkafka.load(Relaxed);
    for _ in 0..COORDINATOR_WAIT_MS / COORDINATOR_POLL_MS {
        if !waits
            || found.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE
            || kafka.context.redirects_clients()
        {
            break;
        }
        tokio::time::sleep(Duration::from_millis(COORDINATOR_POLL_MS)).await;
        found = one(kafka, found.key, key_type);
    }
    Response {
        error_code: found.error_code,
        error_message: found.error_message,
        node_id: found.node_id,
        host: found.host,
        port: found.port,
        ..Response::default()
    }
}

fn one(kafka: &Kafka, key: ByteString, key_type: i8) -> Coordinator {
    let refused = |error_code, why: &str| Coordinator {
        key: key.clone(),
        node_id: -1,
        port: -1,
        error_code,
        error_message: Some(why.into()),
        ..Coordinator::default()
    };
    let found = match key_type {
        GROUP => kafka.context.coordinator(&key),
        TRANSACTION => kafka.context.transaction_coordinator(&key),
        _ => {
            return refused(
                ErrorCode::INVALID_REQUEST,
                "only groups and transactional ids have coordinators",
            );
        }
    };
    let leader = match found {
        Ok(leader) => leader,
        Err(refusal) => return refused(codes::group(&refusal), &refusal.to_string()),
    };
    if leader.map(|node| node.0) != Some(kafka.context.node()) {
        kafka.redirect_if_demoted();
    }
    match leader.and_then(|node| kafka.endpoint(node)) {
        Some(broker) => Coordinator {
            key,
            node_id: broker.node_id,
            host: broker.host,
            port: broker.port,
            ..Coordinator::default()
        },
        None => refused(ErrorCode::COORDINATOR_NOT_AVAILABLE, "there is currently no coordinator"),
    }
}
