//! The end of a run: the faults stop, and every replica must arrive at exactly the newest record of each key.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::PartitionId;
use caudal_harness::history::Event;

use super::cluster::{Cluster, EAGER, LARGE_MAP, partitions};
use super::model::{Record, check_searches};
use crate::world::partition_id;

/// How long healing may take.
const SECONDS: usize = 120;

impl Cluster {
    pub(super) fn heal(&mut self) {
        if !self.world.wrong.is_empty() {
            return;
        }
        let world = &mut self.world;
        world.network.faulty = false;
        world.network.heal();
        world.network.drops = Box::new(|_| false);
        for at in 0..world.hosts.len() {
            world.hosts[at].fs.set_quota(None);
            world.hosts[at].ahead_ms = 0;
            world.crash(at);
        }
        self.held.clear();
        self.key_map = LARGE_MAP;
        let mut unsettled = Ok(());
        for _ in 0..SECONDS {
            self.help();
            self.pulses(10);
            unsettled = self.settled();
            if unsettled.is_ok() || !self.world.wrong.is_empty() {
                break;
            }
        }
        let failure = unsettled.and_then(|()| self.check_history()).err();
        self.world.wrong.extend(failure);
        for id in partitions() {
            let (model, replicas) = (&self.models[&id], self.replicas(id));
            let left = replicas.first().and_then(|at| self.read_all(*at, id).ok()).unwrap_or_default();
            let is_removed = |record: &&&Record| record.is_tombstone() && !left.contains(record);
            self.counts.removed_tombstones +=
                model.newest(0, model.end).iter().filter(is_removed).count() as u64;
        }
        let violations: Vec<String> = self.world.hosts.iter().flat_map(|host| host.fs.violations()).collect();
        self.world.wrong.extend(violations);
    }

    /// What operators, writers and scrubs do meanwhile.
    fn help(&mut self) {
        let world = &mut self.world;
        world.switch_off();
        for at in 0..world.hosts.len() {
            if world.hosts[at].broker.is_none() {
                world.start(at);
            }
        }
        world.undrain();
        world.join_again();
        for at in 0..world.writers.len() {
            world.writers[at].lose_patience();
            world.repeat_of(at);
        }
        self.alter(&EAGER);
        partitions().for_each(|id| self.replicas(id).into_iter().for_each(|at| self.scrub(at, id)));
    }

    fn settled(&mut self) -> Result<(), String> {
        self.observe();
        if let Some(writer) = self.world.writers.iter().find(|writer| !writer.outstanding.is_empty()) {
            return Err(format!("writer {} gets no response: {:?}", writer.number, writer.refused));
        }
        self.world.agreement.disagreement(&self.world.hosts).map_or(Ok(()), Err)?;
        for id in partitions() {
            let mut all = Vec::new();
            for at in self.replicas(id) {
                all.push(self.cleaned(at, id).map_err(|why| {
                    let reader = self.world.reader_at(at, id);
                    let state = reader.map(|reader| (reader.clean_status(), reader.clean_pieces()));
                    format!("broker {at}, {id}: {why}; {state:?} {:?}", self.published(at, id))
                })?);
            }
            if all.windows(2).any(|pair| pair[0] != pair[1]) {
                return Err(format!("the replicas of {id} have different records"));
            }
        }
        Ok(())
    }

    /// The records of a replica, if it is completely cleaned. Only its last record may be a tombstone.
    fn cleaned(&self, at: usize, id: PartitionId) -> Result<Vec<Record>, String> {
        let (model, records) = (&self.models[&id], self.read_all(at, id).map_err(|error| error.to_string())?);
        model.check(&records, (0, model.end), false)?;
        let (newest, last) = (model.newest(0, model.end), model.records.keys().last());
        let stays = |record: &Record| {
            newest.contains(&record) && (!record.is_tombstone() || Some(&record.offset) == last)
        };
        if let Some(record) = records.iter().find(|record| record.offset >= model.start && !stays(record)) {
            return Err(format!("{record:?} is not removed"));
        }
        let reader = self.world.reader_at(at, id).ok_or("no log")?;
        check_searches(&reader, &records, model.end)?;
        Ok(records)
    }

    /// The models come from the logs, so they must agree with what the writers were told.
    fn check_history(&self) -> Result<(), String> {
        if self.world.may_lose_records() {
            return Ok(());
        }
        let records =
            self.models.iter().flat_map(|(id, model)| model.records.values().map(move |it| (*id, it)));
        let (mut ids, mut places) = (BTreeSet::new(), BTreeSet::new());
        for (partition, id, offset) in
            records.filter_map(|(partition, it)| Some((partition, it.id?, it.offset)))
        {
            if !ids.insert(id) {
                return Err(format!("record {id} is written twice to {partition}"));
            }
            places.insert((id, offset));
        }
        let mut starts = BTreeMap::new();
        for event in &self.world.history {
            if let Event::Sent { partition, record, .. } = event {
                starts.insert(*record, self.models[&partition_id(*partition)].start);
            }
        }
        let is_wrong = |event: &&Event| match **event {
            Event::Acked { record, offset } => {
                offset >= starts[&record] && !places.contains(&(record, offset))
            }
            Event::Refused { record } => ids.contains(&record),
            _ => false,
        };
        self.world.history.iter().find(is_wrong).map_or(Ok(()), |event| Err(format!("{event:?} is not true")))
    }
}
