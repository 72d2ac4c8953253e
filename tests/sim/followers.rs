//! Readers of followers. Whatever a follower serves is committed, so it must be there in the end, also after power cuts.

use std::collections::BTreeMap;

use caudal_broker::ids::Offset;
use caudal_broker::log::ReadError;
use caudal_broker::shard::follower_reads::Follower;
use caudal_harness::history::{Event, Partition};

use crate::world::{PARTITIONS, World, partition_id};
use crate::writer::records_of;

/// How many of the newest offsets are read.
const TAIL: i64 = 3;

impl World {
    /// Reads the newest records of every follower.
    pub(crate) fn read_followers(&mut self) {
        for host in 0..self.hosts.len() {
            for partition in 0..PARTITIONS as Partition {
                if let Err(why) = self.read_follower(host, partition) {
                    self.wrong.push(format!("follower {host} of partition {partition}: {why}"));
                }
            }
        }
    }

    fn read_follower(&mut self, host: usize, partition: Partition) -> Result<(), String> {
        let (id, host) = (partition_id(partition), &self.hosts[host]);
        let Some(replica) = host.broker.as_ref().and_then(|broker| broker.views.get(&id)) else {
            return Ok(());
        };
        let Some(published) = replica.published.clone().filter(|it| !it.ready) else { return Ok(()) };
        // This also covers a paced topic whose settings have just changed.
        let follower = Follower {
            is_current: published.current,
            is_closed: published.closed.is_some(),
            is_paced: false,
            visible_end: published.high_watermark,
        };
        let Some(end) = follower.end(&replica.reader) else { return Ok(()) };
        let from = published.log_start.max(Offset(end.0 - TAIL));
        if from >= end {
            return Ok(());
        }
        let read = match replica.reader.read(from, end, 64 * 1024, true) {
            Ok(read) => read,
            Err(error @ ReadError::Withdrawn { .. }) => return Err(format!("serves up to {end}: {error}")),
            // The consumer returns to the leader.
            Err(_) => return Ok(()),
        };
        for batch in &read.batches {
            for (offset, record) in records_of(batch)? {
                let first = *self.served_by_followers.entry((partition, offset)).or_insert(record);
                if first != record {
                    return Err(format!(
                        "serves record {record} at offset {offset}, which had record {first}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Compares what followers have served with the final reads.
    pub(crate) fn check_followers(&mut self) {
        let (mut starts, mut kept) = (BTreeMap::new(), BTreeMap::new());
        for event in self.history.iter().skip_while(|event| **event != Event::FinalReads) {
            match *event {
                Event::LogStart { partition, offset } => drop(starts.insert(partition, offset)),
                Event::Read { partition, offset, record } => drop(kept.insert((partition, offset), record)),
                _ => {}
            }
        }
        for (place @ (partition, offset), record) in &self.served_by_followers {
            let is_retained = starts.get(partition).is_some_and(|start| offset >= start);
            let is_missing = is_retained && kept.get(place) != Some(record);
            let id = partition_id(*partition);
            if is_missing && !self.is_destroyed(id, *offset) && !self.is_trimmed_and_recovered(id, *offset) {
                self.wrong.push(format!("a follower served record {record} at {place:?}, and it is gone"));
            }
        }
        self.coverage.counts.add("served by followers", self.served_by_followers.len() as u64);
    }
}
