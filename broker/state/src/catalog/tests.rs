//! Tests of requests to a catalog: planned, encoded as commands, and applied.

use std::collections::BTreeMap;

use caudal_broker_base::refusal::Refusal;
use uuid::Uuid;

use super::*;
use crate::LEVEL;
use crate::command::Command;
use crate::member::NewMember;
use crate::request::{
    CreatedTopic, DeletedTopic, NewTopic, Plan, Registered, Reply, Request, TopicAlteration,
};
use crate::topic_defaults::TopicDefaults;

mod annotations;
mod bad_input;
mod balancer;
mod cluster;
mod collisions;
mod configuration;
mod groups;
mod ids;
mod key_index;
mod levels;
mod recover;
mod remote;
mod schemas;
mod survivors;
mod throttles;
mod tiering;
mod topics;

/// The entry of a broker.
fn said(uuid: u128, address: &str) -> NewMember {
    NewMember {
        uuid: Uuid::from_u128(uuid),
        address: address.to_owned(),
        peer_address: address.replace("7171", "7172"),
        rack: None,
        level: LEVEL,
        name: None,
    }
}

/// A catalog with some brokers, used as a leader does.
struct Control {
    catalog: Catalog,
    defaults: TopicDefaults,
    drawn: u128,
}

impl Control {
    fn with_brokers(count: u128) -> Control {
        let mut control =
            Control { catalog: Catalog::default(), defaults: TopicDefaults::default(), drawn: 100 };
        for broker in 1..=count {
            control.ask(Request::RegisterNode(said(broker, &format!("host{broker}:7171"))));
        }
        control
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.catalog.members().filter(|member| member.takes_replicas()).map(|member| member.id).collect()
    }

    fn plan(&self, request: Request) -> Plan {
        self.catalog.plan(request, &self.defaults, &self.catalog.takers(|_| true))
    }

    /// Encodes the command, and restores the catalog from a snapshot, as on a new follower.
    fn ask(&mut self, request: Request) -> (Reply, Vec<Delta>) {
        match self.plan(request) {
            Plan::Answer(reply) => (reply, Vec::new()),
            Plan::Propose { command, answered } => {
                let bytes = command.encode();
                let mut follower = Catalog::restore(&self.catalog.snapshot()).unwrap();
                let there = follower.apply(Command::decode(&bytes).unwrap());
                let (reply, deltas) = self.catalog.apply(command);
                assert_eq!(there, (reply.clone(), deltas.clone()), "leader and follower differ");
                assert_eq!(follower, self.catalog);
                assert_eq!(follower.snapshot(), self.catalog.snapshot());
                (answered.complete(reply), deltas)
            }
        }
    }

    fn new_topic(&mut self, name: &str) -> NewTopic {
        self.drawn += 1;
        NewTopic {
            id: TopicId(Uuid::from_u128(self.drawn)),
            name: name.to_owned(),
            partitions: None,
            replicas: None,
            chosen: Vec::new(),
            configs: BTreeMap::new(),
        }
    }

    fn create_with(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut NewTopic),
    ) -> (Result<CreatedTopic, Refusal>, Vec<Delta>) {
        let mut topic = self.new_topic(name);
        change(&mut topic);
        let (reply, deltas) = self.ask(create(vec![topic]));
        let mut created = created(reply);
        assert_eq!(created.len(), 1);
        (created.remove(0), deltas)
    }

    fn create(&mut self, name: &str) -> CreatedTopic {
        self.create_with(name, |_| {}).0.unwrap()
    }

    /// The answer to a request that changes nothing.
    fn ask_in_vain(&mut self, request: Request) -> Reply {
        let before = self.catalog.clone();
        let (reply, deltas) = self.ask(request);
        assert!(deltas.is_empty() && self.catalog == before, "something has changed");
        reply
    }
}

fn create(topics: Vec<NewTopic>) -> Request {
    Request::CreateTopics { topics, if_not_exists: false, validate_only: false }
}

fn created(reply: Reply) -> Vec<Result<CreatedTopic, Refusal>> {
    match reply {
        Reply::CreateTopics(results) => results.into_iter().map(|(_, result)| result).collect(),
        other => panic!("{other:?}"),
    }
}

fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn alter(name: &str, set: &[(&str, &str)], unset: &[&str]) -> Request {
    let unset = unset.iter().map(|key| (*key).to_owned()).collect();
    let topics = vec![TopicAlteration { name: name.to_owned(), set: configs(set), unset }];
    Request::AlterTopics { topics, validate_only: false }
}

fn delete(names: &[&str]) -> Request {
    let names = names.iter().map(|name| (*name).to_owned()).collect();
    Request::DeleteTopics { names, validate_only: false }
}

fn grow(name: &str, count: i32) -> Request {
    Request::AddPartitions { name: name.to_owned(), count, from: None, chosen: vec![], validate_only: false }
}
