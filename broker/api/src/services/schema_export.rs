//! Copies the registry to the remote store while any topic is tiered, so that a recovery can decode its records.

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_inventory::blocking;
use caudal_broker_inventory::schemas::Exports;
use caudal_proto::v1;
use tokio::time::sleep;
use uuid::Uuid;

use crate::RequestContext;
use crate::errors::Refusal;
use crate::limits::SCHEMAS_EXPORT_MS;
use crate::schemas::{LOG, View, Work};

/// Only the leader of the registry's log exports. Never returns.
pub(super) async fn run(context: RequestContext) {
    let views = &context.views;
    let pause = context.store.upload_interval.min(Duration::from_millis(SCHEMAS_EXPORT_MS));
    let mut exported = None;
    loop {
        sleep(pause).await;
        let leads = views.partition(LOG).is_some_and(|view| view.state().ready);
        let store_id = views.catalog().store_id().filter(|_| leads && views.owns_store());
        let current = store_id.zip(context.schema_snapshot().map(|state| state.end()));
        let result = match current {
            Some((store_id, _)) if current != exported => export(&context, store_id).await,
            _ => Ok(exported.and(current)),
        };
        views.note_store_task(
            "schemas",
            result.as_ref().err().map(|why| format!("cannot export the schemas: {why}")),
        );
        exported = result.unwrap_or_default();
    }
}

/// Returns the store id with the end of the log that it has exported; `None` if the registry is unavailable.
async fn export(context: &RequestContext, store_id: Uuid) -> Result<Option<(Uuid, i64)>, String> {
    let store = Arc::clone(&context.store);
    let exports = blocking(move || Exports::list_own(&store, store_id)).await??;
    let Ok((registry, log_end)) = context.read_schemas(Work::Read, None, contents).await else {
        return Ok(None);
    };
    let store = Arc::clone(&context.store);
    blocking(move || exports.add(&store, &registry, log_end.unsigned_abs())).await??;
    Ok(Some((store_id, log_end)))
}

fn contents(view: &View<'_>) -> Result<(v1::ImportSchemasRequest, i64), Refusal> {
    let v1::ListSubjectsResponse { subjects, settings, highest_id, revision, hidden, .. } =
        view.list(&v1::ListSubjectsRequest { name: String::new(), deleted: true })?;
    assert_eq!(hidden, 0, "invariant: a broker may read every subject");
    let (mut schemas, mut next_id) = (Vec::new(), Some(0));
    while let Some(page) = next_id.map(|id| view.export(id)) {
        schemas.extend(page.schemas);
        next_id = page.next_id;
    }
    let settings = Some(settings.unwrap_or_default());
    Ok((v1::ImportSchemasRequest { schemas, subjects, settings, highest_id, ..Default::default() }, revision))
}
