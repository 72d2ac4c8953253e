//! Copies the source continuously.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use tokio::time::{sleep, timeout};

use super::checkpoint::Checkpoint;
use super::limits::{REFRESH_INTERVAL, SLOW_UPDATE, STATUS_REFRESHES};
use super::plan::TopicPlan;
use super::standby::Standby;
use super::{Error, Event, Migration, Problem, ProblemKind, Progress, Summary, saved};

impl Migration {
    /// Copies new records, topics, partitions, settings and positions until every topic has been finished or has failed. If it
    /// `is_monitored`, it keeps reporting failed topics instead.
    ///
    /// # Errors
    /// A cluster is unavailable at the start, or later rejects a request permanently. Outages after the start are retried.
    pub async fn follow(self: &Arc<Self>, is_monitored: bool) -> Result<Summary, Error> {
        self.check_schemas().await?;
        let mut standby = Standby::new(Arc::clone(self));
        if self.update_topics(&mut standby).await?.is_empty() {
            return Err(Error::NoTopics);
        }
        let (mut progress, mut reporter) = (standby.progress(), Reporter::default());
        while !standby.is_finished() {
            if standby.has_failed() && !is_monitored {
                self.save_progress(&standby).await;
                break;
            }
            reporter.report(self, &standby, &mut progress);
            sleep(REFRESH_INTERVAL).await;
            let mut update = pin!(self.update(&mut standby));
            progress = if let Ok(result) = timeout(SLOW_UPDATE, &mut update).await {
                result?
            } else {
                progress.problems.push(Problem::new(ProblemKind::Request, "a cluster is slow to respond"));
                self.report(Event::Progress(progress));
                update.await?
            };
        }
        Ok(standby.into_summary())
    }

    async fn update(&self, standby: &mut Standby) -> Result<Progress, Error> {
        let plans = self.update_topics(standby).await;
        if standby.is_finished() {
            return Ok(standby.progress());
        }
        standby.consumers.advance(self, &standby.copies).await;
        match plans {
            Ok(plans) => {
                standby.update_users().await;
                match Checkpoint::read(self, &plans).await {
                    Ok(checkpoint) => standby.consumers.offer(self, &standby.copies, checkpoint).await,
                    Err(error) => {
                        self.retrying(&error);
                        let message = format!("group and queue positions cannot be read: {error}");
                        standby
                            .consumers
                            .obstacle
                            .get_or_insert(Problem::new(ProblemKind::Positions, message));
                    }
                }
            }
            Err(error) if error.is_transient() => self.retrying(&error),
            Err(error) => return Err(error),
        }
        Ok(self.save_progress(standby).await)
    }

    async fn update_topics(&self, standby: &mut Standby) -> Result<Vec<TopicPlan>, Error> {
        let targets = standby.read_targets().await?;
        // After a failover, the source does not respond.
        if standby.is_finished() {
            return Ok(Vec::new());
        }
        let plans = self.plan(&targets).await?;
        standby.update_topics(&plans, None).await?;
        standby.schemas.update(self, &standby.importing).await;
        Ok(plans)
    }

    /// Progress is saved before it is reported, so that a failover knows what the operator has seen.
    async fn save_progress(&self, standby: &Standby) -> Progress {
        let progress = standby.progress();
        if let Err(error) = saved::save(self, &standby.importing, &progress, STATUS_REFRESHES).await {
            self.retrying(&error);
        }
        progress
    }
}

/// Reports progress, and warns of each problem once.
#[derive(Default)]
struct Reporter {
    /// The problems that have been reported and still exist.
    reported: BTreeSet<String>,
    /// The error with which the present outage began.
    outage: Option<String>,
}

impl Reporter {
    fn report(&mut self, migration: &Migration, standby: &Standby, progress: &mut Progress) {
        let stopped: usize = standby.copies.0.values().map(|copy| copy.errors.len()).sum();
        match migration.transient_error.lock().ok().and_then(|mut error| error.take()) {
            Some(error) if self.outage.is_none() => self.outage = Some(format!("{error}; retrying")),
            None if self.outage.is_some() && progress.waiting == stopped => {
                self.outage = None;
                migration.report(Event::Note("copying has resumed".to_owned()));
            }
            _ => {}
        }
        progress
            .problems
            .extend(self.outage.iter().map(|message| Problem::new(ProblemKind::Request, message)));
        let is_lag = |problem: &Problem| matches!(problem.kind, ProblemKind::Behind | ProblemKind::Positions);
        let messages: BTreeSet<String> = progress
            .problems
            .iter()
            .filter(|problem| !is_lag(problem))
            .map(|problem| problem.message.clone())
            .collect();
        for message in messages.difference(&self.reported) {
            migration.report(Event::Warning(message.clone()));
        }
        self.reported = messages;
        migration.report(Event::Progress(progress.clone()));
    }
}
