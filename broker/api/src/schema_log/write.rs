//! Changes the registry: catch up, decide, and append only if the log still ends where it was read.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::ids::{Offset, PartitionId};
use caudal_broker_node::Import;
use caudal_broker_registry::{Change, Decision, View};
use caudal_proto::rpc::{Call, Method};
use caudal_proto::v1::coordinate_schemas_request::Action;
use caudal_proto::{methods, v1};
use prost::Message;
use tokio::time::{sleep, timeout};

use crate::errors::{Failed, Refusal, RegistryRefusal};
use crate::limits::{FORWARD_MS, RELAY_PAUSE_MS};
use crate::schemas::{LOG, Work};
use crate::{Boxed, RequestContext, remote};

/// Returns the encoded response, so that the loop is compiled once.
type Decide = Arc<dyn Fn(&View<'_>) -> Decision<Bytes> + Send + Sync>;

impl RequestContext {
    pub fn register_schema(
        &self,
        request: v1::RegisterSchemaRequest,
    ) -> Boxed<'_, Result<v1::RegisterSchemaResponse, Failed>> {
        self.write_schemas(methods::REGISTER_SCHEMA, request, |view, request| view.register(request))
    }

    pub fn delete_schemas(
        &self,
        request: v1::DeleteSchemasRequest,
    ) -> Boxed<'_, Result<v1::DeleteSchemasResponse, Failed>> {
        self.write_schemas(methods::DELETE_SCHEMAS, request, |view, request| view.delete(request))
    }

    pub fn configure_schemas(
        &self,
        request: v1::ConfigureSchemasRequest,
    ) -> Boxed<'_, Result<v1::ConfigureSchemasResponse, Failed>> {
        self.write_schemas(methods::CONFIGURE_SCHEMAS, request, |view, request| view.configure(request))
    }

    pub fn import_schemas(
        &self,
        request: v1::ImportSchemasRequest,
    ) -> Boxed<'_, Result<v1::ImportSchemasResponse, Failed>> {
        self.write_schemas(methods::IMPORT_SCHEMAS, request, |view, request| view.import(request))
    }

    fn write_schemas<Q: Message + Clone + 'static, R: Message + Default + 'static>(
        &self,
        method: Method<Q, R>,
        request: Q,
        decide: fn(&View<'_>, &Q) -> Decision<R>,
    ) -> Boxed<'_, Result<R, Failed>> {
        let call = method.call(request.clone());
        let decide: Decide = Arc::new(move |view| {
            decide(view, &request).map(|(response, change)| (response.encode_to_vec().into(), change))
        });
        Box::pin(async move {
            let writing = timeout(Duration::from_millis(FORWARD_MS), self.decide_and_append(call, decide));
            remote::decode(writing.await.map_err(|_| Refusal::UnknownOutcome)??)
        })
    }

    /// A request that changes nothing is served here. Others go to the leader, where a writer that has lost once keeps its turn.
    async fn decide_and_append(&self, call: Call, decide: Decide) -> Result<Bytes, Failed> {
        let mut turn = None;
        let response = loop {
            let decide = Arc::clone(&decide);
            let work = if turn.is_some() { Work::CheckInTurn } else { Work::Check };
            let (response, change) = self.read_schemas(work, None, move |view| decide(view)).await?;
            let Some(change) = change else { return Ok(response) };
            if !self.has_schemas() {
                self.views.catalog().check_schemas_name()?;
                self.call_registry(PartitionId::CONTROL, Action::Create(true), false).await?;
                continue;
            }
            if let Some(response) = self.forward_call(LOG, call.clone()).await? {
                break response;
            }
            let had_turn = turn.is_some();
            if !had_turn {
                turn = Some(self.areas.schemas.turn.lock().await);
            }
            if let Some(floor) = change.floor {
                self.call_registry(PartitionId::CONTROL, Action::RaiseIdFloor(floor), false).await?;
            }
            match self.append_change(change).await {
                Ok(()) => break response,
                Err(Refusal::Registry(RegistryRefusal::Superseded)) if !had_turn => continue,
                Err(Refusal::Registry(_) | Refusal::NotLeader { .. } | Refusal::LeaderNotReady) => {}
                Err(Refusal::UnknownOutcome) if call.is_repeatable => {}
                Err(refusal) => return Err(refusal.into()),
            }
            sleep(Duration::from_millis(RELAY_PAUSE_MS)).await;
        };
        drop(turn);
        // The client's next request for an id must see a deletion. The change is committed even if this fails.
        let _ = self.current_schemas().await;
        Ok(response)
    }

    async fn append_change(&self, Change { header, batch, description, .. }: Change) -> Result<(), Refusal> {
        let (allowed, expected_end) = (self.as_broker().on_cluster()?, Offset(header.base_offset));
        let import = Import {
            expected_end,
            batches: vec![(header, batch)],
            advance_to: Offset(0),
            trim_to: Offset(0),
        };
        let suspension = Box::pin(self.end_schema_leases()).await?;
        let appending = self.audited(|context| async move {
            // This task outlives a cancelled request, so no lease is granted while the change may still be committed.
            context.shards.with(allowed).import(LOG, import).await?;
            drop(suspension);
            Ok(([description], ()))
        });
        appending.await
    }
}
