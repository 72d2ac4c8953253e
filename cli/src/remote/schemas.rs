//! Imports the schemas of a lost cluster from the remote store, for `caudal remote recover` and `caudal cluster recover`.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::schemas::SchemaExport;
use caudal_client::administration::storage::RemoteTopic;
use caudal_client::{Client, Reason, SchemaRegistry};

use crate::failure::Failure;

const WITHOUT_SCHEMAS: &str = "pass --no-schemas to recover the topics without their schemas";

/// Imports the registries of these topics' clusters, and returns the number of their schemas.
pub(super) async fn import(
    registry: &SchemaRegistry,
    topics: &[&RemoteTopic],
    dry_run: bool,
    warnings: &mut Vec<String>,
) -> Result<usize, Failure> {
    let exports = fetch(registry, topics, warnings).await?;
    let mut definitions = BTreeMap::new();
    for schema in exports.iter().flat_map(|export| &export.schemas) {
        if *definitions.entry(schema.id).or_insert(&schema.definition) != &schema.definition {
            return Err(Failure::refused(format!(
                "the topics come from clusters in which schema id {} has different meanings: recover them in separate \
                 clusters, or {WITHOUT_SCHEMAS}",
                schema.id
            )));
        }
    }
    for export in &exports {
        match registry.import(export).skip_ids(true).dry_run(dry_run).run().await {
            Err(error) if error.reason() == Some(Reason::SchemaConflict) => {
                return Err(Failure::refused(format!(
                    "cannot import the lost cluster's schemas: {error}; or {WITHOUT_SCHEMAS}, although their records may \
                     then be decoded with the wrong ones"
                )));
            }
            imported => imported?,
        };
    }
    Ok(definitions.len())
}

/// Imports the schemas that this cluster has exported with a topic, and has forgotten since.
pub(crate) async fn import_own(client: &Client, topic: &str) -> Result<(), Failure> {
    let store = client.admin().list_remote_topics().await?;
    let stored = store.topics.iter().find(|it| it.name == topic && it.state == "local");
    let Some(store_id) = stored.and_then(|it| it.store_id.as_deref()) else { return Ok(()) };
    let registry = client.schemas();
    if let Some(export) = registry.remote_export(store_id).await?.export {
        registry.import(&export).skip_ids(true).run().await?;
    }
    Ok(())
}

async fn fetch(
    registry: &SchemaRegistry,
    topics: &[&RemoteTopic],
    warnings: &mut Vec<String>,
) -> Result<Vec<SchemaExport>, Failure> {
    for topic in topics.iter().filter(|topic| topic.store_id.is_none()) {
        warnings.push(format!(
            "no schemas are recovered for topic {:?}, because its cluster is unknown",
            topic.name
        ));
    }
    let mut exports = Vec::new();
    for store_id in BTreeSet::from_iter(topics.iter().filter_map(|topic| topic.store_id.as_deref())) {
        let found = registry.remote_export(store_id).await?;
        warnings.extend(found.warnings);
        if found.lost {
            return Err(Failure::refused(format!(
                "the lost cluster had schemas, but the store has no intact file in schemas/{store_id}: restore one, or \
                 {WITHOUT_SCHEMAS}"
            )));
        }
        exports.extend(found.export);
    }
    Ok(exports)
}
