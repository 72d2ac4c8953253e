//! `Import` and `ListImports`: the records of topics in import mode.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_node::Import;
use caudal_broker_runtime::views::partition_view::PartitionView;
use caudal_broker_runtime::views::watcher::Watcher;
use caudal_broker_state::{IMPORT_SOURCE, Quota, Topic};
use caudal_proto::batch::{self, Header};
use caudal_proto::v1;
use tokio::time::timeout;

use super::Offset;
use crate::RequestContext;
use crate::errors::{Refusal, check_count, invalid};
use crate::limits::{BATCH_BYTES_CEILING, COPY_BELOW_BYTES, IMPORT_ORDER_WAIT_MS, ITEMS_PER_REQUEST_MAX};
use crate::topics::locate;

impl RequestContext {
    /// Changes a partition that this broker leads, if it ends where the request expects.
    ///
    /// # Errors
    /// The topic does not import from this source, a batch is not valid, or the partition accepts nothing now.
    pub async fn import(&self, request: v1::ImportRequest) -> Result<v1::ImportResponse, Refusal> {
        self.check(Right::cluster(Operation::Alter))?;
        let topic = self.topic(request.topic.as_ref())?;
        let allowed = self.on_topic(&topic.name)?;
        // A topic's source never changes. The partition itself checks that the import is not finished.
        let source = topic.values.get(IMPORT_SOURCE).map_or("", |source| &source.value);
        if source != request.source {
            return Err(Refusal::NotImporting {
                topic: topic.name.to_string(),
                import_source: source.to_owned(),
            });
        }
        let view = locate::view(&self.views, locate::partition(&topic, request.partition)?)?;
        check_count("batches", request.batches.len(), ITEMS_PER_REQUEST_MAX)?;
        self.wait_for_produce_quota().await?;
        let mut batches = Vec::with_capacity(request.batches.len());
        for batch in request.batches {
            batches.push(self.check_imported(batch).await?);
        }
        let sizes: Vec<(Header, u64)> =
            batches.iter().map(|(header, batch)| (*header, batch.len() as u64)).collect();
        let import = Import {
            expected_end: Offset(request.expected_end),
            batches,
            advance_to: Offset(request.advance_to),
            trim_to: Offset(request.trim_to),
        };
        if !import.batches.is_empty() {
            self.wait_for_earlier_imports(&view, import.expected_end).await;
        }
        let bounds = self.shards.with(allowed).import(view.id, import).await;
        let (log_start, end) = bounds.map_err(|refusal| locate::addressed(&self.views, refusal))?;
        for (header, bytes) in sizes.iter().take_while(|(header, _)| header.last_offset() < end.0) {
            view.traffic.produced(header.count.unsigned_abs().into(), *bytes);
        }
        Ok(v1::ImportResponse { log_start: log_start.0, end: end.0 })
    }

    /// An importer may have several requests in flight, and they can overtake each other. This restores their order; without it a
    /// request would only have no effect.
    async fn wait_for_earlier_imports(&self, view: &Arc<PartitionView>, expected_end: Offset) {
        let watcher = Arc::new(Watcher::default());
        let reached = async {
            loop {
                watcher.clear();
                // Before the check: an earlier change wakes nothing.
                let _watch = view.watch(self.shard, &watcher, 0);
                if view.high_watermark() >= expected_end || !view.state().ready || view.is_gone() {
                    return;
                }
                watcher.woken().await;
            }
        };
        let _ = timeout(Duration::from_millis(IMPORT_ORDER_WAIT_MS), reached).await;
    }

    /// The topic's limits and timestamp settings do not apply: the source has accepted the batch.
    async fn check_imported(&self, batch: Bytes) -> Result<(Header, Bytes), Refusal> {
        self.security.charge(&self.caller, Quota::ProduceBytes, batch.len() as u64);
        if batch.len() > BATCH_BYTES_CEILING {
            let why = format!(
                "a batch of {} bytes exceeds the limit of {BATCH_BYTES_CEILING}: split it",
                batch.len()
            );
            return Err(invalid("batches", why));
        }
        let header = batch::check_imported(&batch)?;
        self.inflating.check(self.caller.address, &batch).await?;
        Ok((header, if batch.len() < COPY_BELOW_BYTES { Bytes::copy_from_slice(&batch) } else { batch }))
    }

    /// The requested topics that are in import mode in this broker's catalog, or in one of its replicas.
    ///
    /// # Errors
    /// A topic does not exist, or there are too many.
    pub fn list_imports(&self, request: v1::ListImportsRequest) -> Result<v1::ListImportsResponse, Refusal> {
        check_count("topics", request.topics.len(), ITEMS_PER_REQUEST_MAX)?;
        let is_importing = |topic: &Topic| {
            let mut replicas = topic.placements().filter_map(|(id, _)| self.views.partition(id));
            topic.config.importing || replicas.any(|replica| replica.config().importing)
        };
        let mut topics = Vec::new();
        for name in request.topics.into_iter().collect::<BTreeSet<_>>() {
            if is_importing(&*self.topic_by_name(&name)?) {
                topics.push(name);
            }
        }
        Ok(v1::ListImportsResponse { topics })
    }
}
