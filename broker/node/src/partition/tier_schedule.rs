//! Chooses the next job of a tiered partition's leader. Nothing here is replicated: each leader starts from the head.

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_log::{Epoch, Head, TierProgress, UploadStatus};
use caudal_broker_state::TopicConfig;

use super::eviction_hold::EvictionHold;
use crate::event::Now;
use crate::limits::{
    FIRST_SWEEP_INTERVALS, REMOTE_RETENTION_MS, SWEEP_INTERVALS, TIER_RETRY_MS, TIER_RETRY_MS_MAX,
    UPLOAD_BYTES,
};
use crate::tier_event::{TierDone, TierFailure, TierJob, TierWork};

pub(super) struct Situation<'a> {
    pub(super) now: Now,
    pub(super) progress: &'a TierProgress,
    pub(super) config: &'a TopicConfig,
    /// See [`TopicConfig::yields_to_queues`].
    pub(super) yields_to_queues: bool,
    pub(super) interval_ms: u64,
    pub(super) epoch: Epoch,
    pub(super) log_start: Offset,
    /// Local retention would delete the sealed segments below this offset if they were uploaded.
    pub(super) wanted_to: Offset,
    /// The producer of the oldest open transaction, and when it began, in ms since the epoch.
    pub(super) open_transaction: Option<(i64, i64)>,
}

impl Situation<'_> {
    /// The first offset of the next object.
    fn first(&self) -> Offset {
        self.log_start.max(self.progress.head.unwrap_or_default().link.end)
    }

    fn has_pending(&self) -> bool {
        self.config.tiering.uploads() && self.progress.stable > self.first()
    }
}

/// All times are monotonic, in ms.
#[derive(Default)]
pub(super) struct TierSchedule {
    pub(super) leadership: (u64, Term),
    pub(super) eviction_hold: EvictionHold,
    interval_ms: u64,
    pending_since: Option<u64>,
    /// [`Situation::open_transaction`] while the topic uploads. Later records wait for its end.
    blocked: Option<(i64, i64)>,
    /// The records below this offset have waited for the interval.
    due_to: Offset,
    /// When the last job began.
    begun_at: u64,
    /// A head that is proposed, and not applied yet.
    proposed: Option<Head>,
    /// A result that could not be proposed yet. Repeating its upload would only leave orphans.
    pub(super) deferred: Option<(TierJob, TierDone)>,
    /// An orphan has the head's number, and becomes garbage only with the next object.
    has_sibling: bool,
    has_uploaded: bool,
    /// The objects below this offset are deleted, or left to a sweep.
    expired_to: Offset,
    sweep_at: u64,
    retention: RetentionCheck,
    /// They are separate, so that a job that keeps failing does not hold up those of another kind.
    uploads: Backoff,
    searches: Backoff,
    deletions: Backoff,
}

/// The last search for the log start that retention demands.
#[derive(Default)]
struct RetentionCheck {
    limits: (Option<i64>, Option<u64>),
    next_at: u64,
    /// The size of the partition then.
    bytes: u64,
    /// That of the oldest object that stayed, in ms since the epoch.
    oldest_append_time: Option<i64>,
}

#[derive(Default)]
pub(super) struct Backoff {
    until: u64,
    pause_ms: u64,
    error: Option<TierFailure>,
}

impl Backoff {
    /// Passes work on, unless it must wait. Without work, an earlier failure no longer matters.
    pub(super) fn admit(&mut self, now: Now, work: Option<TierWork>) -> Option<TierWork> {
        if work.is_none() {
            *self = Backoff::default();
        }
        work.filter(|_| now.mono_ms >= self.until)
    }

    pub(super) fn failure(&self) -> Option<&TierFailure> {
        self.error.as_ref()
    }

    pub(super) fn note(&mut self, now: Now, error: Option<TierFailure>) {
        let pause_ms =
            if error.is_some() { (self.pause_ms * 2).clamp(TIER_RETRY_MS, TIER_RETRY_MS_MAX) } else { 0 };
        *self = Backoff { until: now.mono_ms + pause_ms, pause_ms, error };
    }
}

impl TierSchedule {
    pub(super) fn new(leadership: (u64, Term), situation: &Situation<'_>) -> TierSchedule {
        let Situation { now, progress, interval_ms, .. } = *situation;
        let head = progress.head.unwrap_or_default();
        // Otherwise frequent elections would postpone uploads for ever.
        let file = progress.files.iter().find(|file| file.next_offset > situation.first());
        let appended = file.and_then(|file| file.first_append_time).unwrap_or(0).max(head.link.append_time);
        let is_overdue = appended <= now.ago(interval_ms.cast_signed());
        let mut schedule = TierSchedule {
            leadership,
            interval_ms,
            expired_to: head.log_start,
            sweep_at: u64::MAX,
            ..TierSchedule::default()
        };
        schedule.due_to = if is_overdue { progress.stable } else { Offset(0) };
        schedule.sweep_within(now, FIRST_SWEEP_INTERVALS);
        schedule
    }

