//! Lists, verifies and recovers the topics in the remote store.

use std::sync::Arc;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_inventory::{self as inventory, PlannedTakeover};
use caudal_broker_runtime::remote::store::RemoteStore;
use caudal_broker_state::{Reply, Request};
use caudal_proto::{methods, v1};
use tokio::sync::Semaphore;

use super::control;
use crate::RequestContext;
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::limits::REMOTE_ADMIN_CALLS_MAX;
use crate::topics::locate;

impl RequestContext {
    /// # Errors
    /// The store cannot be read.
    pub async fn list_remote_topics(&self) -> Result<v1::ListRemoteTopicsResponse, Refusal> {
        self.on_cluster()?;
        let now_ms = self.clock.wall_ms();
        self.with_store(move |store| inventory::list(store, now_ms)).await
    }

    /// # Errors
    /// The topic's cluster may be running, the topic cannot be created, or the store cannot be read.
    pub async fn recover_remote_topic(
        &self,
        request: v1::RecoverRemoteTopicRequest,
    ) -> Result<v1::RecoverRemoteTopicResponse, Failed> {
        if let Some(response) =
            self.forward(PartitionId::CONTROL, methods::RECOVER_REMOTE_TOPIC, &request).await?
        {
            return Ok(response);
        }
        let (allowed, now_ms) = (self.on_cluster()?, self.clock.wall_ms());
        let is_dry_run = request.validate_only;
        let (response, takeover) =
            self.with_store(move |store| inventory::plan_takeover(store, request, now_ms)).await?;
        if let Some(PlannedTakeover { schema_id_floor, request }) = takeover {
            let reserves_ids = !is_dry_run && schema_id_floor > self.views.catalog().schema_id_floor();
            let reservation = reserves_ids.then_some(Request::RaiseSchemaIdFloor(schema_id_floor));
            for request in reservation.into_iter().chain([Request::Remote(request)]) {
                let Reply::Done(result) = control::decide(self, allowed, request).await? else {
                    return Err(mismatched_reply().into());
                };
                result?;
            }
            control::wait_for_brokers(self, self.views.catalog().revision()).await;
        }
        Ok(response)
    }

    /// # Errors
    /// The topic is not tiered, the partition has no leader, or the store cannot be read.
    pub async fn verify_remote_partition(
        &self,
        request: v1::VerifyRemotePartitionRequest,
    ) -> Result<v1::VerifyRemotePartitionResponse, Failed> {
        let topic = self.topic_by_name(&request.topic)?;
        let id = locate::partition(&topic, Some(request.partition))?;
        if !topic.was_tiered() {
            return Err(invalid("topic", format!("{:?} does not use tiered storage", topic.name)).into());
        }
        if let Some(response) = self.forward(id, methods::VERIFY_REMOTE_PARTITION, &request).await? {
            return Ok(response);
        }
        let (view, clock, cursor) = (locate::view(&self.views, id)?, self.clock, request.cursor);
        if let Some(why) = &view.state().closed {
            return Err(Refusal::PartitionClosed { why: why.to_string() }.into());
        }
        let reader = view.reader().ok_or(Refusal::LeaderNotReady)?;
        Ok(self.with_store(move |store| inventory::verify(store, &reader, cursor, clock)).await?)
    }

    /// # Errors
    /// The store lacks the partition or cannot be read, or a setting is invalid.
    pub async fn inspect_remote(
        &self,
        request: v1::InspectRemotePartitionRequest,
    ) -> Result<v1::InspectRemotePartitionResponse, Refusal> {
        self.on_cluster()?;
        let clock = self.clock;
        self.with_store(move |store| inventory::inspect(store, request, clock)).await
    }

    /// # Errors
    /// The store id is malformed, or the store cannot be read.
    pub async fn get_remote_schemas(
        &self,
        request: v1::GetRemoteSchemasRequest,
    ) -> Result<v1::GetRemoteSchemasResponse, Refusal> {
        self.on_cluster()?;
        self.with_store(move |store| inventory::schemas::fetch(store, &request.store_id)).await
    }

    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&RemoteStore) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        static CALLS: Semaphore = Semaphore::const_new(REMOTE_ADMIN_CALLS_MAX);
        let permit = CALLS.acquire().await;
        let store = Arc::clone(&self.store);
        // The work outlives a request that is cancelled, and so must its permit.
        let (result, _) = inventory::blocking(move || (work(&store), permit))
            .await
            .map_err(|why| Refusal::Internal { why })?;
        result
    }
}
