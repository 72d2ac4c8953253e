//! `InitProducerId`: gives ids to idempotent and transactional producers.

use std::time::Duration;

use caudal_kafka::messages::init_producer_id::{Request, Response};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::v1::Reason;

use super::limits::COORDINATOR_POLL_MS;
use super::{Kafka, codes, transactions};

/// A producer without a transactional id gets a new producer id every time.
pub(super) async fn init(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let refused = |error_code| Response { error_code, producer_epoch: -1, ..Response::default() };
    let producer = match &request.transactional_id {
        Some(id) => {
            transactions::coordinator::init(kafka, header, id, &request).await.map(|it| (it.id, it.epoch))
        }
        None => new_id(kafka).await,
    };
    match producer {
        Ok((producer_id, producer_epoch)) => Response { producer_id, producer_epoch, ..Response::default() },
        Err(code) => refused(code),
    }
}

/// Waiting for a controller that a demoted broker may not reach would keep the client there.
async fn new_id(kafka: &Kafka) -> Result<(i64, i16), ErrorCode> {
    let demoted = async {
        while !kafka.context.redirects_clients() {
            tokio::time::sleep(Duration::from_millis(COORDINATOR_POLL_MS)).await;
        }
    };
    tokio::select! {
        biased;
        () = demoted => {
            kafka.redirect_if_demoted();
            Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)
        }
        producer = kafka.context.init_producer(None) => producer.map_err(|failed| code(failed.error().reason())),
    }
}

/// If no broker decides at the moment, the client must ask again, and not look for a coordinator: a producer without
/// transactions has none, and Java clients fail when they do not find it.
fn code(reason: Reason) -> ErrorCode {
    match codes::of_group(reason) {
        ErrorCode::COORDINATOR_NOT_AVAILABLE => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        code => code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_sent_to_look_for_a_coordinator() {
        for reason in [Reason::LeaderNotReady, Reason::UnknownOutcome, Reason::TimedOut, Reason::ShuttingDown]
        {
            assert_eq!(code(reason), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        }
    }
}
