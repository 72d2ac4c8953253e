//! Metrics of tiered storage.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use caudal_broker_runtime::health::remote_health;
use caudal_broker_runtime::meters::workers::UploadsMeter;
use caudal_proto::v1::RemoteStatistics;

use super::{Writer, f};
use crate::families::Family;
use crate::monitor::RunningBroker;

pub(super) fn write(
    broker: &RunningBroker,
    uploads: &UploadsMeter,
    now_ms: i64,
    writer: &mut Writer<'_>,
) -> fmt::Result {
    let mut topics = BTreeMap::<Arc<str>, (RemoteStatistics, u64)>::new();
    for view in broker.views.all() {
        let Some((status, partition)) = remote_health::status(&broker.views, &view, now_ms) else { continue };
        let (total, missing) = topics.entry(Arc::clone(&view.topic)).or_default();
        (*total, *missing) =
            (remote_health::sum(*total, partition), *missing + status.uploads.defective_objects);
    }
    let mut family = |family: &Family, read: fn(&(RemoteStatistics, u64)) -> f64| {
        writer.family(family, |samples| {
            topics.iter().try_for_each(|(topic, total)| samples.add(&[("topic", &**topic)], read(total)))
        })
    };
    family(&f::REMOTE_BYTES, |(total, _)| total.bytes as f64)?;
    family(&f::REMOTE_PENDING, |(total, _)| total.pending_bytes as f64)?;
    family(&f::REMOTE_LAG, |(total, _)| total.upload_lag_ms as f64 / 1e3)?;
    family(&f::REMOTE_MISSING, |(_, missing)| *missing as f64)?;
    let downloads = broker.readers.cold_stats();
    writer.one(&f::REMOTE_UPLOADS, uploads.objects() as f64)?;
    writer.one(&f::REMOTE_UPLOADED, uploads.bytes() as f64)?;
    writer.one(&f::REMOTE_UPLOAD_FAILURES, uploads.failures() as f64)?;
    writer.one(&f::REMOTE_DOWNLOADS, downloads.requests as f64)?;
    writer.one(&f::REMOTE_DOWNLOADED, downloads.bytes as f64)?;
    writer.one(&f::REMOTE_DOWNLOAD_FAILURES, downloads.errors as f64)?;
    writer.one(&f::REMOTE_CACHE, downloads.cached_bytes as f64)
}
