//! Reports the activation of format levels.

use caudal_broker_base::ids::TopicId;
use caudal_broker_state::{AUDIT_TOPIC, Topic};

use crate::RequestContext;

/// Logs and audits every activation on the controller, including those that a request causes implicitly.
pub(super) async fn report_activations(context: RequestContext) {
    let (mut changes, mut known) = (context.views.changes(), None);
    // This task may start after the election, and the next change may be an activation: note the current level first.
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let catalog = context.views.catalog();
        // A new cluster activates its level once its founders have announced theirs, before it has topics or users.
        let is_own =
            |topic: &Topic| topic.is_control() || topic.id == TopicId::GROUPS || *topic.name == *AUDIT_TOPIC;
        let is_used =
            catalog.topics().any(|topic| !is_own(topic)) || catalog.access().users().next().is_some();
        let level = (is_used && context.views.leads_control()).then(|| catalog.level_in_use());
        if let (Some(before), Some(level)) = (std::mem::replace(&mut known, level), level)
            && level > before
        {
            let what = format!(
                "the cluster now uses format level {level}, and cannot be rolled back to a release without it"
            );
            tracing::warn!("{what}");
            context.security.audit_own_change(what);
        }
    }
}