    pub(super) fn observe(&mut self, situation: &Situation<'_>, has_missing_objects: bool) {
        let Situation { now, progress, .. } = *situation;
        if progress.evidence.is_verified {
            self.sweep_within(now, 0);
        } else if has_missing_objects {
            self.sweep_within(now, FIRST_SWEEP_INTERVALS);
        }
        self.proposed.take_if(|head| !head.follows(progress.head.as_ref()));
        // The records of a transaction that has just ended have waited since it began.
        let blocked_ms = self.blocked.map_or(0, |(_, began)| u64::try_from(now.wall_ms - began).unwrap_or(0));
        let since = self.pending_since.unwrap_or(now.mono_ms.saturating_sub(blocked_ms));
        self.pending_since = situation.has_pending().then_some(since);
        self.blocked = situation.open_transaction.filter(|_| situation.config.tiering.uploads());
    }

    /// The job to begin now. None may be running.
    pub(super) fn next(&mut self, situation: &Situation<'_>) -> Option<TierJob> {
        if self.proposed.is_some() || self.deferred.is_some() {
            return None;
        }
        let Situation { now, progress, epoch, log_start, .. } = *situation;
        let (deletion, search, upload) =
            (self.deletion(situation), self.search(situation), self.upload(situation));
        let due = [
            (self.deletions.admit(now, deletion), self.deletions.until),
            (self.searches.admit(now, search), self.searches.until),
            (self.uploads.admit(now, upload), self.uploads.until),
        ];
        // The kind that has waited longest goes first.
        let (work, _) =
            due.into_iter().filter_map(|(work, since)| Some((work?, since))).min_by_key(|it| it.1)?;
        if let TierWork::Retention { .. } = work {
            self.retention.bytes = total_bytes(progress);
        }
        self.begun_at = now.mono_ms;
        Some(TierJob {
            leadership: self.leadership,
            epoch,
            head: progress.head,
            log_start,
            lists_first: !self.has_uploaded || self.uploads.error.is_some(),
            work,
        })
    }

    fn upload(&mut self, situation: &Situation<'_>) -> Option<TierWork> {
        let Situation { now, progress, .. } = *situation;
        let is_adopted = progress.head.is_some_and(|head| head.link.object.epoch != situation.epoch);
        if let Some(since) = self.pending_since {
            if now.mono_ms.saturating_sub(since) >= self.interval_ms {
                self.due_to = progress.stable;
            }
            let is_due = self.due_to.max(situation.wanted_to) > situation.first()
                || progress.stable_bytes >= UPLOAD_BYTES;
            return (is_due || is_adopted).then_some(TierWork::Upload { until: progress.stable });
        }
        // Objects expire only when a later one records the log start.
        let head = progress.head?;
        let has_expired = head.log_start < situation.log_start.min(head.link.end);
        (has_expired || is_adopted || self.has_sibling).then(|| TierWork::Upload { until: situation.first() })
    }

    fn deletion(&self, situation: &Situation<'_>) -> Option<TierWork> {
        let head = situation.progress.head.filter(|head| head.link.object.epoch == situation.epoch)?;
        let sweep = (situation.now.mono_ms >= self.sweep_at).then_some(TierWork::Sweep);
        sweep.or((head.log_start > self.expired_to).then_some(TierWork::Expire { from: self.expired_to }))
    }

    /// While all records are local, retention goes by the segments instead.
    fn search(&mut self, situation: &Situation<'_>) -> Option<TierWork> {
        let Situation { now, progress, config, .. } = *situation;
        if !self.has_retention_of(config) {
            self.retention = RetentionCheck { limits: retention_limits(config), ..RetentionCheck::default() };
        }
        let RetentionCheck { limits: (ms, bytes), next_at, oldest_append_time, .. } = self.retention;
        if progress.local_start <= situation.log_start || now.mono_ms < next_at {
            return None;
        }
        let (older_than, total) = (ms.map(|ms| now.ago(ms)), total_bytes(progress));
        let is_old = older_than.is_some_and(|limit| oldest_append_time.is_none_or(|time| time < limit));
        let is_large = bytes.is_some_and(|limit| total > limit && total != self.retention.bytes);
        let keep_bytes = bytes.map(|limit| limit.saturating_sub(progress.stable_bytes));

        // Queues hold records against the time limit only, so the result must tell the two limits apart.
        let work = match (situation.yields_to_queues, is_large) {
            (false, _) => TierWork::Retention { older_than, keep_bytes },
            (true, true) => TierWork::Retention { older_than: None, keep_bytes },
            (true, false) => TierWork::Retention { older_than, keep_bytes: None },
        };
        (is_old || is_large).then_some(work)
    }

