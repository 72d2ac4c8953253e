//! The failover: makes the copies writable as they are, without the source.

use caudal_client::Client;

use super::limits::{FAILOVER_SKIP, REQUESTS};
use super::plan::{migration_source, target_topics};
use super::{Error, FinishedTopic, Selection};
use crate::import::{self, Target};
use crate::tasks::concurrently;

/// A failover that has not changed anything yet.
pub struct Failover {
    client: Client,
    /// The name, `import.source` and number of partitions of each topic.
    topics: Vec<(String, String, i32)>,
}

impl Failover {
    /// Finds the selected topics that are being migrated.
    ///
    /// # Errors
    /// There are none, or the target is unavailable.
    pub async fn prepare(client: Client, selection: &Selection) -> Result<Failover, Error> {
        let topics = target_topics(&client, selection).await?;
        let topics = topics.values().filter_map(|topic| {
            Some((topic.name.clone(), migration_source(topic)?.to_owned(), topic.partitions.len() as i32))
        });
        let topics: Vec<_> = topics.collect();
        if topics.is_empty() { Err(Error::NoCopies) } else { Ok(Failover { client, topics }) }
    }

    /// The number of topics.
    pub fn topics(&self) -> usize {
        self.topics.len()
    }

    /// Skips [`FAILOVER_SKIP`] offsets in every partition, and then makes the topics writable.
    ///
    /// # Errors
    /// A partition of the target is unavailable. Repeating the failover is safe, but skips offsets again.
    pub async fn run(self) -> Result<Vec<FinishedTopic>, Error> {
        let mut finished = Vec::new();
        for (name, source, partitions) in self.topics {
            let importers =
                Target::attach(&self.client, &name, &source).await?.importers(0..partitions).await?;
            let skips = importers.into_iter().map(|mut importer| async move {
                importer.advance_to(importer.end() + FAILOVER_SKIP).await?;
                Ok::<_, Error>(importer.end())
            });
            finished.push(FinishedTopic { name, ends: concurrently(REQUESTS, skips).await? });
        }
        let names: Vec<&str> = finished.iter().map(|topic| topic.name.as_str()).collect();
        import::finish(&self.client, &names).await?;
        Ok(finished)
    }
}
