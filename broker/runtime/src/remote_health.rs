//! The state of tiered partitions for statistics and metrics, and the health problem `remote-storage`.

use std::collections::BTreeMap;
use std::time::Duration;

use caudal_broker_log::TierStatus;
use caudal_proto::v1::RemoteStatistics;

use crate::clock::Clock;
use crate::limits::{REMOTE_HEALTH_INTERVAL, UPLOAD_LAG_GRACE};
use crate::partition_view::PartitionView;
use crate::problems::ProblemKind;
use crate::views::Views;

/// `None` unless this broker leads the partition, and it is tiered or still has records in remote storage.
pub fn status(views: &Views, view: &PartitionView, now_ms: i64) -> Option<(TierStatus, RemoteStatistics)> {
    let (tiering, reader) = (view.config().tiering, view.reader()?);
    let is_tiered = tiering.enabled || reader.head().is_some_and(|head| head.bytes > 0);
    let status = (is_tiered && view.state().ready).then(|| reader.tier_status())?;
    let statistics = RemoteStatistics {
        bytes: status.remote_bytes,
        pending_bytes: if tiering.uploads() { status.pending_bytes } else { 0 },
        upload_lag_ms: status
            .pending_since_ms
            .map_or(0, |since| now_ms.saturating_sub(since).max(0).unsigned_abs()),
        failing: status.error.is_some() || views.store_problem().is_some(),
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
pub async fn watch(clock: Clock, views: &Views) {
    let mut was_failing = false;
    loop {
        tokio::time::sleep(REMOTE_HEALTH_INTERVAL).await;
        let mut found = problems(views, clock.now().wall_ms);
        if let Some(why) = views.remote.recent_damage(clock.micros() / 1000) {
            let text = format!("a recent read failed, because {why}: run `caudal remote verify`");
            found.entry(views.remote.url()).or_insert(text);
        }
        if !std::mem::replace(&mut was_failing, !found.is_empty()) {
            found.clear();
        }
        views.problems.replace(ProblemKind::RemoteStorage, found);
    }
}

/// One problem for an unusable store, or else one for the first affected partition of each topic.
fn problems(views: &Views, now_ms: i64) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    if let Some(cause) = views.store_problem() {
        found.insert(views.remote.url(), cause);
    } else if views.catalog().uses_store() {
        for view in views.all() {
            let Some((status, statistics)) = status(views, &view, now_ms) else { continue };
            let lag = Duration::from_millis(statistics.upload_lag_ms);
            if let Some(cause) = status.error.or_else(|| delay(lag, views.remote.upload_interval)) {
                found
                    .entry(view.topic.to_string())
                    .or_insert_with(|| format!("partition {}: {cause}", view.id.partition));
            }
        }
    }
    found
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
