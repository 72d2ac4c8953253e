//! The failover: makes the copies writable as they are, without the source.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Client;

use super::plan::{migration_source, target_topics};
use super::saved::{self, SavedStatus};
use super::{
    Cutover, Error, FinishedTopic, Problem, ProblemKind, Selection, groups, inherited, queues, schemas,
};
use crate::import::{self, Target};
use crate::tasks::{SMALL_REQUESTS, concurrently};

/// A failover that has not changed anything yet.
pub struct Failover {
    client: Client,
    /// The name, `import.source` and number of partitions of each topic.
    topics: Vec<(String, String, i32)>,
    selection: Selection,
    saved: BTreeMap<String, SavedStatus>,
    problems: Vec<Problem>,
}

impl Failover {
    /// Finds the selected topics that are being migrated, and what they lack.
    ///
    /// # Errors
    /// There are none, or the target is unavailable.
    pub async fn prepare(client: Client, selection: Selection) -> Result<Failover, Error> {
        let all = target_topics(&client, &(Box::new(|_: &str| true) as Selection)).await?;
        let topics = all.values().filter(|topic| selection(&topic.name)).filter_map(|topic| {
            Some((topic.name.clone(), migration_source(topic)?.to_owned(), topic.partitions.len() as i32))
        });
        let topics: Vec<_> = topics.collect();
        let queues = queues::inactive(&client, &selection).await;
        // An interrupted failover may have left only queues, or a registry that still follows.
        if topics.is_empty()
            && queues.as_ref().is_ok_and(Vec::is_empty)
            && (all.values().any(|topic| migration_source(topic).is_some())
                || !schemas::state(&client).await?.following)
        {
            return Err(Error::NoCopies);
        }
        let mut saved = saved::load(&client).await?;
        saved.retain(|name, _| all.get(name).and_then(migration_source).is_some());
        let mut problems: BTreeSet<Problem> =
            saved.values().flat_map(|it| it.problem.iter().chain(&it.others)).cloned().collect();
        problems.retain(|problem| problem.topic.as_deref().is_none_or(&selection));
        for (name, ..) in &topics {
            if saved.get(name).is_none_or(|status| status.complete_ms.is_none() && status.problem.is_none()) {
                let message = format!(
                    "topic {name} may be incomplete: its first copy has not ended, or release 0.3.0 copied it"
                );
                problems.insert(Problem::behind(name, message));
            }
        }
        problems.extend(queues.iter().flatten().filter_map(queues::early_use));
        // An unavailable coordinator must not prevent a failover.
        let names: BTreeSet<String> = topics.iter().map(|(name, ..)| name.clone()).collect();
        for result in
            [groups::early_use(&client, names.clone()).await, inherited::groups_ahead(&client, names).await]
        {
            match result {
                Ok(found) => problems.extend(found),
                Err(error) => {
                    let message = format!("cannot check the groups: {error}");
                    problems.insert(Problem::new(ProblemKind::Group, message));
                }
            }
        }
        Ok(Failover { client, topics, selection, saved, problems: problems.into_iter().collect() })
    }

    /// Everything that is known to be incomplete.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// The topics without a problem have at least the records that the source had at this time.
    pub fn complete_ms(&self) -> Option<i64> {
        let saved = self.topics.iter().filter_map(|(name, ..)| self.saved.get(name));
        saved.filter(|status| status.problem.is_none()).filter_map(|status| status.complete_ms).min()
    }

    /// The number of topics.
    pub fn topics(&self) -> usize {
        self.topics.len()
    }

    /// Skips offsets in every partition, and then makes the topics writable and their queues active. Also returns the problems
    /// that arose meanwhile.
    ///
    /// # Errors
    /// A partition of the target is unavailable. Repeating the failover is safe, but skips offsets again.
    pub async fn run(self, skip_offsets: u32) -> Result<(Cutover, Vec<Problem>), Error> {
        let client = &self.client;
        let requests = self.topics.iter().map(|(name, source, partitions)| async move {
            Target::attach(client, name, source).await.map(|target| (target, *partitions))
        });
        let targets = concurrently(SMALL_REQUESTS, requests).await?;
        let ends = import::each_partition(&targets, async |mut importer| {
            importer.advance_to(importer.end() + i64::from(skip_offsets)).await?;
            Ok(importer.end())
        });

        let mut finished = Vec::new();
        for ((name, ..), ends) in self.topics.into_iter().zip(ends.await?) {
            let complete_ms = self.saved.get(&name).and_then(|status| status.complete_ms);
            finished.push(FinishedTopic { name, complete_ms, ends });
        }
        let problems = groups::skip_gaps(&self.client, &finished).await;
        let names: Vec<&str> = finished.iter().map(|topic| topic.name.as_str()).collect();
        import::finish(&self.client, &names).await?;
        let queues = queues::activate(&self.client, &self.selection).await?;
        saved::remove(&self.client, &names).await;
        let registry_waits_for = schemas::release(&self.client).await?;
        Ok((Cutover { topics: finished, groups: Vec::new(), queues, registry_waits_for }, problems))
    }
}
