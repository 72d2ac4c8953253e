//! Builds and sends the requests of clients and operators.

use std::rc::Rc;

use caudal_broker::ids::{PartitionId, TopicId};
use caudal_broker::node::{Acks, Call, Input, Reply};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{self, NewTopic, Request, TopicAlteration};

use super::connections::shard_for;
use super::simulation::Simulation;
use crate::hosts::node;
use crate::replies::{Slot, Waiting};
use crate::world::partition_id;
use crate::writer::Writer;

pub(super) fn alteration(key: &str, value: &str) -> Request {
    let set = [(key.to_owned(), value.to_owned())].into();
    let topics = vec![TopicAlteration { name: "t".into(), set, unset: Vec::new() }];
    Request::AlterTopics { topics, validate_only: false }
}

pub(super) fn creation(name: &str, id: TopicId, replicas: usize) -> Request {
    let replicas = Some(replicas as i32);
    let topic =
        NewTopic { id, name: name.into(), partitions: Some(1), replicas, chosen: vec![], configs: [].into() };
    Request::CreateTopics { topics: vec![topic], if_not_exists: true, validate_only: false }
}

pub(super) fn deletion(name: &str) -> Request {
    Request::DeleteTopics { names: vec![name.into()], validate_only: false }
}

impl Simulation {
    pub(super) fn post(&mut self, at: usize, id: PartitionId, call: Call) -> Slot {
        let slot = Slot::default();
        let ticket = self.cluster.world.ticket(at, Waiting::Slot(Rc::clone(&slot)));
        self.processes[at].mailboxes[shard_for(id)].push(ShardInput::Machine(Input::Call(ticket, call)));
        slot
    }

    #[track_caller]
    pub(super) fn call(&mut self, at: usize, id: PartitionId, call: Call) -> Reply {
        let slot = self.post(at, id, call);
        self.until("the broker responds", 10, |_| slot.borrow().is_some());
        slot.take().expect("a response")
    }

    #[track_caller]
    pub(super) fn control(&mut self, request: Request) -> state::Reply {
        let [controller] = self.roles();
        match self.call(controller, PartitionId::CONTROL, Call::Control(request)) {
            Reply::Control(Ok(reply)) => reply,
            reply => panic!("{reply:?}"),
        }
    }

    #[track_caller]
    pub(super) fn alter(&mut self, key: &str, value: &str) {
        let reply = self.control(alteration(key, value));
        assert!(matches!(&reply, state::Reply::AlterTopics(topics) if topics[0].1.is_ok()), "{reply:?}");
    }

    /// A request with the world's next record.
    pub(super) fn new_record(&mut self, partition: PartitionId, bytes: usize) -> Call {
        let world = &mut self.cluster.world;
        let batch =
            Writer::new(0, 0, false, Acks::All).make(vec![world.records], world.now.wall_ms, bytes).batch;
        world.records += 1;
        Call::Produce { partition, batch, acks: Acks::All }
    }

    /// Returns whether the broker acknowledges a record for the first partition.
    #[track_caller]
    pub(super) fn write(&mut self, at: usize, bytes: usize) -> bool {
        let call = self.new_record(partition_id(0), bytes);
        matches!(self.call(at, partition_id(0), call), Reply::Produced(Ok(_)))
    }

    /// Leaves the first partition with one replica, on this broker.
    pub(super) fn move_to(&mut self, at: usize) {
        let to = vec![node(at)];
        self.control(Request::MovePartition {
            topic: "t".into(),
            partition: 0,
            to,
            rate: None,
            validate_only: false,
        });
        self.until("the move ends", 20, |sim| {
            (0..sim.processes.len())
                .all(|host| sim.cluster.world.probe(host, partition_id(0)).is_some() == (host == at))
        });
        self.run(1);
    }

    pub(super) fn transfer(&mut self, partition: PartitionId, to: usize) {
        let leader = self.leader(partition).expect("a leader");
        let reply = self.call(leader, partition, Call::Transfer { partition, to: node(to) });
        assert!(matches!(reply, Reply::Transferring(Ok(()))), "{reply:?}");
        self.until("the leadership moves", 5, |sim| sim.leader(partition) == Some(to));
    }
}
