//! A coordinator, the catalog that it looks at, and clients that may hear late, answer late, and say things twice.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker::ids::{NodeId, Offset, PartitionId, TopicId};
use caudal_broker::state::{
    Assignor, Beat, Catalog, Command, Commit, GroupCommand, GroupDescription, GroupPlan, GroupReply,
    GroupRequest, GroupRound, Groups, GroupsContext, Growth, NewMember, NewOffset, Subscription, TopicSpec,
    TopicValues,
};
use caudal_proto::name::GroupName;
use uuid::Uuid;

use super::ledger::{Ledger, Parts, Told};

/// Clients that there are; the last ones keep a name over restarts.
pub(super) const CLIENTS: usize = 6;

/// Topics that there may be.
const TOPICS: usize = 6;

#[derive(Debug, Clone)]
pub(super) enum Step {
    /// Joins, perhaps again. A client with a name over restarts comes as another process.
    Join {
        client: usize,
        wants: u8,
        assignor: u8,
    },
    /// A client hears what it has from now on, and begins with what is new.
    Hear(usize),
    /// It lets go what it has no more.
    LetGo(usize),
    /// It says what it has, or only that it lives.
    Beat {
        client: usize,
        silent: bool,
    },
    /// Something that was said before arrives again.
    Again(u16),
    /// A word with an epoch that does not exist yet.
    Future(usize),
    Leave {
        client: usize,
        returns: bool,
    },
    /// A session ends, or the time to let go.
    Expire {
        client: usize,
        late: bool,
    },
    /// A commit with an epoch of so many before.
    Commit {
        client: usize,
        back: i32,
        at: u16,
    },
    CommitAlone(u16),
    Seek(u16),
    DeleteOffsets(u16),
    Delete,
    Create(usize),
    Grow(u8),
    Drop(u8),
    /// The leader looks at the catalog.
    Look,
    /// What was planned so far is applied.
    Round,
    /// The state goes on from a snapshot.
    Restore,
}

#[derive(Debug, Default)]
struct Client {
    /// Processes so far.
    lives: u32,
    epoch: i32,
    /// When this membership began, as far as it knows.
    since: i32,
    shall: Parts,
    /// What it works on.
    hands: Parts,
}

pub(super) struct World {
    pub(super) groups: Groups,
    pub(super) catalog: Catalog,
    clients: Vec<Client>,
    pub(super) ledger: Ledger,
    planned: Vec<(GroupRequest, GroupCommand)>,
    /// Everything that clients said.
    said: Vec<GroupRequest>,
    offset: i64,
    topics: u128,
}

pub(super) fn group() -> GroupName {
    GroupName::new("g").expect("a name")
}

pub(super) fn parts(owned: &[PartitionId]) -> Parts {
    owned.iter().copied().collect()
}

impl World {
    pub(super) fn new() -> World {
        let member = NewMember {
            uuid: Uuid::from_u128(1),
            address: String::new(),
            peer_address: String::new(),
            rack: None,
            level: 1,
            name: None,
        };
        let mut catalog = Catalog::default();
        catalog.apply(Command::Found { members: vec![member] });
        let clients = (0..CLIENTS).map(|_| Client::default()).collect();
        let (groups, ledger) = (Groups::default(), Ledger::default());
        let mut world = World {
            groups,
            catalog,
            clients,
            ledger,
            planned: Vec::new(),
            said: Vec::new(),
            offset: 0,
            topics: 0,
        };
        world.create(4);
        world
    }

