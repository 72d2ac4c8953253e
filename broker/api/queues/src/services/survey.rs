//! Samples the queues that this broker coordinates, for the metrics and the health warnings.

use caudal_broker_api::limits::GROUPS_LOOKED_AT_MAX;
use caudal_broker_runtime::meters::groups::{QueueSample, QueueSurvey};
use caudal_proto::v1::{Queue, QueueDescription};

use crate::QueueContext;

/// One survey. The API repeats it with that of the groups.
pub(crate) async fn run(context: QueueContext) -> QueueSurvey {
    let (statuses, _) = context.local_statuses().await;
    let keeping =
        statuses.iter().filter(|it| it.definition.keeps_jobs(&it.name)).map(|it| it.name.clone()).collect();
    let queues = context.summaries(statuses, true).await;
    crate::health::report_losses(&context, &queues, &keeping);
    let without_timer = context.queues_without_timer(&queues).await;
    crate::health::report(&context, &queues, without_timer);

    let early =
        |queue: &Queue| context.early_records(&queue.name, queue.created_ms).map_or(0, |it| it.records);
    sample_queues(queues, early)
}

/// Keeps as many queues as groups, to limit the number of series.
fn sample_queues(queues: Vec<QueueDescription>, early: impl Fn(&Queue) -> u64) -> QueueSurvey {
    let coordinated = queues.len();
    let sample = |description: QueueDescription| QueueSample {
        early_records: description.queue.as_ref().map_or(0, &early),
        name: description.queue.unwrap_or_default().name,
        lag: description.lag,
        forwarding: description.forwarding,
        dead_letters: description.dead_letters,
        dead_letters_expire_ms: description.dead_letters_expire_ms,
        dead_letters_expired: description.dead_letters_expired,
        counts: description.counts.unwrap_or_default(),
        totals: description.totals.unwrap_or_default(),
    };
    let mut samples: Vec<QueueSample> = queues.into_iter().map(sample).collect();
    let is_idle = |queue: &QueueSample| {
        let may_alert =
            queue.dead_letters > Some(0) || queue.dead_letters_expired > Some(0) || queue.early_records > 0;
        queue.lag == Some(0) && queue.forwarding.is_none() && !may_alert
    };
    samples.sort_by(|a, b| (is_idle(a), &a.name).cmp(&(is_idle(b), &b.name)));
    samples.truncate(GROUPS_LOOKED_AT_MAX);
    QueueSurvey { coordinated, samples }
}

#[test]
fn idle_queues_are_omitted_first() {
    let lags = std::iter::repeat_n(Some(0), GROUPS_LOOKED_AT_MAX).chain([Some(7), None]);
    let mut queues: Vec<_> = lags.map(|lag| QueueDescription { lag, ..Default::default() }).collect();
    queues.push(QueueDescription { lag: Some(0), dead_letters: Some(3), ..Default::default() });
    let survey = sample_queues(queues, |_| 0);
    assert_eq!((survey.coordinated, survey.samples.len()), (GROUPS_LOOKED_AT_MAX + 3, GROUPS_LOOKED_AT_MAX));
    assert_eq!([survey.samples[0].lag, survey.samples[1].lag], [Some(7), None]);
    assert_eq!(survey.samples[2].dead_letters, Some(3));
}
