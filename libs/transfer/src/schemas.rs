//! What backups and migrations share about schemas.

use std::collections::BTreeMap;

use caudal_client::administration::schemas::SchemaReference;
use serde::{Deserialize, Serialize};

/// Whether a topic setting depends on the registry.
pub(crate) fn is_setting(name: &str) -> bool {
    let confluent = name.strip_prefix("confluent.key.").or(name.strip_prefix("confluent.value."));
    matches!(confluent, Some("schema.validation" | "subject.name.strategy"))
        || matches!(
            name,
            "schema.validation.key" | "schema.validation.value" | "schema.subject" | "schema.encoding"
        )
}

/// Removes those settings, with which a topic without its schemas would reject every record. Returns a sentence for each.
pub(crate) fn omit_settings(settings: &mut BTreeMap<String, String>) -> Vec<String> {
    let omitted = settings.extract_if(.., |name, _| is_setting(name));
    omitted
        .map(|(name, value)| format!("{name}={value} is omitted, because schemas are not copied"))
        .collect()
}

/// A reference in a backup, and in Confluent's REST API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reference {
    name: String,
    pub(crate) subject: String,
    version: i32,
}

impl From<SchemaReference> for Reference {
    fn from(SchemaReference { name, subject, version }: SchemaReference) -> Reference {
        Reference { name, subject, version }
    }
}

impl From<Reference> for SchemaReference {
    fn from(Reference { name, subject, version }: Reference) -> SchemaReference {
        SchemaReference { name, subject, version }
    }
}