    pub(super) fn run(&mut self, step: &Step) {
        match *step {
            Step::Join { client, wants, assignor } => self.join(client, wants, assignor),
            Step::Hear(client) => self.hear(client),
            Step::LetGo(client) => {
                let client = &mut self.clients[client];
                client.hands = client.hands.intersection(&client.shall).copied().collect();
            }
            Step::Beat { client, .. } if self.clients[client].epoch == 0 => {}
            Step::Beat { client, silent } => {
                let owned = (!silent).then(|| self.clients[client].hands.iter().copied().collect());
                self.say(GroupRequest::Beat(Beat { owned, ..self.beat(client, self.clients[client].epoch) }));
            }
            Step::Again(at) => {
                if let Some(request) = self.said.get(at as usize % self.said.len().max(1)).cloned() {
                    self.ask(request);
                }
            }
            Step::Future(client) => {
                let epoch = self.clients[client].epoch + 100;
                self.ask(GroupRequest::Beat(Beat { owned: Some(Vec::new()), ..self.beat(client, epoch) }));
            }
            Step::Leave { client, returns } => {
                self.say(GroupRequest::Leave { group: group(), member: self.name(client), returns });
                self.clients[client] = Client { lives: self.clients[client].lives, ..Client::default() };
            }
            Step::Expire { client, late } => self.expire(client, late),
            Step::Commit { client, back, at } => {
                let (epoch, offsets) = (self.clients[client].epoch - back, self.offsets(at));
                let member = Some((self.name(client), epoch));
                self.say(GroupRequest::Commit(Commit { group: group(), member, offsets }));
            }
            Step::CommitAlone(at) => {
                let offsets = self.offsets(at);
                self.ask(GroupRequest::Commit(Commit { group: group(), member: None, offsets }));
            }
            Step::Seek(at) => {
                let offsets = self.offsets(at);
                self.ask(GroupRequest::Seek { group: group(), offsets, validate_only: false });
            }
            Step::DeleteOffsets(at) => {
                let partitions = self.offsets(at).iter().map(|new| new.partition).collect();
                self.ask(GroupRequest::DeleteOffsets { group: group(), partitions, validate_only: false });
            }
            Step::Delete => self.ask(GroupRequest::Delete { group: group(), validate_only: false }),
            Step::Create(partitions) => self.create(partitions),
            Step::Grow(at) => self.grow(at),
            Step::Drop(at) => self.drop_topic(at),
            Step::Look => drop(self.look()),
            Step::Round => self.round(),
            Step::Restore => self.groups = Groups::restore(&self.groups.snapshot()).expect("a snapshot"),
        }
        self.check_hands();
    }

    /// A process of its own for each life of a client that keeps its name over restarts.
    fn name(&self, client: usize) -> Arc<str> {
        match self.instance(client) {
            Some(_) => format!("m{client}-{}", self.clients[client].lives).into(),
            None => format!("m{client}").into(),
        }
    }

    fn instance(&self, client: usize) -> Option<Arc<str>> {
        (client >= CLIENTS - 2).then(|| format!("i{client}").into())
    }

    pub(super) fn beat(&self, client: usize, epoch: i32) -> Beat {
        Beat {
            group: group(),
            member: self.name(client),
            epoch,
            instance: self.instance(client),
            rack: None,
            client: "c".into(),
            host: "h".into(),
            subscription: None,
            assignor: None,
            owned: None,
            session_timeout_ms: None,
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        }
    }

    fn join(&mut self, client: usize, wants: u8, assignor: u8) {
        self.clients[client] = Client { lives: self.clients[client].lives + 1, ..Client::default() };
        let named = (0..TOPICS).filter(|at| wants >> at & 1 == 1).map(|at| format!("t{at}").into());
        let pattern = (wants >= 128).then(|| Arc::from("t[0-3]"));
        let subscription = Subscription { topics: named.collect(), pattern, reader: None };
        let assignor = match assignor {
            0 => Some(Assignor::Range),
            1 => Some(Assignor::Uniform),
            _ => None,
        };
        let owned = Some(Vec::new());
        let subscription = Some(subscription);
        self.say(GroupRequest::Beat(Beat { subscription, assignor, owned, ..self.beat(client, 0) }));
        self.round();
        self.clients[client].since = self.ledger.since(&self.name(client)).unwrap_or_default();
        self.hear(client);
    }

    /// What the client is told when it asks; what is new to it is its own from now on.
    fn hear(&mut self, client: usize) {
        let name = self.name(client);
        let since = self.ledger.since(&name);
        let client = &mut self.clients[client];
        match self.groups.view(&group(), &name) {
            Ok(view) if since == Some(client.since) => {
                client.epoch = view.epoch;
                client.shall = view.partitions.into_iter().map(|(partition, _)| partition).collect();
                client.hands.extend(&client.shall);
            }
            // It is no more, or something that it said long ago began another membership.
            _ => *client = Client { lives: client.lives, ..Client::default() },
        }
    }

    /// No two clients who are members, and know it, work on one partition.
    fn check_hands(&self) {
        let mut all = BTreeMap::new();
        for (at, client) in self.clients.iter().enumerate() {
            if client.since > 0 && self.ledger.since(&self.name(at)) == Some(client.since) {
                for partition in &client.hands {
                    let other = all.insert(*partition, at);
                    assert_eq!(other, None, "{partition} is in the hands of m{at} and another one");
                }
            }
        }
    }

    fn expire(&mut self, client: usize, late: bool) {
        let member = self.name(client);
        let Some(known) = self.groups.membership(&group(), &member) else { return };
        let releasing_since = known.releasing_since.filter(|_| late);
        if late && releasing_since.is_none() {
            return;
        }
        let command = GroupCommand::Expire { group: group(), member, since: known.since, releasing_since };
        self.planned.push((GroupRequest::List, command));
    }

