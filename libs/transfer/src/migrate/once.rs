//! Copies what the source contains now.

use std::sync::Arc;
use std::time::Duration;

use super::checkpoint::Checkpoint;
use super::limits::POLL_INTERVAL;
use super::standby::Standby;
use super::{Error, Event, Migration, ProblemKind, Summary, saved};

impl Migration {
    /// Copies records up to the source's present ends, and then the positions that were read before them. These wait up to
    /// `wait` for open transactions.
    ///
    /// # Errors
    /// A cluster is unavailable, or no topic is selected. The errors of single topics, groups, queues and users are in the summary.
    pub async fn copy_once(self: &Arc<Self>, wait: Duration) -> Result<Summary, Error> {
        self.check_schemas().await?;
        let mut standby = Standby::new(Arc::clone(self));
        let plans = self.plan(&standby.read_targets().await?).await?;
        if plans.is_empty() {
            return Err(Error::NoTopics);
        }
        let checkpoint = Checkpoint::read(self, &plans).await;
        let positions = checkpoint.as_ref().ok().filter(|checkpoint| checkpoint.has_positions());
        let copied: Vec<_> = plans.iter().filter(|plan| plan.check().is_ok()).cloned().collect();
        let mut ends = self.source_offsets(&copied).await?;
        if positions.is_some_and(|it| it.follows_open_transaction(&ends)) {
            self.report(Event::Note("waiting for open transactions on the source".to_owned()));
        }
        while positions.is_some_and(|it| it.follows_open_transaction(&ends) && self.since(it.read_ms) < wait)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
            ends = self.source_offsets(&copied).await?;
        }
        standby.update_topics(&plans, Some(&ends)).await?;
        standby.update_users().await;
        standby.copies.wait(self).await;
        standby.schemas.update(self, &standby.importing).await;
        let has_positions = positions.is_some();
        match checkpoint {
            Ok(checkpoint) => standby.consumers.offer(self, &standby.copies, checkpoint).await,
            Err(error) => standby.consumers.group_errors.push(error),
        }
        if let Err(error) = saved::save(self, &standby.importing, &standby.progress(), usize::MAX).await {
            self.report(Event::Warning(error.to_string()));
        }
        let obstacle = standby.consumers.obstacle.clone();
        let transaction = obstacle.iter().filter(|it| !has_positions && it.kind == ProblemKind::Transaction);
        for problem in standby.orphans.iter().chain(transaction).chain(standby.consumers.risks()) {
            self.report(Event::Warning(problem.message.clone()));
        }
        let mut summary = standby.into_summary();
        summary.errors.extend(obstacle.filter(|_| has_positions).map(Error::HeldBack));
        Ok(summary)
    }
}
