//! Members of both protocols in one group: their partitions, and when the group changes its protocol.

use super::classic::joining;
use super::*;

/// A consumer of the classic protocol, with the state that its client keeps.
struct Consumer {
    id: &'static str,
    /// Whether it only releases what it must, and keeps the rest while it joins.
    cooperative: bool,
    generation: i32,
    has: Vec<PartitionId>,
}

fn consumer(id: &'static str, cooperative: bool) -> Consumer {
    Consumer { id, cooperative, generation: -1, has: Vec::new() }
}

impl Consumer {
    fn joining(&self) -> Joining {
        Joining { protocol_type: CONSUMER.into(), ..joining(self.id) }
    }

    /// Its request to join. An eager consumer has no partitions then.
    fn joins(&mut self) -> ClassicRequest {
        if !self.cooperative {
            self.has.clear();
        }
        let reads = ConsumerMetadata {
            subscription: topics(&["t1"]).unwrap(),
            rack: None,
            owned: self.has.clone(),
            generation: self.generation,
        };
        ClassicRequest::Join { joining: self.joining(), reads: Some(reads) }
    }

    fn syncs(&self) -> ClassicRequest {
        let (group, member, generation) = (name("g"), self.id.into(), self.generation);
        ClassicRequest::Sync { group, member, generation, assignments: Vec::new() }
    }

    fn beats(&self) -> ClassicRequest {
        ClassicRequest::Beat { group: name("g"), member: self.id.into(), generation: self.generation }
    }
}

impl Coordinator {
    /// Joins and asks for its assignment until nothing changes in between.
    fn takes_part(&mut self, consumer: &mut Consumer) {
        loop {
            consumer.generation = self.classic(consumer.joins()).unwrap().generation;
            let view = self.classic(consumer.syncs()).unwrap();
            if view.generation == consumer.generation {
                consumer.has = view.partitions.expect("the coordinator shares out");
                return;
            }
        }
    }

    /// Whether the answer to its heartbeat tells it to join again.
    fn is_to_join(&mut self, consumer: &Consumer) -> bool {
        let view = self.classic(consumer.beats()).unwrap();
        view.phase == ClassicPhase::Joining || view.generation != consumer.generation
    }

    /// Every consumer follows the answers to its heartbeats, and `own` releases what it must, until nothing changes.
    fn rests(&mut self, consumers: &mut [Consumer], own: &[&str]) {
        loop {
            let before = self.groups.clone();
            own.iter().for_each(|member| drop(self.ack(member)));
            let mut joined = false;
            for consumer in consumers.iter_mut() {
                if self.is_to_join(consumer) {
                    self.takes_part(consumer);
                    joined = true;
                }
            }
            if !joined && self.groups == before {
                return;
            }
        }
    }

    /// The listener's request when a member of the newer protocol finds classic members with these partitions.
    fn conversion(&self, members: &[(&str, &[PartitionId])]) -> GroupRequest {
        let epoch = self.groups.describe(&name("g")).unwrap().epoch;
        let member = |(id, partitions): &(&str, &[PartitionId])| ConvertedMember {
            member: (*id).into(),
            subscription: 0,
            partitions: partitions.to_vec(),
        };
        GroupRequest::Convert(Conversion {
            group: name("g"),
            epoch,
            subscriptions: vec![topics(&["t1"]).unwrap().into()],
            members: members.iter().map(member).collect(),
        })
    }

    /// `a` and `b` are a classic group in which each has two of four partitions.
    fn classic_pair(&mut self, consumers: &mut [Consumer; 2]) {
        let all: Vec<PartitionId> = (0..4).map(|at| part(1, at)).collect();
        for at in [0, 1, 0] {
            self.join_classic(consumers[at].joining());
        }
        let generation = self.look_at("a").generation;
        let (group, member) = (name("g"), "a".into());
        let assignments = vec![classic::assignment("a"), classic::assignment("b")];
        self.classic(ClassicRequest::Sync { group, member, generation, assignments }).unwrap();
        for (consumer, has) in consumers.iter_mut().zip(all.chunks(2)) {
            (consumer.generation, consumer.has) = (generation, has.to_vec());
        }
    }
}

fn shared(consumers: &[Consumer], own: &[Vec<PartitionId>]) -> Vec<PartitionId> {
    let mut all: Vec<PartitionId> = consumers.iter().flat_map(|consumer| consumer.has.clone()).collect();
    all.extend(own.iter().flatten());
    all.sort_unstable();
    all
}

