//! Checks that a table still matches its topic.

use std::collections::BTreeMap;

use caudal_client::Isolation;
use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{EachPartition, ListedOffset, OffsetSpec, PartitionCompaction};
use caudal_lake_table::{Definition, Progress, Writer};

use super::error::{Error, Gap};
use super::ranges::Ranges;
use super::{Job, restored};

/// The description of a gap is stored in every version of the table.
const NAMED_PARTITIONS_MAX: usize = 10;

/// An offset for each partition.
pub(super) type Offsets = BTreeMap<i32, i64>;

/// The topic as the brokers describe it.
pub(super) struct Topic {
    pub(super) id: String,
    pub(super) partitions: Vec<i32>,
    pub(super) is_compacted: bool,
    is_importing: bool,
    compaction: BTreeMap<i32, PartitionCompaction>,
    delete_retention_ms: Option<i64>,
}

impl Topic {
    pub(super) async fn describe(job: &Job) -> Result<Topic, Error> {
        let mut topics = job.client.admin().describe_topics(&[&job.options.topic]).await?;
        let topic = topics.pop().expect("invariant: one result for each topic").1?;
        let setting = |key: &str| {
            topic
                .configs
                .iter()
                .find(|setting| setting.key == key)
                .map_or("", |setting| setting.value.as_str())
        };
        Ok(Topic {
            id: topic.id.to_string(),
            partitions: topic.partitions.iter().map(|of| of.partition).collect(),
            compaction: topic
                .partitions
                .iter()
                .filter_map(|of| Some((of.partition, of.compaction.clone()?)))
                .collect(),
            delete_retention_ms: setting("delete.retention.ms").parse().ok(),
            is_compacted: setting("cleanup.policy").contains("compact"),
            is_importing: !setting(IMPORT_SOURCE).is_empty(),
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

    /// Fails if the keys of an upsert table may have moved.
    pub(super) fn check_partitions(&self, writer: &Writer) -> Result<(), Gap> {
        let (old, new) = (writer.progress().offsets.len(), self.partitions.len());
        if writer.is_keyed() && new > old { Err(Gap::Repartitioned { old, new }) } else { Ok(()) }
    }
}

/// Opens or creates the table. It follows a restored topic and, with `--accept-gap`, one that has changed.
pub(super) async fn open(job: &Job) -> Result<(Writer, Topic), Error> {
    let options = &job.options;
    let topic = Topic::describe(job).await?;
    let starts =
        job.client.admin().list_offsets(&options.topic, &topic.partitions, OffsetSpec::Start).await?;
    job.decoder.prepare().await;
    let definition = Definition {
        table: options.table.clone(),
        topic: options.topic.clone(),
        mode: options.mode,
        registry: job.decoder.registry(),
        start: Progress { topic_id: topic.id.clone(), offsets: offsets(starts)?, rewrites: 0 },
        retention: options.retention,
        maintenance: options.maintenance,
        partition_by: options.partition_by.clone(),
    };
    // Under another name, an existing table would be loaded again.
    if options.lowercase_names && options.table.contains(char::is_uppercase) {
        tracing::warn!(
            "the table's own name is not in lower case; to change it, set `name` in the configuration file"
        );
    }
    let mut writer = Writer::open(&job.lake, definition).await?;
    if options.lowercase_names {
        writer.use_lowercase_names().await?;
    }
    loop {
        writer.refresh().await?;
        let logs = logs(job, &topic.partitions).await?;
        let old = writer.progress();
        let (offsets, gap) =
            if old.topic_id != topic.id || restored::is_overwritten(job, &writer, &logs).await? {
                continuation(job, &writer, &topic, &logs).await?
            } else if let Err(gap) =
                topic.check_partitions(&writer).and_then(|()| topic.check_tombstones(&writer))
            {
                (
                    topic.partitions.iter().map(|&partition| (partition, old.offset(partition))).collect(),
                    Some(gap),
                )
            } else {
                declare(job, &mut writer, &logs).await?;
                job.counters.collect(&mut writer);
                return Ok((writer, topic));
            };
        if Topic::describe(job).await?.id != topic.id {
            return Err(Error::Replaced);
        }
        match gap {
            Some(gap) if !options.accept_gap => return Err(Error::Gap(gap)),
            Some(ref gap) => tracing::warn!("{gap}"),
            None => tracing::info!("the topic has a new id, and its records match the table; continuing"),
        }
        let progress = Progress { topic_id: topic.id.clone(), offsets, ..old.clone() };
        writer.adopt(progress, gap.map(|gap| gap.to_string())).await?;
    }
}

/// Applies the declarations before any record is read, except those that the first records are going to explain.
async fn declare(job: &Job, writer: &mut Writer, logs: &Ranges) -> Result<(), Error> {
    let mut declarations = job.decoder.parse(&[]).await;
    let is_behind = logs.iter().any(|(&partition, log)| writer.progress().offset(partition) < log.end);
    if !is_behind && writer.version().totals().rows > 0 {
        writer.warn_of_unmatched(&declarations);
    }
    if is_behind || !job.options.exit_at_end {
        declarations.postpone_ambiguous(&*writer.version().mapped_schema()?);
    }
    Ok(writer.declare(&declarations).await?)
}

/// The offsets at which the table continues in a topic that has been replaced, and the gap that this leaves.
async fn continuation(
    job: &Job,
    writer: &Writer,
    topic: &Topic,
    logs: &Ranges,
) -> Result<(Offsets, Option<Gap>), Error> {
    let old = writer.progress();
    if writer.version().gaps().iter().any(|gap| gap.contains(&format!("was {}", topic.id))) {
        return Err(Error::FormerTopic { id: topic.id.clone() });
    }
    if topic.is_importing && logs.iter().any(|(&partition, log)| log.end < old.offset(partition)) {
        return Err(Error::Importing);
    }
    let compared = restored::compare(job, writer, topic, logs).await?;
    let (mut offsets, mut ahead) = (Offsets::new(), Vec::new());
    for (&partition, comparison) in &compared {
        // The table's own offset can be beyond transaction markers, whose offsets a restored topic gives to new records.
        let start = logs.get(&partition).map(|log| log.start.min(old.offset(partition)));
        let next = comparison.common.map(|common| common + 1).or(start);
        offsets.extend(next.map(|next| (partition, next)));
        if comparison.is_ahead {
            let (offset, next) = (old.offset(partition), next.unwrap_or(0));
            ahead.push(format!(
                "partition {partition} (the table is at offset {offset}; the common records end at {next})"
            ));
        }
    }
    if ahead.is_empty() {
        return Ok((offsets, None));
    }
    if old.topic_id != topic.id && compared.values().all(|comparison| comparison.common.is_none()) {
        let gap = Gap::Recreated { old: old.topic_id.clone(), new: topic.id.clone() };
        return Ok((topic.partitions.iter().map(|&partition| (partition, 0)).collect(), Some(gap)));
    }
    let more = ahead.split_off(ahead.len().min(NAMED_PARTITIONS_MAX)).len();
    ahead.extend((more > 0).then(|| format!("and {more} more")));
    Ok((offsets, Some(Gap::Restored { partitions: ahead.join(", ") })))
}

/// The offsets at which committed records can be read now.
pub(super) async fn logs(job: &Job, partitions: &[i32]) -> Result<Ranges, Error> {
    let starts =
        offsets(job.client.admin().list_offsets(&job.options.topic, partitions, OffsetSpec::Start).await?)?;
    let ends = ends(job, partitions).await?;
    Ok(starts
        .into_iter()
        .zip(ends.into_values())
        .map(|((partition, start), end)| (partition, start..end))
        .collect())
}

/// The offsets up to which committed records can be read now.
pub(super) async fn ends(job: &Job, partitions: &[i32]) -> Result<Offsets, Error> {
    offsets(job.client.admin().list_end_offsets(&job.options.topic, partitions, Isolation::Committed).await?)
}

/// Where `--exit-at-end` stops.
pub(super) struct Goal {
    pub(super) ends: Offsets,
    /// The partitions in which an open transaction holds back records that existed at the start.
    held: Vec<i32>,
}

impl Goal {
    /// Waits for the transactions that are open now.
    pub(super) async fn find(job: &Job, partitions: &[i32]) -> Result<Goal, Error> {
        let admin = job.client.admin();
        let found = admin.wait_for_committed_ends(&job.options.topic, partitions, job.options.wait).await?;
        Ok(Goal { ends: offsets(found.ends)?, held: found.held })
    }

    /// The result of a run that has reached the ends.
    pub(super) fn finish(self) -> Result<(), Error> {
        if self.held.is_empty() { Ok(()) } else { Err(Error::OpenTransaction { partitions: self.held }) }
    }
}

fn offsets(listed: EachPartition<ListedOffset>) -> Result<Offsets, Error> {
    listed.into_iter().map(|(partition, listed)| Ok((partition, listed?.offset.unwrap_or(0)))).collect()
}
