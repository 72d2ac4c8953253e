//! Alters and moves a queue together with its timer, if it has one. Both requests are validated before either is applied.

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::{Failed, invalid};
use caudal_broker_api::groups::group_name;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::Definition;
use caudal_broker_queues::settings::keys;
use caudal_proto::delay::{self, waiting_topic};
use caudal_proto::queue::ALLOW_COMPACTED;
use caudal_proto::timer::{due_topic, queue_filter, timer_filter, timer_name};
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;

use super::checked_filter;
use crate::QueueContext;
use crate::admin::has_expected_annotations;
use crate::forward::is_standby;

/// The settings that a queue and its timer have in common, besides the filter.
const SHARED_SETTINGS: [&str; 2] = [keys::DEAD_LETTER_TOPIC, keys::START];

impl QueueContext {
    /// # Errors
    /// The queue does not exist, a topic or a setting is invalid, or the caller lacks a permission.
    pub fn alter_queue(&self, mut request: v1::AlterQueueRequest) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            Box::pin(self.provide_redriven_topic(&request)).await?;
            let name = request.queue.clone();
            let mut timer = timer_alteration(&request);
            let changes_filter =
                request.set.contains_key(keys::FILTER) || request.reset.iter().any(|key| key == keys::FILTER);
            let unchanged = v1::AlterQueueRequest { queue: timer_name(&name), ..Default::default() };
            if timer == unchanged && !changes_filter {
                return self.alter_one_queue(request).await;
            }
            let found = self.with_delays(&name, &[Operation::AlterConfigs, Operation::Delete]).await?;
            if !found.is_some_and(|definition| has_expected_annotations(&definition, &request)) {
                return self.alter_one_queue(request).await;
            }

            let due = due_topic(&name);
            let waiting = waiting_topic(&timer.queue);
            if request.remove_topics.contains(&due) {
                return Err(
                    invalid("remove_topics", format!("the delayed jobs arrive in topic {due:?}")).into()
                );
            }
            if request.add_topics.contains(&waiting) {
                return Err(
                    invalid("add_topics", format!("the jobs in topic {waiting:?} are not due yet")).into()
                );
            }
            if changes_filter {
                let text = request.set.remove(keys::FILTER).unwrap_or_default();
                let filter = checked_filter(&text)?;
                request.set.insert(keys::FILTER.to_owned(), queue_filter(filter));
                timer.set.insert(keys::FILTER.to_owned(), timer_filter(filter));
            }

            let preview = self
                .alter_one_queue(v1::AlterQueueRequest { validate_only: true, ..request.clone() })
                .await?;
            // A restore can alter the queue before it creates the timer. Descriptions report a timer that stays missing.
            if self.find_queue(&timer.queue).await?.is_none() {
                return self.alter_one_queue(request).await;
            }
            let added = timer.add_topics.clone();
            // A redrive needs only the permissions on its queue, which the preview has checked.
            let is_redrive = added.iter().all(|topic| self.is_redriven_topic(&name, topic))
                && timer == v1::AlterQueueRequest { add_topics: added.clone(), ..unchanged };
            let caller = if is_redrive { self.for_queues() } else { self.clone() };
            caller.check_may_mark(&added)?;
            caller
                .alter_one_queue(v1::AlterQueueRequest { validate_only: request.validate_only, ..timer })
                .await?;
            if request.validate_only {
                return Ok(preview);
            }
            let queue = self.alter_one_queue(request).await?;
            caller.mark_inputs(&name, &added).await?;
            Ok(queue)
        })
    }

    /// # Errors
    /// The queue does not exist, the position is invalid, a partition has no leader, or the caller lacks a permission.
    pub fn seek_queue(
        &self,
        mut request: v1::SeekQueueRequest,
    ) -> Boxed<'_, Result<v1::SeekGroupResponse, Failed>> {
        Box::pin(async move {
            let name = request.queue.clone();
            let timer = timer_name(&name);
            if self.with_delays(&name, &[Operation::Read]).await?.is_none()
                || self.find_queue(&timer).await?.is_none()
            {
                return self.seek_one_queue(request).await;
            }

            let waiting = waiting_topic(&timer);
            let mut to = request.to.as_ref().and_then(|position| position.to.clone());
            let rungs = match request.to.as_mut().and_then(|position| position.to.as_mut()) {
                Some(To::Offsets(named)) => named.offsets.extract_if(.., |it| it.topic == waiting).collect(),
                _ => Vec::new(),
            };
            let mut response =
                self.seek_one_queue(v1::SeekQueueRequest { validate_only: true, ..request.clone() }).await?;

            // A position that includes the due topic, as that of a restore or a snapshot does, says which delayed jobs to
            // repeat. The timer must not also schedule them again.
            let due = due_topic(&name);
            if matches!(to, Some(To::Offsets(_) | To::Queue(_)))
                && response.partitions.iter().any(|it| it.topic == due)
            {
                to = (!rungs.is_empty()).then_some(To::Offsets(v1::QueueOffsets { offsets: rungs }));
            }

            // The timer moves first, so that a seek to the end also skips what it has just forwarded.
            let validate_only = request.validate_only;
            let mut moved = Vec::new();
            if to.is_some() {
                let to = Some(v1::QueuePosition { to });
                moved = self
                    .seek_one_queue(v1::SeekQueueRequest { queue: timer, to, validate_only })
                    .await?
                    .partitions;
            }
            if !validate_only {
                response = self.seek_one_queue(request).await?;
            }
            moved.retain(|it| it.topic == waiting && it.before.unwrap_or(0) != it.after);
            response.partitions.extend(moved);
            Ok(response)
        })
    }

    /// Tells producers that these topics accept a delivery time.
    pub(crate) async fn mark_inputs(&self, queue: &str, inputs: &[String]) -> Result<(), Failed> {
        let mark = delay::annotation(&timer_name(queue));
        for name in inputs {
            let set = [(mark.clone(), "true".to_owned())].into();
            self.api
                .annotate_topic(v1::AnnotateTopicRequest { name: name.clone(), set, ..Default::default() })
                .await?;
        }
        Ok(())
    }

    /// The definition of a queue whose timer follows its changes. A standby changes its copies one by one.
    ///
    /// `None` also if the caller has none of the permissions: the request for the single queue then rejects it.
    async fn with_delays(&self, name: &str, any_of: &[Operation]) -> Result<Option<Definition>, Failed> {
        if !any_of.iter().any(|operation| self.api.may(Right::group(*operation, name)))
            || group_name(name).is_err()
        {
            return Ok(None);
        }
        Ok(self.find_queue(name).await?.filter(|it| it.has_delays() && !is_standby(it)))
    }
}

/// The part of a request that also applies to the timer, except for the filter.
fn timer_alteration(request: &v1::AlterQueueRequest) -> v1::AlterQueueRequest {
    let is_shared = |key: &String| SHARED_SETTINGS.contains(&key.as_str());
    let due = due_topic(&request.queue);
    let shared = request.set.iter().filter(|(key, _)| is_shared(key));
    v1::AlterQueueRequest {
        queue: timer_name(&request.queue),
        set: shared.map(|(key, value)| (key.clone(), value.clone())).collect(),
        reset: request.reset.iter().filter(|key| is_shared(key)).cloned().collect(),
        add_topics: request.add_topics.iter().filter(|topic| **topic != due).cloned().collect(),
        remove_topics: request.remove_topics.clone(),
        annotations: request
            .annotations
            .clone()
            .into_iter()
            .filter(|(key, _)| key == ALLOW_COMPACTED)
            .collect(),
        owner: request.owner.clone(),
        ..Default::default()
    }
}
