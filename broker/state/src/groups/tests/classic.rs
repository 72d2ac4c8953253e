//! Classic groups: all members join, one makes the assignment, all get it.

use bytes::Bytes;

use super::*;

pub(super) fn joining(member: &str) -> Joining {
    Joining {
        group: name("g"),
        member: member.into(),
        instance: None,
        client: "c".into(),
        host: "h".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "connect".into(),
        protocols: vec![("eager".into(), Bytes::from(format!("what {member} says")))],
    }
}

pub(super) fn assignment(member: &str) -> Assignment {
    (member.into(), Bytes::from(format!("what {member} gets")))
}

impl Coordinator {
    pub(super) fn classic(&mut self, request: ClassicRequest) -> Result<ClassicView, GroupRefusal> {
        match self.ask(GroupRequest::Classic(request)) {
            Ok(GroupReply::Classic(view)) => Ok(*view),
            Ok(other) => panic!("{other:?}"),
            Err(refusal) => Err(refusal),
        }
    }

    pub(super) fn join_classic(&mut self, joining: Joining) -> ClassicView {
        self.classic(ClassicRequest::Join { joining, reads: None }).unwrap()
    }

    pub(super) fn look_at(&mut self, member: &str) -> ClassicView {
        self.classic(ClassicRequest::Look { group: name("g"), member: member.into() }).unwrap()
    }

    fn sync(&mut self, member: &str, generation: i32, members: &[&str]) -> Result<ClassicView, GroupRefusal> {
        let assignments = members.iter().map(|member| assignment(member)).collect();
        self.classic(ClassicRequest::Sync {
            group: name("g"),
            member: member.into(),
            generation,
            assignments,
        })
    }

    /// `a` leads `b`, and both have their assignment. Returns the generation.
    fn two_in_step(&mut self) -> i32 {
        self.join_classic(joining("a"));
        self.join_classic(joining("b"));
        let generation = self.join_classic(joining("a")).generation;
        self.sync("a", generation, &["a", "b"]).unwrap();
        generation
    }
}

#[test]
fn a_generation_begins_when_all_have_joined_and_the_leader_assigns() {
    let mut all = Coordinator::with_topics(&[]);
    let first = all.join_classic(joining("a"));
    assert_eq!((first.phase, first.generation, &*first.protocol), (ClassicPhase::Assigning, 1, "eager"));
    let second = all.join_classic(joining("b"));
    assert_eq!(second.phase, ClassicPhase::Joining, "the other one has to join again");
    let told = all.look_at("a");
    assert!(told.epoch > first.epoch, "who waits for news hears of it");
    assert_eq!(all.sync("a", first.generation, &["a"]).unwrap().phase, ClassicPhase::Joining);

    let leader = all.join_classic(joining("a"));
    assert_eq!((leader.phase, leader.leader.as_deref()), (ClassicPhase::Assigning, Some("a")));
    assert!(leader.generation > first.generation);
    let said: Vec<_> = leader.members.iter().map(|(member, _, said)| (&**member, &said[..])).collect();
    assert_eq!(said, [("a", &b"what a says"[..]), ("b", &b"what b says"[..])]);
    let follower = all.sync("b", leader.generation, &[]).unwrap();
    assert_eq!((follower.phase, follower.members.len()), (ClassicPhase::Assigning, 0));
    assert_eq!(follower.assignment, "");

    all.sync("a", leader.generation, &["a", "b", "nobody"]).unwrap();
    let told = all.look_at("b");
    assert_eq!((told.phase, &told.assignment[..]), (ClassicPhase::Stable, &b"what b gets"[..]));
    assert!(told.epoch > follower.epoch);
    let described = all.groups.describe(&name("g")).unwrap();
    assert_eq!((described.summary.kind, described.assignor.as_str()), (GroupKind::Classic, "eager"));
}

#[test]
fn who_goes_makes_the_others_join_again_and_who_does_not_is_waited_for_and_taken_out() {
    let mut all = Coordinator::with_topics(&[]);
    let generation = all.two_in_step();
    let waited_for = |all: &Coordinator, member: &str| {
        all.groups.membership(&name("g"), member).and_then(|known| known.releasing_since)
    };
    assert_eq!(waited_for(&all, "a"), None);
    all.join_classic(joining("c"));
    let since = waited_for(&all, "b").expect("it has to join");
    assert_eq!(waited_for(&all, "c"), None);
    let beat = ClassicRequest::Beat { group: name("g"), member: "b".into(), generation };
    assert_eq!(all.classic(beat).unwrap().phase, ClassicPhase::Joining, "its heartbeat tells it");
    all.join_classic(joining("a"));
    let member = all.groups.membership(&name("g"), "b").unwrap();
    let expire = |releasing_since| GroupCommand::Expire {
        group: name("g"),
        member: "b".into(),
        since: member.since,
        releasing_since: Some(releasing_since),
    };
    all.apply(vec![expire(since - 1)]);
    assert_eq!(all.look_at("a").phase, ClassicPhase::Joining, "that was another time");
    all.apply(vec![expire(since)]);
    let begun = all.look_at("a");
    assert_eq!((begun.phase, begun.members.len()), (ClassicPhase::Assigning, 2));
    // The leader leaves before it has made an assignment: the next one makes it.
    all.ask(GroupRequest::Leave { group: name("g"), member: "a".into(), returns: false }).unwrap();
    let next = all.join_classic(joining("c"));
    assert_eq!((next.phase, next.leader.as_deref()), (ClassicPhase::Assigning, Some("c")));
}

