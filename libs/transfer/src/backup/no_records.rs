//! Runs without records. Their tiered topics come from the remote store, and a restore gives those only their positions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use caudal_client::administration::topics::{OffsetSpec, TopicId};
use caudal_client::{Admin, Client};

use super::Error;
use super::directory::Backup;
use super::groups::{self, with_retries};
use super::history::History;
use super::limits::GAP_SEARCHES;
use super::manifest::{Partition, Topic};
use super::queues::Queue;
use super::restore::RestoredTopic;
use super::rewind::TopicState;
use crate::gaps;
use crate::tasks::{SMALL_REQUESTS, concurrently, to_completion};

/// Gives the topics of a new run empty partitions. Also returns warnings.
pub(super) fn entries(mut topics: Vec<Topic>) -> (Vec<Topic>, Vec<String>) {
    for topic in &mut topics {
        topic.partitions = vec![
            Partition { copy: 0, start: 0, end: 0, bytes: 0, names_crc32c: 0 };
            topic.high_watermarks.len()
        ];
    }
    let untiered = topics.iter().filter(|topic| !topic.is_tiered());
    let warnings = untiered
        .map(|topic| format!("topic {:?} is not tiered, so its records cannot be restored", topic.name))
        .collect();
    (topics, warnings)
}

/// Makes a topic that is restored empty continue at its previous offsets.
pub(super) fn skip_records(state: &mut TopicState, warnings: &mut Vec<String>) {
    let Topic { name, high_watermarks, .. } = state.topic().clone();
    warnings
        .push(format!("topic {name:?} is restored empty: the backup has no records, and it was not tiered"));
    for (extent, end) in state.partitions.iter_mut().zip(high_watermarks) {
        (extent.start, extent.end, extent.last_end) = (end, end, end);
    }
}

/// Asks the remote store, because a topic of the same name in the cluster does not prove that the original is gone.
async fn why_missing(client: &Client, saved: &Topic) -> Error {
    let stored = client.admin().list_remote_topics().await.map(|store| store.topics).unwrap_or_default();
    let topic = saved.name.clone();
    if stored.iter().any(|it| it.name == saved.name) && stored.iter().all(|it| it.id != saved.id) {
        Error::RecreatedAfterBackup { topic }
    } else {
        Error::NotRecovered { topic }
    }
}

/// Producers may have written since the recovery, so the gap need not end at the partition's end.
async fn find_gap(
    admin: &Admin,
    topic: &str,
    id: TopicId,
    partition: i32,
) -> Result<Range<i64>, caudal_client::Error> {
    let recovered_end = admin.remote_offsets(topic, partition).await?.recovered_end;
    Ok(recovered_end..gaps::skip(&admin.export_from(topic, id), partition, recovered_end).await?)
}

/// Gives a recovered topic the bounds that its partitions have in the cluster.
async fn read_bounds(admin: &Admin, topic: &str, count: i32, state: &mut TopicState) -> Result<(), Error> {
    // No record of a partition that was added after the run is finished.
    state.partitions.resize(count.unsigned_abs() as usize, Default::default());

    let partitions = Vec::from_iter(0..count);
    let starts = admin.list_offsets(topic, &partitions, OffsetSpec::Start).await?;
    let ends = admin.list_offsets(topic, &partitions, OffsetSpec::End).await?;
    for ((extent, (_, start)), (_, end)) in state.partitions.iter_mut().zip(starts).zip(ends) {
        (extent.start, extent.end) = (start?.offset.unwrap_or(0), end?.offset.unwrap_or(0));
    }
    Ok(())
}

/// The selected topics that `caudal remote recover` has created. There are none if the run has records.
#[derive(Default)]
pub(super) struct Recovered {
    /// Their names in the backup.
    pub(super) originals: BTreeSet<String>,
    /// Their ids and replication factors, by their names in the cluster.
    topics: BTreeMap<String, (TopicId, i32)>,
}

