//! The client of a group member: its name and its address.

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::groups::Beat;
use caudal_proto::name::GroupName;
use tonic::Request;

/// Characters of a client's name that are kept.
const CLIENT_CHARS_MAX: usize = 100;

/// The client behind a request.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    client: Arc<str>,
    host: Arc<str>,
}

impl Caller {
    /// From a request's headers.
    pub(super) fn of<T>(request: &Request<T>) -> Caller {
        let agent = request.metadata().get("user-agent").and_then(|agent| agent.to_str().ok());
        // The gRPC library appends its own name: that does not identify the client.
        let name = agent.unwrap_or_default().split(" tonic/").next().unwrap_or_default();
        let host = request.extensions().get::<RequestContext>().map(|context| context.address().to_string());
        Caller {
            client: name.chars().take(CLIENT_CHARS_MAX).collect::<String>().into(),
            host: host.unwrap_or_default().into(),
        }
    }

    /// A heartbeat without any changes.
    pub(super) fn beat(&self, group: &GroupName, member: &Arc<str>, epoch: i32) -> Beat {
        Beat {
            group: group.clone(),
            member: Arc::clone(member),
            epoch,
            instance: None,
            rack: None,
            client: Arc::clone(&self.client),
            host: Arc::clone(&self.host),
            subscription: None,
            assignor: None,
            owned: None,
            session_timeout_ms: None,
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        }
    }
}

/// The id of a member, or a new one if it has none.
pub(super) fn member_id(named: &str) -> Arc<str> {
    if named.is_empty() { uuid::Uuid::new_v4().to_string().into() } else { named.into() }
}
