//! Health warnings for the topics that reject records because their subject has no schema.

use caudal_broker_registry::validation::missing_subject;
use caudal_broker_runtime::problems::ProblemKind;

use crate::RequestContext;
use crate::limits::SCHEMA_WARNINGS_MAX;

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
