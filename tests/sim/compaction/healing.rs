//! The end of a run: the faults stop, and every replica must arrive at exactly the newest record of each key.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker::ids::PartitionId;
use caudal_broker::state::{KEY_SETTINGS_LEVEL, Request};
use caudal_harness::history::Event;

use super::cluster::{Cluster, EAGER, LARGE_MAP, partitions};
use super::model::{Record, check_searches};
use crate::replies::Waiting;
use crate::runner::healing::{self, Healing};
use crate::world::{World, partition_id};

impl Healing for Cluster {
    fn world(&mut self) -> &mut World {
        &mut self.world
    }

    fn end_faults(&mut self) {
        self.world.network.drops = Box::new(|_| false);
        self.held.clear();
        self.key_map = LARGE_MAP;
    }

    fn calm_pulse(&mut self) {
        self.pulses(1);
    }

    fn retry(&mut self) {
        self.world.retry_writes();
        self.alter(&EAGER);
        // A rebuilt catalog has the default of seven days, and a level that is too low for the setting.
        if self.models.values().any(|model| !model.with_ids.is_empty()) {
            self.world.ask_control(Waiting::Other, Request::UseLevel(KEY_SETTINGS_LEVEL));
            self.alter(&[("dedup.window.ms", "1000")]);
        }
        partitions().for_each(|id| self.replicas(id).into_iter().for_each(|at| self.scrub(at, id)));
    }

    fn settled(&mut self) -> Result<(), String> {
        self.observe();
        self.world.check_writes_settled()?;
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

    fn finish(&mut self) {
        self.world.wrong.extend(self.check_history().err());
        if !self.world.allows_trims && self.models.values().any(|model| model.start > 0) {
            self.world.wrong.push("records were deleted without `delete` in the policy".into());
        }
        for (id, model) in &self.models {
            let left =
                self.replicas(*id).first().and_then(|at| self.read_all(*at, *id).ok()).unwrap_or_default();
            let is_removed = |record: &&&Record| record.is_tombstone() && !left.contains(record);
            let removed = model.newest(0, model.end).iter().filter(is_removed).count();
            self.world.coverage.counts.add("removed tombstones", removed as u64);
        }
        self.world.coverage.counts.add_all([
            ("interrupted cleanings", self.counts.interrupted),
            ("full key maps", self.counts.full_maps),
            ("fetched clean files", self.counts.fetched),
        ]);
    }
}

impl Cluster {
    /// Ends a scene: all brokers crash, and must then arrive at the same records.
    pub(super) fn heal(&mut self) {
        healing::end_faults(self);
        healing::restart_and_finish(self);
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
        let mut homes = BTreeMap::new();
        for event in &self.world.history {
            if let Event::Sent { partition, record, .. } = event {
                homes.insert(*record, partition_id(*partition));
            }
        }
        let is_wrong = |event: &&Event| match **event {
            Event::Acked { record, offset } => {
                let id = homes[&record];
                offset >= self.models[&id].start
                    && !self.world.may_lose(id, offset)
                    && !places.contains(&(record, offset))
            }
            Event::Refused { record } => ids.contains(&record),
            _ => false,
        };
        self.world.history.iter().find(is_wrong).map_or(Ok(()), |event| Err(format!("{event:?} is not true")))
    }
}
