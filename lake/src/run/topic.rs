//! Checks that a table still matches its topic.

use std::collections::BTreeMap;

use caudal_client::{EachPartition, Isolation, ListedOffset, OffsetSpec, PartitionCompaction};
use caudal_lake_table::{Definition, Progress, Writer};

use super::Job;
use super::error::{Error, Gap};

/// An offset for each partition.
pub(super) type Offsets = BTreeMap<i32, i64>;

/// The topic as the brokers describe it.
pub(super) struct Topic {
    pub(super) id: String,
    pub(super) partitions: Vec<i32>,
    compaction: BTreeMap<i32, PartitionCompaction>,
    delete_retention_ms: Option<i64>,
}

impl Topic {
    pub(super) async fn describe(job: &Job) -> Result<Topic, Error> {
        let mut topics = job.client.admin().topic_details(&[&job.options.topic]).await?;
        let details = topics.pop().expect("invariant: one result for each topic").1?;
        let topic = details.description;
        let retention = topic.configs.iter().find(|setting| setting.key == "delete.retention.ms");
        Ok(Topic {
            id: topic.id.to_string(),
            partitions: topic.partitions.iter().map(|of| of.partition).collect(),
            compaction: details.compaction,
            delete_retention_ms: retention.and_then(|setting| setting.value.parse().ok()),
        })
    }

    /// Fails if tombstones may have been removed before an upsert table has seen them. A tombstone is kept for
    /// `delete.retention.ms` after the values that it deletes, so that takes a cleaning this long after the last commit.
    fn check_tombstones(&self, writer: &Writer) -> Result<(), Gap> {
        let version = writer.version();
        let last_commit = version.last_commit_ms().filter(|_| writer.is_keyed() && version.totals().rows > 0);
        let Some((committed_ms, retention_ms)) = last_commit.zip(self.delete_retention_ms) else {
            return Ok(());
        };
        for (&partition, compaction) in &self.compaction {
            let offset = writer.progress().offset(partition);
            let is_late =
                compaction.last_cleaned_ms.is_some_and(|cleaned_ms| cleaned_ms - committed_ms > retention_ms);
            if is_late && (1..compaction.clean_end).contains(&offset) {
                return Err(Gap::Tombstones { partition, offset });
            }
        }
        Ok(())
    }

    /// Fails if this is not the topic with that id, or if the keys of an upsert table may have moved.
    pub(super) fn check(&self, id: &str, writer: &Writer) -> Result<(), Gap> {
        let (old, new) = (writer.progress().offsets.len(), self.partitions.len());
        if self.id != id {
            Err(Gap::Recreated { old: id.to_owned(), new: self.id.clone() })
        } else if writer.is_keyed() && new > old {
            Err(Gap::Repartitioned { old, new })
        } else {
            Ok(())
        }
    }
}

/// Opens or creates the table. With `--accept-gap`, it is adapted to a topic that has changed.
pub(super) async fn open(job: &Job) -> Result<(Writer, Topic), Error> {
    let options = &job.options;
    let topic = Topic::describe(job).await?;
    let starts =
        job.client.admin().list_offsets(&options.topic, &topic.partitions, OffsetSpec::Start).await?;
    let definition = Definition {
        table: options.table.clone(),
        topic: options.topic.clone(),
        mode: options.mode,
        start: Progress { topic_id: topic.id.clone(), offsets: offsets(starts)?, rewrites: 0 },
        retention: options.retention,
        maintenance: options.maintenance,
        partition_by: options.partition_by.clone(),
    };
    let mut writer = Writer::open(&job.lake, definition).await?;
    while let Err(gap) =
        topic.check(&writer.progress().topic_id, &writer).and_then(|()| topic.check_tombstones(&writer))
    {
        if writer.version().gaps().iter().any(|gap| gap.contains(&format!("was {}", topic.id))) {
            return Err(Error::FormerTopic { id: topic.id });
        }
        if !options.accept_gap {
            return Err(Error::Gap(gap));
        }
        tracing::warn!("{gap}");
        let old = writer.progress();
        let offset = |partition| if old.topic_id == topic.id { old.offset(partition) } else { 0 };
        let offsets = topic.partitions.iter().map(|&partition| (partition, offset(partition))).collect();
        writer
            .adopt(Progress { topic_id: topic.id.clone(), offsets, ..old.clone() }, gap.to_string())
            .await?;
    }
    Ok((writer, topic))
}

/// The offsets up to which committed records can be read now.
pub(super) async fn ends(job: &Job, partitions: &[i32]) -> Result<Offsets, Error> {
    offsets(job.client.admin().list_end_offsets(&job.options.topic, partitions, Isolation::Committed).await?)
}

fn offsets(listed: EachPartition<ListedOffset>) -> Result<Offsets, Error> {
    listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset.unwrap_or(0)))).collect()
}