    /// Called when the result of the last search was not applied.
    pub(super) fn search_again(&mut self) {
        self.retention.bytes = 0;
        self.retention.oldest_append_time = None;
    }

    /// Whether the last search used these settings.
    pub(super) fn has_retention_of(&self, config: &TopicConfig) -> bool {
        self.retention.limits == retention_limits(config)
    }

    /// Called when a job has ended, and its result is proposed.
    pub(super) fn finish(&mut self, now: Now, job: &TierJob, result: Result<TierDone, TierFailure>) {
        let recorded_start = job.head.unwrap_or_default().log_start;
        match result {
            Ok(TierDone::Uploaded { head, has_sibling }) => {
                let is_complete = matches!(job.work, TierWork::Upload { until } if head.link.end >= until);
                let age_ms = u64::try_from(now.wall_ms.saturating_sub(head.link.append_time)).unwrap_or(0);
                let rest_since = if is_complete { self.begun_at } else { now.mono_ms.saturating_sub(age_ms) };
                self.pending_since = self.pending_since.map(|since| since.max(rest_since));
                (self.proposed, self.has_uploaded) = (Some(head), true);
                if job.head.is_some_and(|parent| parent.link.end <= parent.log_start) {
                    // The parent had expired, and was kept only as the head.
                    self.expired_to = self.expired_to.min(Offset(recorded_start.0 - 1));
                }
                if std::mem::replace(&mut self.has_sibling, has_sibling) {
                    self.sweep_within(now, FIRST_SWEEP_INTERVALS);
                }
            }
            Ok(TierDone::Retention { oldest_append_time, .. }) => {
                self.retention.oldest_append_time = oldest_append_time;
                self.retention.next_at = now.mono_ms + REMOTE_RETENTION_MS;
            }
            Ok(TierDone::Expired) => self.expired_to = recorded_start,
            Ok(TierDone::Swept { has_sibling, lacks_index, .. }) => {
                (self.has_sibling, self.sweep_at) = (has_sibling, u64::MAX);
                if !lacks_index {
                    self.expired_to = recorded_start;
                }
                self.sweep_within(now, if lacks_index { FIRST_SWEEP_INTERVALS } else { SWEEP_INTERVALS });
            }
            Ok(TierDone::Checked { .. }) => {}
            Err(_) if matches!(job.work, TierWork::Retention { .. }) => self.retention.bytes = 0,
            Err(_) => self.sweep_within(now, FIRST_SWEEP_INTERVALS),
        }
        let backoff = match job.work {
            TierWork::Upload { .. } => &mut self.uploads,
            TierWork::Retention { .. } => &mut self.searches,
            TierWork::Expire { .. } | TierWork::Sweep => &mut self.deletions,
            TierWork::Check { .. } => unreachable!("the schedule orders no checks"),
        };
        backoff.note(now, result.err());
    }

    pub(super) fn sweep_within(&mut self, now: Now, intervals: u64) {
        self.sweep_at =
            self.sweep_at.min(now.mono_ms.saturating_add(self.interval_ms.saturating_mul(intervals)));
    }

    pub(super) fn report(&self, now: Now, status: &mut UploadStatus) {
        let pending_since = self.pending_since.map(|since| now.moved_to(since).wall_ms);
        let blocked = self.blocked.filter(|(_, began)| pending_since.is_none_or(|since| *began < since));
        status.blocking_producer = blocked.map(|(producer, _)| producer);
        status.pending_since_ms = blocked.map(|(_, began)| began).or(pending_since);
        let failure = [&self.uploads, &self.searches, &self.deletions].into_iter().find_map(Backoff::failure);
        status.error = failure.map(|failure| failure.message.clone());
        status.superseded_by = failure.and_then(|failure| failure.superseded_by);
    }
}

fn retention_limits(config: &TopicConfig) -> (Option<i64>, Option<u64>) {
    if config.deletes && !config.importing {
        (config.retention_ms, config.retention_bytes)
    } else {
        (None, None)
    }
}

/// The size of the partition. Records that are both local and uploaded count once.
fn total_bytes(progress: &TierProgress) -> u64 {
    progress.head.unwrap_or_default().bytes + progress.stable_bytes
}
