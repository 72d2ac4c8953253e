//! Keeps the secrets and the health warnings of webhook endpoints current.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_runtime::views::problems::ProblemKind;
use tokio::time::sleep;

use crate::RequestContext;
use crate::limits::WEBHOOK_CHECK_MS;
use crate::webhooks::{Endpoint, reload, why_failing};

/// Reloads the secrets and updates the warnings, until it is dropped.
pub(super) async fn watch(context: RequestContext) {
    let endpoints: Vec<Arc<Endpoint>> = context.webhooks().all().cloned().collect();
    if endpoints.is_empty() {
        return;
    }
    let problems = &context.views.problems;
    loop {
        sleep(Duration::from_millis(WEBHOOK_CHECK_MS)).await;
        for endpoint in &endpoints {
            problems.note(ProblemKind::WebhookSecrets, endpoint.name(), reload(endpoint).await);
            problems.note(ProblemKind::WebhookFailing, endpoint.name(), why_failing(&context, endpoint));
        }
    }
}
