//! The tasks on the coordinator's broker: the feeder, and the mover of dead letters.

use std::collections::BTreeMap;

use caudal_broker_queues::{
    Action, Admit, DeadRecord, Demand, Partition, Position, Response, Scan, Seek, Span, WantedScan,
};

use super::connection::{Connection, Pending};
use crate::world::{PARTITIONS, partition_id};

/// What has been read of a partition.
#[derive(Default)]
pub(super) struct Log {
    pub(super) start: i64,
    end: i64,
    /// The key of each record that matches the queue's filter.
    keys: BTreeMap<i64, u64>,
}

#[derive(Default)]
pub(super) struct Feeder {
    pub(super) logs: [Log; PARTITIONS as usize],
    feeding: Option<Pending>,
    moving: Option<Pending>,
}

impl Feeder {
    /// Reads new records from the partitions' leaders. Returns whether all could be read.
    pub(super) fn read(&mut self, Connection { cluster, history, .. }: &mut Connection) -> bool {
        let mut readable = 0;
        for (id, log) in (0..).map(partition_id).zip(&mut self.logs) {
            let Some(at) = cluster.leaders(id).pop() else { continue };
            let Some((view, records)) = cluster.published(at, id).zip(cluster.read(at, id, log.end).ok())
            else {
                continue;
            };
            (log.start, log.end) = (log.start.max(view.log_start.0), log.end.max(view.last_stable.0));
            for (offset, record) in records.into_iter().filter(|(_, record)| record % 11 != 0) {
                // One key is hot, and 0 stands for none.
                let key =
                    [1, 1, 2, 1, 0, 2, 1, 3][record as usize % 8] * u64::from(history.model.rules.ordered);
                log.keys.insert(offset, key);
                history.model.produced((id.into(), offset), key);
            }
            readable += 1;
        }
        readable == PARTITIONS
    }

    pub(super) fn feed(&mut self, connection: &mut Connection) {
        let demand = Action::Demand(Demand::default());
        let pending = self.feeding.get_or_insert_with(|| connection.begin(demand.clone()));
        let Some(response) = connection.poll(pending) else { return };
        self.read(connection);
        let Demand { mark, scans, .. } = response.demand.unwrap_or_default();
        let scans: Vec<Scan> = scans.into_iter().filter_map(|wanted| self.scan(wanted, connection)).collect();
        let action = if scans.is_empty() { demand } else { Action::Admit(Admit { mark, scans }) };
        self.feeding = Some(connection.begin(action));
    }

    fn scan(
        &self,
        WantedScan { partition, mut from, .. }: WantedScan,
        connection: &mut Connection,
    ) -> Option<Scan> {
        let log = &self.logs[partition.number as usize];
        // The queue must cope with a true scan of any range.
        if connection.misbehaves(6) {
            from = (from + connection.rng.below(9) as i64 - 4).max(0);
        }
        if from < log.start {
            return Some(Scan { partition, from, to: log.start, removed: true, ..Scan::default() });
        }
        let after = log.keys.range(from..).nth(1 + connection.rng.below(12) as usize);
        let to = Some(after.map_or(log.end, |(offset, _)| *offset)).filter(|to| from < *to)?;
        let mut scan = Scan { partition, from, to, ..Scan::default() };
        for (offset, key) in log.keys.range(from..to) {
            scan.steps.push(offset.abs_diff(std::mem::replace(&mut from, *offset)));
            scan.sizes.push(100);
            scan.keys.push(*key);
        }
        Some(scan)
    }

    /// The letters themselves are not written: only the queue's side is simulated.
    pub(super) fn move_dead_letters(&mut self, connection: &mut Connection) {
        let pending =
            self.moving.get_or_insert_with(|| connection.begin(Action::Dead(DeadRecord::default())));
        let Some(Response { dead, .. }) = connection.poll(pending) else { return };
        let mut dead = dead.unwrap_or_default();
        dead.records.retain(|_| !connection.misbehaves(3));
        self.moving = (!dead.records.is_empty()).then(|| connection.begin(Action::DeadLettered(dead)));
    }

    /// Moves one partition to a recent offset, with some later records finished.
    pub(super) fn seek(&self, connection: &mut Connection) {
        let number = connection.rng.below(PARTITIONS as u64);
        let (partition, end): (Partition, _) =
            (partition_id(number as u32).into(), self.logs[number as usize].end);
        let offset = (end - connection.rng.below(40) as i64).max(0);
        let finished = Some(Span { first: offset + 3, last: offset + 5 }).filter(|span| span.last < end);
        let positions = vec![Position { partition, offset, finished: finished.into_iter().collect() }];
        connection.begin(Action::Seek(Seek { positions }));
    }
}
