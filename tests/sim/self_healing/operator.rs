//! The operator's requests.

use std::collections::BTreeMap;

use caudal_broker::ids::NodeId;
use caudal_broker::node::Reply;
use caudal_broker::refusal::Refusal;
use caudal_broker::state::{self, BalancerChange, BalancerMode, BalancerRequest, NewTopic, Request};

use super::cluster::{Cluster, SECOND, TOPIC, partition};
use super::host::Power;
use crate::replies::is_passing;

/// In seconds.
pub(super) const DEAD_AFTER: u64 = 10;

pub(super) fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

pub(super) fn move_to(partition: i32, to: &[i32]) -> Request {
    Request::MovePartition { topic: "t".into(), partition, to: nodes(to), rate: None, validate_only: false }
}

pub(super) fn cancel_move(partition: i32) -> Request {
    Request::CancelMove { topic: "t".into(), partition }
}

pub(super) fn remove(node: i32) -> Request {
    Request::RemoveNode { node: NodeId(node), validate_only: false }
}

pub(super) fn drain(node: i32, on: bool) -> Request {
    Request::Drain { node: NodeId(node), on }
}

pub(super) fn reassign(partition: i32, to: &[i32]) -> Request {
    Request::Balancer(BalancerRequest::Reassign { topic: "t".into(), partition, to: nodes(to) })
}

pub(super) fn cancel_removal(node: i32) -> Request {
    Request::Balancer(BalancerRequest::CancelRemoval(NodeId(node)))
}

pub(super) fn unpin() -> Request {
    Request::Balancer(BalancerRequest::Pin { topic: None, partition: None, pinned: false })
}

/// Also sets `dead-after` to [`DEAD_AFTER`].
pub(super) fn set_mode(mode: BalancerMode) -> Request {
    let change = BalancerChange {
        mode: Some(mode),
        dead_after_ms: Some(DEAD_AFTER * 1000),
        ..BalancerChange::default()
    };
    Request::Balancer(BalancerRequest::Configure(change))
}

pub(super) fn pause(paused: bool) -> Request {
    Request::Balancer(BalancerRequest::Configure(BalancerChange {
        paused: Some(paused),
        ..BalancerChange::default()
    }))
}

impl Cluster {
    /// Repeats a request until the controller accepts or rejects it.
    pub(super) fn try_request(&mut self, request: &Request) -> Result<(), Refusal> {
        self.note(format!("{request:?}"));
        let removes_member =
            matches!(request, Request::RemoveNode { node, .. } if self.member_ids().contains(&node.0));
        for attempt in 0..30 {
            let ticket = self.submit(request.clone());
            for _ in 0..2 * SECOND {
                self.tick();
                match ticket.and_then(|ticket| self.replies.remove(&ticket)) {
                    Some(Reply::Control(Err(refusal) | Ok(state::Reply::Done(Err(refusal))))) => {
                        if is_passing(&refusal) {
                            continue;
                        }
                        // An earlier attempt may have removed the broker without a response.
                        if removes_member && attempt > 0 && matches!(refusal, Refusal::UnknownNode { .. }) {
                            return Ok(());
                        }
                        return Err(refusal);
                    }
                    Some(_) => return Ok(()),
                    None => {}
                }
            }
        }
        self.fail("the controller does not respond")
    }

    pub(super) fn request(&mut self, request: &Request) {
        if let Err(refusal) = self.try_request(request) {
            self.fail(&format!("the request is rejected: {refusal}"));
        }
    }

    /// Creates the topic, with one record in each partition.
    pub(super) fn create_topic(&mut self, partitions: i32, replicas: i32) {
        let topic = NewTopic {
            id: TOPIC,
            name: "t".into(),
            partitions: Some(partitions),
            replicas: Some(replicas),
            chosen: Vec::new(),
            configs: BTreeMap::from([
                ("segment.bytes".to_owned(), (1024 * 1024).to_string()),
                ("max.message.bytes".to_owned(), (64 * 1024).to_string()),
            ]),
        };
        self.request(&Request::CreateTopics {
            topics: vec![topic],
            if_not_exists: true,
            validate_only: false,
        });
        for id in (0..partitions).map(partition) {
            self.until("the partition has a leader", 30, |it| it.leader(id).is_some());
            self.produce(id, 20);
        }
        self.until("the records are acknowledged", 30, |it| it.load.acknowledged() == partitions as usize);
    }

    /// Restarts each host that is not dead.
    pub(super) fn rolling_restart(&mut self) {
        for at in 0..self.hosts.len() {
            if self.hosts[at].power != Power::Dead {
                self.restart_after(at, 2);
                self.run(5);
            }
        }
    }

    /// The sorted nodes on which a partition of the topic is, or to which it is moving.
    pub(super) fn targets(&self, number: i32) -> Vec<i32> {
        let mut nodes: Vec<i32> =
            self.placement(partition(number)).wanted().iter().map(|(node, _)| node.0).collect();
        nodes.sort_unstable();
        nodes
    }

    pub(super) fn replicas_on(&self, node: i32) -> usize {
        self.placements().filter(|(_, it)| it.all().any(|(home, _)| home.0 == node)).count()
    }

    pub(super) fn member_ids(&self) -> Vec<i32> {
        self.catalog.members().map(|member| member.id.0).collect()
    }

    /// Adds hosts, and waits until their brokers run.
    pub(super) fn grow(&mut self, hosts: usize) {
        let expected = self.running.len() + hosts;
        (0..hosts).for_each(|_| self.add_host());
        self.until("the new brokers join", 30, |it| it.running.len() == expected);
    }
}