    fn offsets(&mut self, at: u16) -> Vec<NewOffset> {
        self.offset += 1;
        let new = |(topic, partition): (TopicId, i32)| NewOffset {
            partition: PartitionId { topic, partition },
            offset: Offset(self.offset),
            leader_epoch: -1,
            metadata: Arc::default(),
        };
        let topics: Vec<TopicId> = self.catalog.topics().map(|topic| topic.id).collect();
        let Some(topic) = topics.get(at as usize % topics.len().max(1)) else { return Vec::new() };
        (0..3).map(|partition| new((*topic, partition))).collect()
    }

    fn create(&mut self, partitions: usize) {
        let used = |name: &String| self.catalog.topic(name).is_none();
        let Some(name) = (0..TOPICS).map(|at| format!("t{at}")).find(used) else { return };
        self.topics += 1;
        let spec = TopicSpec {
            id: TopicId(Uuid::from_u128(0x7000 + self.topics)),
            name,
            partitions: vec![vec![NodeId(1)]; partitions],
            values: TopicValues::default(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        self.catalog.apply(Command::CreateTopics { topics: vec![spec], if_not_exists: false });
    }

    fn topic(&self, at: u8) -> Option<(String, TopicId)> {
        let count = self.catalog.topics().len();
        let topic = self.catalog.topics().nth(at as usize % count.max(1))?;
        Some((topic.name.to_string(), topic.id))
    }

    fn grow(&mut self, at: u8) {
        if let Some((name, id)) = self.topic(at) {
            let partitions = vec![vec![NodeId(1)]];
            self.catalog.apply(Command::AddPartitions(Growth {
                id,
                name,
                partitions,
                from: None,
                pinned: false,
            }));
        }
    }

    fn drop_topic(&mut self, at: u8) {
        let topics = self.topic(at).into_iter().collect();
        self.catalog.apply(Command::DeleteTopics { topics });
    }

    pub(super) fn look(&mut self) -> bool {
        let commands =
            self.groups.outdated(&GroupsContext { topics: &self.catalog, now_ms: 0 }, Some(i64::MAX));
        let found = !commands.is_empty();
        self.planned.extend(commands.into_iter().map(|command| (GroupRequest::List, command)));
        found
    }

    fn say(&mut self, request: GroupRequest) {
        self.said.push(request.clone());
        self.ask(request);
    }

    pub(super) fn ask(&mut self, request: GroupRequest) {
        match self.groups.plan(request.clone(), &GroupsContext { topics: &self.catalog, now_ms: 0 }) {
            GroupPlan::Propose(command) => self.planned.push((request, command)),
            // Nothing changes: neither may it have to.
            GroupPlan::Answer(reply) => self.enter(&request, None, &reply),
        }
    }

    /// Applies what was planned, here and where there was only a snapshot.
    pub(super) fn round(&mut self) {
        let (requests, commands): (Vec<_>, Vec<_>) = std::mem::take(&mut self.planned).into_iter().unzip();
        let round = GroupRound { time_ms: 0, commands };
        let mut other = Groups::restore(&self.groups.snapshot()).expect("a snapshot");
        assert!(other == self.groups, "a snapshot changes something");
        let there = other.apply(GroupRound::decode(&round.encode()).expect("a round"));
        let commands = round.commands.clone();
        let applied = self.groups.apply(round);
        assert_eq!(applied, there, "two replicas differ");
        assert!(other.snapshot() == self.groups.snapshot(), "two replicas differ");
        for ((request, command), reply) in requests.iter().zip(&commands).zip(&applied.replies) {
            self.enter(request, Some(command), reply);
        }
        self.ledger.see(&self.told());
        self.check_offsets();
    }

    fn told(&self) -> BTreeMap<String, Told> {
        let Some(told) = self.describe() else { return BTreeMap::new() };
        let all = told.members.into_iter().map(|member| {
            let known = self.groups.membership(&group(), &member.member).expect("a member");
            let parts = parts(&member.assigned);
            if let Ok(view) = self.groups.view(&group(), &member.member) {
                let shown = view.partitions.iter().map(|(partition, _)| *partition);
                assert!(view.epoch == member.epoch && shown.eq(parts.iter().copied()));
            }
            (member.member.to_string(), (known.since, member.epoch, parts))
        });
        all.collect()
    }

    pub(super) fn describe(&self) -> Option<GroupDescription> {
        let context = GroupsContext { topics: &self.catalog, now_ms: 0 };
        match self.groups.plan(GroupRequest::Describe(group()), &context) {
            GroupPlan::Answer(Ok(GroupReply::Group(told))) => Some(*told),
            _ => None,
        }
    }

    fn check_offsets(&self) {
        let told = self.describe().map(|told| told.offsets).unwrap_or_default();
        let told: BTreeMap<PartitionId, i64> =
            told.into_iter().map(|(partition, committed)| (partition, committed.offset.0)).collect();
        assert_eq!(told, self.ledger.offsets, "what is committed");
    }
}