#[test]
fn a_member_that_comes_back_under_its_instance_id_disturbs_nobody() {
    let mut all = Coordinator::with_topics(&[]);
    let named =
        |member| Joining { instance: Some("i".into()), protocols: joining("x").protocols, ..joining(member) };
    all.join_classic(joining("a"));
    all.join_classic(named("b"));
    let generation = all.join_classic(joining("a")).generation;
    all.sync("a", generation, &["a", "b"]).unwrap();
    let back = all.join_classic(named("b2"));
    assert_eq!((back.phase, back.generation), (ClassicPhase::Stable, generation));
    assert_eq!(back.assignment, "what b gets");
    assert_eq!(all.look_at("a").phase, ClassicPhase::Stable);
    let gone = all.classic(ClassicRequest::Beat { group: name("g"), member: "b".into(), generation });
    assert!(matches!(gone, Err(GroupRefusal::FencedInstance { .. })), "{gone:?}");
}

#[test]
fn offsets_are_committed_by_the_newest_generation_only() {
    let mut all = Coordinator::with_topics(&[2]);
    let generation = all.two_in_step();
    all.commit(Some(("b", generation)), vec![new_offset(part(1, 0), 5)]).unwrap();
    assert_eq!(all.committed(part(1, 0)), Some(5));
    for wrong in [generation - 1, generation + 1] {
        let refused = all.commit(Some(("b", wrong)), vec![new_offset(part(1, 0), 6)]);
        assert!(matches!(refused, Err(GroupRefusal::FencedEpoch { .. })), "{refused:?}");
    }
    all.join_classic(joining("c"));
    // They finish their work before they join again.
    all.commit(Some(("b", generation)), vec![new_offset(part(1, 0), 7)]).unwrap();
    all.join_classic(joining("a"));
    let next = all.join_classic(joining("b")).generation;
    let early = all.commit(Some(("b", next)), vec![new_offset(part(1, 0), 8)]);
    assert!(matches!(early, Err(GroupRefusal::Rebalancing { .. })), "{early:?}");
    assert_eq!(all.committed(part(1, 0)), Some(7));
}

#[test]
fn the_protocol_is_one_that_all_know_and_most_prefer() {
    let mut all = Coordinator::with_topics(&[]);
    let knows = |member, names: &[&str]| Joining {
        protocols: names.iter().map(|name| (Arc::from(*name), Bytes::new())).collect(),
        ..joining(member)
    };
    all.join_classic(knows("a", &["old", "x", "y"]));
    all.join_classic(knows("b", &["y", "x"]));
    all.join_classic(knows("c", &["x", "y"]));
    all.join_classic(knows("a", &["old", "x", "y"]));
    let agreed = all.join_classic(knows("b", &["y", "x"]));
    assert_eq!((agreed.phase, &*agreed.protocol), (ClassicPhase::Assigning, "x"));
}

#[test]
fn what_does_not_go_together_is_refused_and_changes_nothing() {
    let mut all = Coordinator::with_topics(&[2]);
    all.two_in_step();
    let mut refused =
        |joining| all.ask_in_vain(GroupRequest::Classic(ClassicRequest::Join { joining, reads: None }));
    let inconsistent = [
        Joining { protocol_type: "sr".into(), ..joining("c") },
        Joining { protocols: vec![("lazy".into(), Bytes::new())], ..joining("c") },
    ];
    for joining in inconsistent {
        assert!(matches!(refused(joining), GroupRefusal::Inconsistent { .. }));
    }
    assert!(matches!(refused(Joining { protocols: vec![], ..joining("c") }), GroupRefusal::Invalid { .. }));
    let megabyte = vec![("eager".into(), Bytes::from(vec![0; 1024 * 1024]))];
    assert!(matches!(refused(Joining { protocols: megabyte, ..joining("c") }), GroupRefusal::Full { .. }));
    let consumer = all.ask_in_vain(GroupRequest::Beat(join("c", &["t1"])));
    assert!(matches!(consumer, GroupRefusal::Inconsistent { .. }));

    let mut all = Coordinator::with_topics(&[2]);
    all.beat(join("a", &["t1"]));
    let classic =
        all.ask_in_vain(GroupRequest::Classic(ClassicRequest::Join { joining: joining("b"), reads: None }));
    assert!(matches!(classic, GroupRefusal::Inconsistent { .. }));
    // Once it is empty, it may get either protocol.
    all.ask(GroupRequest::Leave { group: name("g"), member: "a".into(), returns: false }).unwrap();
    assert_eq!(all.join_classic(joining("b")).phase, ClassicPhase::Assigning);
    all.ask(GroupRequest::Leave { group: name("g"), member: "b".into(), returns: false }).unwrap();
    assert_eq!(all.beat(join("a", &["t1"])).partitions.len(), 2);
}