impl Recovered {
    /// Finds them by id, whatever they are named now. Also returns their states.
    pub(super) async fn find(
        client: &Client,
        backup: &Backup,
        history: &History,
        selected: &BTreeMap<String, String>,
    ) -> Result<(Recovered, BTreeMap<String, TopicState>), Error> {
        let (admin, mut recovered, mut states) = (client.admin(), Recovered::default(), BTreeMap::new());
        if !history.latest.no_records {
            return Ok((recovered, states));
        }
        if history.until.is_some() {
            return Err(Error::UntilWithoutRecords);
        }
        let mut existing: BTreeMap<_, _> =
            admin.list_topics(false).await?.into_iter().map(|it| (it.id.to_string(), it)).collect();
        if admin.describe_cluster().await?.cluster_id == history.latest.cluster_id {
            existing.clear();
        }

        let mut pairs = Vec::new();
        for saved in history.latest.topics.iter().filter(|it| selected.contains_key(&it.name)) {
            match existing.remove(&saved.id) {
                Some(topic) => pairs.push((saved.name.as_str(), topic)),
                None if saved.is_tiered() => return Err(why_missing(client, saved).await),
                None => {}
            }
        }

        let found =
            TopicState::find_all(backup, history, pairs.iter().map(|(original, _)| *original)).await?;
        let admin = &admin;
        let requests = pairs.into_iter().zip(found).filter_map(|((original, topic), (state, _))| {
            let mut state = state?;
            Some(async move {
                read_bounds(admin, &topic.name, topic.partitions, &mut state)
                    .await
                    .map(|()| (original, topic, state))
            })
        });
        for (original, topic, state) in concurrently(SMALL_REQUESTS, requests).await? {
            recovered.originals.insert(original.to_owned());
            recovered.topics.insert(topic.name.clone(), (topic.id, topic.replicas));
            states.insert(topic.name, state);
        }
        Ok((recovered, states))
    }

    /// These topics are in use, so a restore leaves out the positions that they already have.
    pub(super) async fn keep_positions(
        &self,
        client: &Client,
        states: &mut BTreeMap<String, TopicState>,
        queues: &mut BTreeMap<String, Queue>,
        warnings: &mut Vec<String>,
    ) -> Result<(), Error> {
        if self.topics.is_empty() {
            return Ok(());
        }
        let admin = client.admin();
        let mut committed = with_retries(client, || groups::export(&admin)).await?;
        for (name, state) in states {
            let own = self.topics.get(name).and_then(|(id, _)| committed.remove(id));
            for (group, own) in own.unwrap_or_default() {
                let Some(saved) = state.groups.get_mut(&group) else { continue };
                saved.retain(|partition, _| !own.contains_key(partition));
                warnings
                    .push(format!("group {group:?} already has offsets for topic {name:?}, and keeps them"));
            }
            state.groups.retain(|_, offsets| !offsets.is_empty());
        }
        for queue in
            with_retries(client, || crate::queues::list(&admin)).await?.into_iter().map(|it| it.queue)
        {
            if queue.topics.iter().any(|it| self.topics.contains_key(&it.topic))
                && queues.remove(&queue.name).is_some()
            {
                warnings.push(format!("queue {:?} already exists, and is left as it is", queue.name));
            }
        }
        Ok(())
    }

    /// Moves the offsets of groups that had read all recovered records past the gap that follows those. A failure only warns.
    pub(super) async fn skip_gaps(
        &self,
        client: &Client,
        states: &mut BTreeMap<String, TopicState>,
        warnings: &mut Vec<String>,
    ) {
        let admin = &client.admin();
        let mut searches = Vec::new();
        for (name, (id, _)) in self.topics.iter().filter(|(name, _)| states[*name].topic().is_tiered()) {
            for partition in
                BTreeSet::from_iter(states[name].groups.values().flat_map(BTreeMap::keys).copied())
            {
                searches.push(async move { (name, partition, find_gap(admin, name, *id, partition).await) });
            }
        }

        let mut failed = BTreeSet::new();
        for (name, partition, gap) in to_completion(GAP_SEARCHES, searches).await {
            match gap {
                Ok(gap) => {
                    let groups = states.get_mut(name).into_iter().flat_map(|state| state.groups.values_mut());
                    let saved = groups.filter_map(|offsets| offsets.get_mut(&partition));
                    saved.filter(|it| gap.contains(&it.offset)).for_each(|it| it.offset = gap.end);
                }
                Err(error) if failed.insert(name) => warnings.push(format!(
                    "outside tools may overstate the consumer lag of topic {name:?} until its next record, because the gap in \
                     its offsets cannot be found: {error}"
                )),
                Err(_) => {}
            }
        }
    }

    pub(super) fn summary(&self, states: &BTreeMap<String, TopicState>) -> Vec<RestoredTopic> {
        let topics = self.topics.iter().map(|(name, &(_, replicas))| {
            let (partitions, groups) = (states[name].partitions.len() as i32, states[name].groups.len());
            RestoredTopic { name: name.clone(), partitions, replicas, groups, bytes: 0 }
        });
        topics.collect()
    }
}
