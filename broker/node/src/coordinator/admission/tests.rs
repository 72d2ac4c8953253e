//! A full coordinator.

use caudal_broker_base::ids::{Offset, PartitionId, Term, TopicId};
use caudal_broker_state::{
    Beat, Catalog, Command, GroupReply, GroupRequest, GroupRound, Groups, GroupsContext, NewMember, NewOffset,
};
use caudal_proto::name::GroupName;
use uuid::Uuid;

use super::*;
use crate::coordinator::Leads;
use crate::replicated::Replicated;

struct Leader {
    coordinator: Coordinator,
    catalog: Catalog,
}

impl Leader {
    fn new(budgets: Budgets) -> Leader {
        let (mut catalog, address) = (Catalog::default(), "h:7171".to_owned());
        let member = NewMember {
            uuid: Uuid::from_u128(1),
            address: address.clone(),
            peer_address: address,
            rack: None,
            level: caudal_broker_state::LEVEL,
            name: None,
        };
        catalog.apply(Command::Found { members: vec![member] });
        let mut coordinator = Coordinator::new(PartitionId::CONTROL, Replicated::default());
        coordinator.leads = Leads::Yes(Term(1));
        coordinator.set_budgets(budgets);
        Leader { coordinator, catalog }
    }

    fn submit(&mut self, request: GroupRequest) -> Result<(), Refusal> {
        let context = GroupsContext { topics: &self.catalog, now_ms: 0 };
        self.coordinator.tick(&context, 0);
        self.coordinator.ask(1, request, &context, 0);
        self.coordinator.answers.pop().map_or(Ok(()), |(_, response)| response.map(drop))
    }

    /// Whatever is admitted must also be accepted by the replicas.
    fn run(&mut self, request: GroupRequest) -> Result<(), Refusal> {
        self.submit(request)?;
        while let Some((payload, _)) = self.coordinator.next_round(0) {
            let round = GroupRound::decode(&payload).unwrap();
            for reply in self.coordinator.groups.state_mut().apply(round).replies {
                assert!(!matches!(reply.unwrap(), GroupReply::Committed(rejected) if !rejected.is_empty()));
            }
        }
        self.coordinator.answer(1, Ok(GroupReply::Done));
        self.coordinator.take_answers().for_each(drop);
        Ok(())
    }
}

fn seek(group: &str, partitions: i32, metadata_bytes: usize) -> GroupRequest {
    let offset = |partition| NewOffset {
        partition: PartitionId { topic: TopicId::GROUPS, partition },
        offset: Offset(1),
        leader_epoch: -1,
        metadata: "m".repeat(metadata_bytes).into(),
    };
    let offsets = (0..partitions).map(offset).collect();
    GroupRequest::Seek { group: GroupName::new(group).unwrap(), offsets, validate_only: false }
}

fn join(group: &str) -> GroupRequest {
    GroupRequest::Beat(Beat {
        group: GroupName::new(group).unwrap(),
        member: "m".into(),
        epoch: 0,
        instance: None,
        rack: None,
        client: "c".into(),
        host: "h".into(),
        subscription: None,
        assignor: None,
        owned: None,
        session_timeout_ms: None,
        rebalance_timeout_ms: None,
        polled_ms_ago: None,
    })
}

#[test]
fn an_existing_group_commits_and_rejoins_after_others_have_filled_its_coordinator() {
    let mut leader = Leader::new(Budgets::default());
    leader.run(seek("billing", 1, 0)).unwrap();
    let admitted = (0..5000).take_while(|n| leader.run(seek(&format!("g{n}"), 100, 4000)).is_ok());
    assert_eq!(admitted.count(), 164);
    assert!(leader.run(seek("billing", 100, 4000)).is_err(), "large metadata is new work");
    leader.run(seek("billing", 5000, 20)).unwrap();
    leader.run(join("billing")).unwrap();
    assert!(leader.run(join("new")).unwrap_err().to_string().contains("max_group_bytes"));
    assert!(leader.coordinator.group_usage()[0].warning().is_some());
    let groups: &Groups = &leader.coordinator.groups;
    assert!(Groups::restore(&groups.snapshot()).unwrap() == *groups);
}

#[test]
fn concurrent_new_groups_cannot_take_the_reserve() {
    let mut leader = Leader::new(Budgets { group_bytes: 1 << 20, ..Budgets::default() });
    let results = ["a", "b", "c"].map(|group| leader.submit(seek(group, 100, 4000)));
    assert_eq!(results, [Ok(()), Ok(()), Err(BUSY)]);
}

#[test]
fn large_waiting_changes_leave_space_for_small_ones() {
    let mut leader = Leader::new(Budgets::default());
    assert_eq!((0..2000).find_map(|_| leader.submit(seek("large", 5, 4000)).err()), Some(BUSY));
    (0..100).for_each(|_| leader.submit(seek("small", 100, 0)).unwrap());
}
