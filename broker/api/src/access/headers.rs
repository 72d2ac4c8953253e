//! The headers that a request keeps when it is passed to another broker.

use caudal_proto::rpc::CLUSTER_ID_HEADER;
use tonic::codegen::http::HeaderMap;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

use crate::access::caller::{Caller, Identity};

/// Marks a forwarded request: it is not forwarded again.
pub(crate) const FORWARDED: &str = "caudal-forwarded";

/// Names the caller of a forwarded request. A request of another broker without it is that broker's own.
pub(crate) const CALLER: &str = "caudal-caller";

/// The request applies to its topics only if they have this id.
pub(crate) const TOPIC_ID: &str = "caudal-topic-id";

/// The partition count of its topics, as the caller knows it: see `records/growth.rs`.
const PARTITIONS: &str = "caudal-partitions";

/// How many ms a relayed write may wait for its user's quotas.
const QUOTA_WAIT: &str = "caudal-quota-wait-ms";

/// How long the caller waits, in gRPC's header.
pub(crate) const TIMEOUT: &str = "grpc-timeout";

/// The headers of a request that matter when it is forwarded.
#[derive(Debug, Clone, Default)]
pub(crate) struct ForwardHeaders {
    /// Another broker has forwarded it.
    pub(crate) forwarded: bool,
    /// How long its caller waits.
    timeout: Option<MetadataValue<Ascii>>,
    pub(crate) topic_id: Option<MetadataValue<Ascii>>,
    pub(crate) partitions: Option<i32>,
    pub(crate) quota_wait_ms: Option<u64>,
}

impl ForwardHeaders {
    pub(crate) fn of(headers: &HeaderMap) -> ForwardHeaders {
        let value = |name| headers.get(name).and_then(|value| MetadataValue::try_from(value.as_bytes()).ok());
        ForwardHeaders {
            forwarded: headers.contains_key(FORWARDED),
            timeout: value(TIMEOUT),
            topic_id: value(TOPIC_ID),
            partitions: headers.get(PARTITIONS).and_then(|count| count.to_str().ok()?.parse().ok()),
            quota_wait_ms: headers.get(QUOTA_WAIT).and_then(|ms| ms.to_str().ok()?.parse().ok()),
        }
    }

    /// The headers to send: the request is marked, names its caller and its cluster, and times out when the caller's does.
    pub(crate) fn for_caller(&self, caller: &Caller, cluster_id: &str) -> MetadataMap {
        let name = || caller.header().parse().expect("invariant: words, a number and an address are ASCII");
        let mut headers = MetadataMap::new();
        for (header, value) in [
            (FORWARDED, Some(MetadataValue::from_static("1"))),
            (CALLER, (!matches!(caller.identity, Identity::Broker)).then(name)),
            (CLUSTER_ID_HEADER, cluster_id.parse().ok()),
            (TIMEOUT, self.timeout.clone()),
            (TOPIC_ID, self.topic_id.clone()),
            (PARTITIONS, self.partitions.map(MetadataValue::from)),
            (QUOTA_WAIT, self.quota_wait_ms.map(MetadataValue::from)),
        ] {
            if let Some(value) = value {
                headers.insert(header, value);
            }
        }
        headers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forwarded_request_is_marked_and_keeps_its_caller_and_deadline() {
        let received =
            ForwardHeaders::of(&[(TIMEOUT.parse().unwrap(), "7S".parse().unwrap())].into_iter().collect());
        let sent = received.for_caller(&Caller::NOBODY, "c").into_headers();
        assert!(!received.forwarded && ForwardHeaders::of(&sent).forwarded);
        assert_eq!(sent[TIMEOUT], "7S");
        assert_eq!(sent[CALLER], Caller::NOBODY.header());
    }

    #[test]
    fn a_leader_learns_how_long_a_relayed_write_may_wait_for_quotas() {
        let relayed = ForwardHeaders { quota_wait_ms: Some(3750), ..ForwardHeaders::default() };
        let sent = relayed.for_caller(&Caller::NOBODY, "c").into_headers();
        assert_eq!(ForwardHeaders::of(&sent).quota_wait_ms, Some(3750));
    }
}
