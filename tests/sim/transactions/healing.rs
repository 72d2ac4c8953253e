//! The end of a run: the faults stop, the clients are gone, and the brokers must finish every transaction by themselves.

use std::sync::Arc;

use caudal_broker::log::Pace;
use caudal_broker::node::Input;
use caudal_broker::runtime::shard::ShardInput;
use caudal_broker::state::{TransactionReply, TransactionRequest};

use super::client::GROUPS;
use super::cluster::Cluster;
use super::session::{Request, group_home};
use crate::hosts::node;
use crate::rot::AtOnce;
use crate::world::{PARTITIONS, partition_id};

/// How long healing may take.
const SECONDS: usize = 90;

impl Cluster {
    /// Ends all cuts, and lets the running brokers notice each other.
    pub(crate) fn reconnect(&mut self) {
        self.world.network.heal();
        let hosts = &self.world.hosts;
        let running: Vec<usize> = (0..hosts.len()).filter(|at| hosts[*at].broker.is_some()).collect();
        for at in &running {
            for other in running.iter().filter(|other| *other != at) {
                self.world.tell(*at, &|| ShardInput::Machine(Input::PeerUp(node(*other))));
            }
        }
    }

    /// Everything must settle without a restart, and again after all brokers have crashed.
    pub(crate) fn heal(&mut self) {
        self.world.network.faulty = false;
        self.world.resume();
        self.lose(|_| false);
        for crashes in [false, true] {
            self.world.wrong.append(&mut self.ledger.wrong);
            if !self.world.wrong.is_empty() {
                return;
            }
            for at in 0..self.world.hosts.len() {
                let host = &mut self.world.hosts[at];
                host.fs.set_quota(None);
                (host.ahead_ms, host.slow_until) = (0, 0);
                if crashes || host.planned {
                    self.world.crash(at);
                }
            }
            let mut unsettled = Ok(());
            for _ in 0..SECONDS {
                self.help();
                self.pulses(10);
                unsettled = self.settled();
                if unsettled.is_ok() || !self.world.wrong.is_empty() || !self.ledger.wrong.is_empty() {
                    break;
                }
            }
            self.world
                .wrong
                .extend(unsettled.err().map(|why| format!("after healing (crashes: {crashes}): {why}")));
        }
        self.world.wrong.append(&mut self.ledger.wrong);
        let violations: Vec<String> = self.world.hosts.iter().flat_map(|host| host.fs.violations()).collect();
        self.world.wrong.extend(violations);
    }

    /// What operators and scrubs do meanwhile.
    pub(crate) fn help(&mut self) {
        let (world, pace) = (&mut self.world, Arc::new(AtOnce) as Arc<dyn Pace>);
        world.switch_off();
        for at in 0..world.hosts.len() {
            if world.hosts[at].broker.is_none() {
                world.start(at);
            }
            let damaged = world.rotten.keys().filter_map(|id| world.reader_at(at, *id));
            damaged.for_each(|reader| drop(reader.scrub(0, &pace)));
        }
        world.undrain();
        world.join_again();
        self.reconnect();
    }

    fn settled(&mut self) -> Result<(), String> {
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
