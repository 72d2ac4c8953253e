//! The end of a run: the faults stop, the clients are gone, and the brokers must finish every transaction by themselves.

use caudal_broker::state::{TransactionReply, TransactionRequest};

use super::client::GROUPS;
use super::cluster::Cluster;
use super::session::{Request, group_home};
use crate::runner::healing::{self, Healing};
use crate::world::{PARTITIONS, World, partition_id};

impl Healing for Cluster {
    fn world(&mut self) -> &mut World {
        self.world.wrong.append(&mut self.ledger.wrong);
        &mut self.world
    }

    fn end_faults(&mut self) {
        self.lose(|_| false);
        if let Some(tiers) = &mut self.tiers {
            tiers.end_faults();
        }
    }

    fn calm_pulse(&mut self) {
        self.pulses(1);
    }

    fn retry(&mut self) {
        self.world.retry_writes();
    }

    fn settled(&mut self) -> Result<(), String> {
        self.check_finished()?;
        self.world.check_writes_settled()?;
        for id in (0..PARTITIONS as u32).map(partition_id).filter(|_| self.tiers.is_some()) {
            self.check_drained(id)?;
        }
        Ok(())
    }

    fn finish(&mut self) {
        let counts = &mut self.world.coverage.counts;
        counts.add("sent snapshots", self.snapshots.get());
        if let Some(tiers) = &self.tiers {
            counts.add_all(tiers.bucket.counts.take());
        }
    }
}

impl Cluster {
    /// Ends a scene as a seeded run ends.
    pub(crate) fn heal(&mut self) {
        healing::end_faults(self);
        healing::heal(self);
    }

    fn check_finished(&mut self) -> Result<(), String> {
        for group in 0..GROUPS {
            let (home, list) = (group_home(group), Request::Coordinator(TransactionRequest::List));
            let at = self.leaders(home).pop().ok_or("a coordinator is missing")?;
            let request = (home, list);
            let (offsets, slot) = (self.request_offsets(at, group), self.send(at, &request));
            self.pulses(2);
            match self.receive(&slot, 0, &request) {
                Some(Ok(TransactionReply::Listed(all))) if all.iter().all(|it| it.started_ms.is_none()) => {}
                response => return Err(format!("transactions are unfinished: {response:?}")),
            }
            match self.receive_offsets(&offsets) {
                Some(0) => {}
                pending => return Err(format!("group {group} has {pending:?} pending offsets")),
            }
        }
        self.world.agreement.disagreement(&self.world.hosts).map_or(Ok(()), Err)?;
        for id in (0..PARTITIONS as u32).map(partition_id) {
            let leader =
                self.leaders(id).pop().and_then(|at| self.published(at, id)).ok_or("a leader is missing")?;
            for at in 0..self.world.hosts.len() {
                let Some(view) = self.published(at, id) else { continue };
                if view.last_stable < leader.committed {
                    return Err(format!("a transaction stays open in {id} on broker {at}: {view:?}"));
                }
                self.read(at, id, 0).map_err(|error| format!("broker {at} cannot read {id}: {error}"))?;
            }
            if let Some(lost) = self.ledger.acknowledged_from(id, leader.last_stable.0) {
                return Err(format!("{id} ends before the acknowledged offset {lost}"));
            }
        }
        Ok(())
    }
}
