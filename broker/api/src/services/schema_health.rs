//! Health warnings for schemas that are missing or do not compile.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_registry::validation::missing_subject;
use caudal_broker_runtime::views::problems::ProblemKind;

use crate::RequestContext;
use crate::limits::{SCHEMA_WARNINGS_MAX, SCHEMAS_POLL_MS};
use crate::schemas::Work;

/// Only the controller reports them, so that each appears once.
pub(super) fn report(context: &RequestContext) {
    let state = context.schema_snapshot().or_else(|| (!context.has_schemas()).then(Default::default));
    let warnings = state.filter(|_| context.views.leads_control()).map(|state| {
        let catalog = context.views.catalog();
        let validated = catalog.topics().filter(|topic| topic.config.validation.is_enabled());
        let warnings = validated.filter_map(|topic| {
            let text = format!(
                "the topic rejects records, because subject {:?} has no schema: register one, or unset the topic's schema settings",
                missing_subject(topic, &state)?
            );
            Some((topic.name.to_string(), text))
        });
        warnings.take(SCHEMA_WARNINGS_MAX).collect()
    });
    context.views.problems.replace(ProblemKind::SchemaMissing, warnings.unwrap_or_default());
}

/// Every broker checks for itself, because brokers of different releases can compile different schemas. Never returns.
pub(super) async fn report_invalid_schemas(context: &RequestContext) {
    let mut checked_end = 0;
    loop {
        tokio::time::sleep(Duration::from_millis(SCHEMAS_POLL_MS)).await;
        let Some(state) = context.schema_snapshot().filter(|state| state.end() != checked_end) else {
            continue;
        };
        checked_end = state.end();
        let search = context.on_registry_thread(Work::Health, move |is_cancelled| {
            state.invalid_versions(SCHEMA_WARNINGS_MAX, is_cancelled)
        });
        let Ok(versions) = search.await else { continue };

        let mut warnings = BTreeMap::new();
        for invalid in versions {
            // The error can quote the schema, which a user who checks health may not be allowed to read.
            let subject = format!("version {} of subject {:?}", invalid.version, invalid.subject);
            if !context.views.problems.has(ProblemKind::SchemaInvalid, &subject) {
                tracing::warn!(id = invalid.id, error = ?invalid.error, "a stored schema does not compile");
            }
            let text = format!(
                "schema {} does not compile, so full validation rejects the records that use it; the broker's log has the \
                 error: register a corrected version, and delete this one",
                invalid.id
            );
            warnings.insert(subject, text);
        }
        context.views.problems.replace(ProblemKind::SchemaInvalid, warnings);
    }
}
