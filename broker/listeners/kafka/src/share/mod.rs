//! Share groups (KIP-932). A share group is a queue: acquiring a record leases it, and acknowledging it settles the lease.
//!
//! The queue stores all progress. Members and share sessions exist only in this listener's memory, and losing them loses no
//! acknowledgement.

mod acknowledgements;
pub(super) mod admin;
mod budget;
pub(super) mod configs;
mod error;
mod exchange;
pub(super) mod fetch;
pub(super) mod heartbeat;
mod members;
pub(super) mod offsets;
mod session;

use caudal_broker_api::RequestContext;
use caudal_kafka::ErrorCode;

use self::budget::Budget;
pub(crate) use self::error::ShareError;
use self::members::Members;
pub(crate) use self::session::{ShareSession, release_on_disconnect};
use crate::Kafka;

/// The state that all connections of the listener share.
#[derive(Default)]
pub(crate) struct ShareGroups {
    members: Members,
    budget: Budget,
}

impl ShareGroups {
    /// To be called before the first request.
    pub(crate) fn start(&self, context: &RequestContext) {
        self.budget.fit(context.sizing());
        self.budget.report_usage(context);
    }
}

/// Checks the request's permission on a group, and that this broker coordinates it and therefore knows its members.
fn check_coordinator(kafka: &Kafka, group: &str) -> Result<(), ShareError> {
    if kafka.context.coordinator(group)?.map(|node| node.0) == Some(kafka.context.node()) {
        return Ok(());
    }
    Err(ShareError::new(
        ErrorCode::NOT_COORDINATOR,
        format!("this broker does not coordinate group {group:?}"),
    ))
}

fn now_ms(kafka: &Kafka) -> u64 {
    kafka.context.clock().now().mono_ms
}

/// Errors: the id cannot name the receiver of a queue.
fn check_member_id(member: &str) -> Result<(), ShareError> {
    let max = crate::limits::SHARE_MEMBER_ID_BYTES_MAX;
    match (1..=max).contains(&member.len()) {
        true => Ok(()),
        false => Err(ShareError::invalid(format!("the member id must have 1 to {max} bytes"))),
    }
}
