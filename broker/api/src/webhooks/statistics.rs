//! What has become of the deliveries to each endpoint, for `GetStatistics`.

use caudal_proto::v1::{self, PartitionError};
use parking_lot::Mutex;

use super::Sender;
use crate::RequestContext;
use crate::access::{Operation, Right};

/// The outcomes are separate, so that strangers cannot hide the last error of the real sender.
#[derive(Default)]
pub(super) struct Deliveries {
    stored: Mutex<v1::WebhookOutcome>,
    failed: Mutex<v1::WebhookOutcome>,
    rejected: Mutex<v1::WebhookOutcome>,
}

impl Deliveries {
    pub(super) fn add(&self, sender: Sender, error: Option<&PartitionError>, now_ms: i64) {
        let mut outcome = match error {
            None => self.stored.lock(),
            Some(_) if sender == Sender::Verified => self.failed.lock(),
            Some(_) => self.rejected.lock(),
        };
        outcome.count += 1;
        outcome.last_ms = now_ms;
        if let Some(error) = error {
            error.reason().as_str_name().clone_into(&mut outcome.last_reason);
            outcome.last_message.clone_from(&error.message);
        }
    }
}

impl RequestContext {
    /// This broker's endpoints whose topics the caller may describe.
    pub(crate) fn webhook_statistics(&self) -> Vec<v1::WebhookStatistics> {
        let mut all = Vec::new();
        for endpoint in self.webhooks().all() {
            let topic = &endpoint.config.topic;
            if !self.may(Right::topic(Operation::Describe, topic)) {
                continue;
            }
            let shown = |outcome: &Mutex<v1::WebhookOutcome>| {
                let mut outcome = outcome.lock().clone();
                // The message can quote the event.
                if !self.may(Right::topic(Operation::Read, topic)) {
                    outcome.last_message.clear();
                }
                outcome
            };
            all.push(v1::WebhookStatistics {
                endpoint: endpoint.name.clone(),
                node_id: self.node(),
                scheme: endpoint.scheme.name.to_owned(),
                topic: topic.clone(),
                stored: Some(shown(&endpoint.deliveries.stored)),
                failed: Some(shown(&endpoint.deliveries.failed)),
                rejected: Some(shown(&endpoint.deliveries.rejected)),
            });
        }
        all
    }
}
