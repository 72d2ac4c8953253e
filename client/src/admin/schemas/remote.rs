//! The exports of registries in the remote store of tiered storage.

use caudal_proto::{methods, v1};

use super::{RegisteredSchema, SchemaExport, SchemaRegistry, SchemaSettings, SchemaSubject};
use crate::error::Error;

/// What a cluster with tiered topics has written of its registry to the remote store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteSchemas {
    /// The newest intact export.
    pub export: Option<SchemaExport>,
    /// The cluster had a registry, but the store has no intact export.
    pub lost: bool,
    /// The exports that are damaged, and what the store does not record.
    pub warnings: Vec<String>,
}

impl SchemaRegistry {
    /// The registry of the cluster with this [`store_id`](crate::administration::storage::RemoteTopic::store_id). [Import](SchemaRegistry::import) it with
    /// `skip_ids` before you recover that cluster's topics, because a recovered topic no longer names it.
    ///
    /// # Errors
    /// `Busy` if the store is unavailable.
    pub async fn remote_export(&self, store_id: &str) -> Result<RemoteSchemas, Error> {
        let request = v1::GetRemoteSchemasRequest { store_id: store_id.to_owned() };
        let v1::GetRemoteSchemasResponse { registry, lost, warnings } =
            self.client.call(methods::GET_REMOTE_SCHEMAS, request).await?;
        let export = registry.map(|registry| SchemaExport {
            schemas: registry.schemas.into_iter().map(RegisteredSchema::from_wire).collect(),
            subjects: registry.subjects.into_iter().map(SchemaSubject::from_wire).collect(),
            settings: SchemaSettings::from_wire(registry.settings),
            highest_id: registry.highest_id,
            ..SchemaExport::default()
        });
        Ok(RemoteSchemas { export, lost, warnings })
    }
}