#[test]
fn a_classic_group_goes_over_to_the_coordinator_when_a_member_of_the_newer_protocol_comes() {
    let everything: Vec<PartitionId> = (0..4).map(|at| part(1, at)).collect();
    for cooperative in [false, true] {
        let mut all = Coordinator::with_topics(&[4]);
        let mut consumers = [consumer("a", cooperative), consumer("b", cooperative)];
        all.classic_pair(&mut consumers);
        let joins = join("n", &["t1"]);
        assert!(matches!(
            all.ask_in_vain(GroupRequest::Beat(joins.clone())),
            GroupRefusal::Inconsistent { .. }
        ));
        let [a, b] = &consumers;
        let conversion = all.conversion(&[("a", &a.has), ("b", &b.has)]);
        all.ask(conversion.clone()).unwrap();
        all.ask(conversion).expect("it comes twice, and nothing happens");
        assert!(all.beat(joins).partitions.is_empty(), "the others have everything in their hands");
        // Until they join again, they keep their partitions.
        let commits = new_offset(consumers[1].has[0], 5);
        let committed = all.commit(Some(("b", consumers[1].generation)), vec![commits]);
        assert_eq!(committed, Ok(GroupReply::Committed(Vec::new())));
        assert!(all.is_to_join(&consumers[0]) && all.is_to_join(&consumers[1]));
        all.rests(&mut consumers, &["n"]);
        assert_eq!(shared(&consumers, &[all.has("n")]), everything, "cooperative: {cooperative}");
        assert_eq!(all.has("n").len(), 1);
        let told = all.groups.describe(&name("g")).unwrap();
        assert_eq!((told.summary.kind, told.summary.state), (GroupKind::Consumer, GroupState::Stable));
        let classic: Vec<bool> = told.members.iter().map(|member| member.classic).collect();
        assert_eq!(classic, [true, true, false]);
    }
}

#[test]
fn what_a_classic_member_has_is_nobody_elses_whatever_comes_late() {
    let mut all = Coordinator::with_topics(&[3]);
    all.beat(join("n", &["t1"]));
    let mut consumers = [consumer("a", false), consumer("b", true)];
    consumers.iter_mut().for_each(|consumer| all.takes_part(consumer));
    all.rests(&mut consumers, &["n"]);
    let own = consumers[0].has.clone();
    assert_eq!((own.len(), consumers[1].has.len(), all.has("n").len()), (1, 1, 1));
    // An old request of its own has another subscription: the others would get its partitions.
    let reads = ConsumerMetadata {
        subscription: topics(&["later"]).unwrap(),
        rack: None,
        owned: Vec::new(),
        generation: 1,
    };
    let joining = consumers[0].joining();
    all.classic(ClassicRequest::Join { joining, reads: Some(reads) }).unwrap();
    all.rests(&mut consumers[1..], &["n"]);
    assert!(!consumers[1].has.contains(&own[0]) && !all.has("n").contains(&own[0]), "a still reads it");
    let refused = all.classic(consumers[0].beats()).unwrap_err();
    assert!(matches!(refused, GroupRefusal::FencedEpoch { .. }), "{refused}");
    // It begins a new membership, without partitions.
    all.takes_part(&mut consumers[0]);
    all.rests(&mut consumers, &["n"]);
    assert_eq!(shared(&consumers, &[all.has("n")]), [part(1, 0), part(1, 1), part(1, 2)]);
}

#[test]
fn classic_members_share_out_by_themselves_again_when_the_last_other_one_is_gone() {
    let mut all = Coordinator::with_topics(&[4]);
    all.beat(join("n", &["t1"]));
    let mut consumers = [consumer("a", false), consumer("b", true)];
    for consumer in &mut consumers {
        all.takes_part(consumer);
    }
    all.rests(&mut consumers, &["n"]);
    let refused =
        all.ask_in_vain(GroupRequest::Classic(ClassicRequest::Join { joining: joining("c"), reads: None }));
    assert!(matches!(refused, GroupRefusal::Inconsistent { .. }), "it is no consumer");
    all.leave("n", false);
    let told = all.groups.describe(&name("g")).unwrap();
    assert_eq!((told.summary.kind, &*told.summary.protocol_type), (GroupKind::Classic, CONSUMER));
    for consumer in &consumers {
        assert!(all.is_to_join(consumer));
        let committed =
            all.commit(Some((consumer.id, consumer.generation)), vec![new_offset(consumer.has[0], 3)]);
        assert_eq!(committed, Ok(GroupReply::Committed(Vec::new())));
    }
    for at in [0, 1] {
        let joins = consumers[at].joins();
        all.classic(joins).unwrap();
    }
    let view = all.look_at("a");
    assert_eq!((view.phase, view.members.len()), (ClassicPhase::Assigning, 2));
    let old = all.commit(Some(("b", consumers[1].generation)), vec![new_offset(part(1, 0), 3)]);
    assert!(matches!(old, Err(GroupRefusal::FencedEpoch { .. })), "{old:?}");
}
