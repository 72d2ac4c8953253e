//! Logs the requests that a listener rejects, for senders that discard their data without showing the response to anybody.

use std::collections::BTreeMap;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;
use parking_lot::Mutex;

use crate::RequestContext;
use crate::access::ClientConnection;
use crate::errors::shown;
use crate::limits::{REJECTION_LOG_KINDS_MAX, REJECTION_LOG_MS};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// A topic and a status. Topics that do not exist count as one, so that a client cannot invent kinds.
    Write(Option<TopicId>, u16),
    /// The key of a Kafka request.
    OldRequest(i16),
    MisplacedKey(TopicId),
}

/// Limits the log to one message for each kind of rejection in [`REJECTION_LOG_MS`].
#[derive(Default)]
pub(crate) struct RejectionLog(Mutex<BTreeMap<Kind, Logged>>);

#[derive(Default)]
struct Logged {
    next_ms: u64,
    /// Rejections since the last message.
    omitted: u64,
}

impl RejectionLog {
    /// `None` if this rejection is not to be logged. Otherwise the number of those that were omitted before it.
    fn admit(&self, kind: Kind, now_ms: u64) -> Option<u64> {
        let mut kinds = self.0.lock();
        if kinds.len() >= REJECTION_LOG_KINDS_MAX && !kinds.contains_key(&kind) {
            kinds.retain(|_, logged| logged.next_ms > now_ms);
            if kinds.len() >= REJECTION_LOG_KINDS_MAX {
                return None;
            }
        }
        let logged = kinds.entry(kind).or_default();
        if now_ms < logged.next_ms {
            logged.omitted += 1;
            return None;
        }
        logged.next_ms = now_ms + REJECTION_LOG_MS;
        Some(std::mem::take(&mut logged.omitted))
    }
}

impl RequestContext {
    /// `None` if an outdated version of this Kafka request was logged recently. Otherwise the number of omitted warnings.
    pub fn admit_old_request_warning(&self, api_key: i16) -> Option<u64> {
        self.areas.records.rejections.admit(Kind::OldRequest(api_key), self.clock.now().mono_ms)
    }

    /// librdkafka, whose default partitioner is the usual cause, does not show the message to its user.
    pub(super) fn log_misplaced_key(&self, topic: TopicId, rejection: &Refusal) {
        let now_ms = self.clock.now().mono_ms;
        if let Some(omitted) = self.areas.records.rejections.admit(Kind::MisplacedKey(topic), now_ms) {
            tracing::warn!(address = %self.caller.address, omitted, "rejected a batch: {rejection}");
        }
    }

    /// Logs that an HTTP request to write a topic has failed with `status`. The client need not have logged in.
    pub fn log_rejected_write(&self, client: &ClientConnection, topic: &str, status: u16, problem: &str) {
        let kind = Kind::Write(self.views.topic_by_name(topic).map(|topic| topic.id), status);
        let Some(omitted) = self.areas.records.rejections.admit(kind, self.clock.now().mono_ms) else {
            return;
        };
        tracing::warn!(
            topic = ?shown(topic),
            status,
            address = %client.address(),
            problem = ?shown(problem),
            omitted,
            "an HTTP request to write records failed"
        );
    }
}

#[test]
fn each_kind_is_logged_once_in_an_interval_and_the_kinds_are_bounded() {
    let log = RejectionLog::default();
    let admitted =
        [0, 1, REJECTION_LOG_MS - 1, REJECTION_LOG_MS].map(|now_ms| log.admit(Kind::Write(None, 0), now_ms));
    assert_eq!(admitted, [Some(0), None, None, Some(2)]);
    let others = (1..2000).filter_map(|status| log.admit(Kind::Write(None, status), REJECTION_LOG_MS));
    assert_eq!(others.count(), REJECTION_LOG_KINDS_MAX - 1);
    assert_eq!(log.admit(Kind::Write(None, 2000), 2 * REJECTION_LOG_MS), Some(0));
}
