//! The state of tiered partitions for statistics and metrics, and the health problems `remote-storage` and `uploads-blocked`.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_log::{ObjectDefect, TierStatus, UploadStatus};
use caudal_proto::v1::RemoteStatistics;

use crate::clock::Clock;
use crate::limits::{REMOTE_HEALTH_INTERVAL, UPLOAD_LAG_GRACE};
use crate::remote::store::RemoteStore;
use crate::views::Views;
use crate::views::partition_view::PartitionView;
use crate::views::problems::ProblemKind;

/// `None` unless this broker leads the partition, and it is tiered or still has records in remote storage.
pub fn status(views: &Views, view: &PartitionView, now_ms: i64) -> Option<(TierStatus, RemoteStatistics)> {
    let (tiering, reader) = (view.config().tiering, view.reader()?);
    let is_tiered = tiering.enabled || reader.head().is_some_and(|head| head.bytes > 0);
    let status = (is_tiered && view.state().ready).then(|| reader.tier_status())?;
    let statistics = RemoteStatistics {
        bytes: status.remote_bytes,
        pending_bytes: if tiering.uploads() { status.pending_bytes } else { 0 },
        upload_lag_ms: lag(&status.uploads, now_ms).as_millis() as u64,
        failing: status.uploads.error.is_some()
            || status.uploads.defective_objects > 0
            || views.store_problem().is_some(),
    };
    Some((status, statistics))
}

/// The statistics of two disjoint sets of partitions together.
pub fn sum(one: RemoteStatistics, other: RemoteStatistics) -> RemoteStatistics {
    RemoteStatistics {
        bytes: one.bytes + other.bytes,
        pending_bytes: one.pending_bytes + other.pending_bytes,
        upload_lag_ms: one.upload_lag_ms.max(other.upload_lag_ms),
        failing: one.failing || other.failing,
    }
}

/// Reports problems once two checks in a row have found any, because one upload may fail in any election. Never returns.
pub async fn watch(clock: Clock, views: &Views, store: &RemoteStore) {
    let mut was_failing = false;
    loop {
        tokio::time::sleep(REMOTE_HEALTH_INTERVAL).await;
        let Findings { mut found, blocked } = problems(views, store, clock.now().wall_ms);
        views.problems.replace(ProblemKind::UploadsBlocked, blocked);
        if !std::mem::replace(&mut was_failing, !found.is_empty()) {
            found.clear();
        }
        views.problems.replace(ProblemKind::RemoteStorage, found);
    }
}

/// Texts by their subjects.
#[derive(Default)]
struct Findings {
    found: BTreeMap<String, String>,
    blocked: BTreeMap<String, String>,
}

/// One problem for an unusable store, or else one for the first affected partition of each topic. Followers report too,
/// because they check their objects for themselves.
fn problems(views: &Views, store: &RemoteStore, now_ms: i64) -> Findings {
    let (mut findings, mut affected) = (Findings::default(), BTreeMap::<String, u64>::new());
    if let Some(cause) = views.store_problem() {
        findings.found.insert(store.url(), cause);
    }
    if views.catalog().uses_store() && views.check_store().is_ok() {
        for view in views.all() {
            let Some(status) = view.reader().map(|reader| reader.upload_status()) else { continue };
            let (lag, partition) = (lag(&status, now_ms), view.id.partition);
            let mut delay = delay(lag, store.upload_interval);
            if let Some(producer) = status.blocking_producer.filter(|_| delay.take().is_some()) {
                findings.blocked.entry(view.topic.to_string()).or_insert_with(|| {
                    format!(
                        "partition {partition}: an open transaction of producer {producer} has held back uploads for {} s, \
                         and later records stay on disk until it ends: see `caudal transaction list`",
                        lag.as_secs()
                    )
                });
            }
            let causes: Vec<String> =
                status.error.clone().or(delay).into_iter().chain(damage(&view.topic, &status)).collect();
            if !causes.is_empty() {
                *affected.entry(view.topic.to_string()).or_default() += 1;
                let text = || format!("partition {partition}: {}", causes.join("; "));
                findings.found.entry(view.topic.to_string()).or_insert_with(text);
            }
        }
    }
    for (topic, count) in affected.into_iter().filter(|(_, count)| *count > 1) {
        findings
            .found
            .entry(topic)
            .or_default()
            .push_str(&format!(" ({count} partitions have problems on this broker)"));
    }
    findings
}

fn damage(
    topic: &str,
    UploadStatus { defects, defective_objects, kept_from, .. }: &UploadStatus,
) -> Option<String> {
    let describe = |ObjectDefect { offsets, message, .. }: &ObjectDefect| match offsets.is_empty() {
        true => message.clone(),
        false => format!("{message} (offsets {} to {})", offsets.start, offsets.end.0 - 1),
    };
    let mut parts: Vec<String> = defects.iter().map(describe).collect();
    if *defective_objects > parts.len() as u64 {
        parts.push(format!("{defective_objects} objects are affected"));
    }
    parts.extend(kept_from.map(|offset| {
        format!("this broker has the last copy from offset {offset} on, and keeps it even if its disk fills, so copy those records")
    }));
    let advice = format!(
        "restore the objects, or trim the topic past them, which also deletes all earlier records; then run `caudal remote verify {topic}`"
    );
    (!parts.is_empty()).then(|| format!("{}: {advice}", parts.join("; ")))
}

fn lag(status: &UploadStatus, now_ms: i64) -> Duration {
    let since = status.pending_since_ms.unwrap_or(now_ms);
    Duration::from_millis(now_ms.saturating_sub(since).max(0).unsigned_abs())
}

fn delay(lag: Duration, upload_interval: Duration) -> Option<String> {
    (lag > upload_interval * 2 + UPLOAD_LAG_GRACE).then(|| {
        format!(
            "records have waited {} s for their upload, and stay on disk until then: check the bandwidth to remote storage",
            lag.as_secs()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_the_upload_interval_is_not_a_problem() {
        let delay = |lag, interval| delay(Duration::from_secs(lag), Duration::from_secs(interval));
        assert_eq!((delay(400, 300), delay(30, 1)), (None, None));
        assert!(delay(700, 300).unwrap().contains("waited 700 s"));
    }
}
