//! Tests of the coordinator's state. Commands are also applied, encoded, to a replica that was restored from a snapshot.

use caudal_broker_base::ids::Offset;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_proto::name::GroupName;

use super::TransactionCommand::{Add, Complete, End, EndOffsets, Expire, Init, Join, PendOffsets};
use super::TransactionRefusal::{
    Aborted, Committed, Concurrent, Fenced, Full, NotAdded, NotOpen, ProducerMismatch,
};
use super::*;
use crate::limits::{TRANSACTION_PARTICIPANTS_MAX, TRANSACTIONAL_ID_IDLE_MS, TRANSACTIONS_BYTES_MAX};
use crate::{
    Commit, GroupCommand, GroupPlan, GroupReply, GroupRequest, GroupRound, Groups, GroupsContext, NewOffset,
};

type Response = Result<TransactionReply, TransactionRefusal>;

#[derive(Default)]
struct Coordinator {
    groups: Groups,
    now_ms: i64,
    events: Vec<TransactionEvent>,
}

fn id() -> Arc<str> {
    "id".into()
}

fn part(partition: i32) -> PartitionId {
    PartitionId { topic: TopicId(uuid::Uuid::from_u128(0x7000)), partition }
}

fn next(producer: Producer) -> Producer {
    Producer { epoch: producer.epoch + 1, ..producer }
}

fn initialized(response: Response) -> Producer {
    let Ok(TransactionReply::Initialized { producer, .. }) = response else { panic!("{response:?}") };
    producer
}

fn commit_of(offset: i64) -> Commit {
    let new = NewOffset { partition: part(0), offset: Offset(offset), leader_epoch: 3, metadata: "m".into() };
    Commit { group: GroupName::new("g").unwrap(), member: None, offsets: vec![new] }
}

impl Coordinator {
    fn round(&mut self, command: GroupCommand) -> Result<GroupReply, GroupRefusal> {
        let round = GroupRound { time_ms: self.now_ms, commands: vec![command] };
        let mut follower = Groups::restore(&self.groups.snapshot()).unwrap();
        assert_eq!(follower, self.groups, "a snapshot changes something");
        let there = follower.apply(GroupRound::decode(&round.encode()).unwrap());
        let mut applied = self.groups.apply(round);
        assert_eq!((&there, &follower), (&applied, &self.groups));
        self.events = applied.transactions;
        applied.replies.remove(0)
    }

    fn apply(&mut self, command: TransactionCommand) -> Response {
        match self.round(GroupCommand::Transaction(Box::new(command))) {
            Ok(GroupReply::Transaction(reply)) => Ok(reply),
            Err(GroupRefusal::Transaction(refusal)) => Err(refusal),
            reply => panic!("{reply:?}"),
        }
    }

    fn init(&mut self, current: Option<Producer>) -> Response {
        self.apply(Init { id: id(), timeout_ms: 1000, current, home: 5, limits: None })
    }

    fn start() -> (Coordinator, Producer) {
        let mut coordinator = Coordinator::default();
        let producer = initialized(coordinator.init(None));
        (coordinator, producer)
    }

    fn add(&mut self, producer: Producer, partition: i32) -> Response {
        self.apply(Add { id: id(), producer, participants: vec![part(partition)] })
    }

    fn join(&mut self, producer: Producer, partition: i32, adds: bool) -> Result<i32, TransactionRefusal> {
        self.apply(Join { id: id(), producer, participant: part(partition), adds, serial: 9 }).unwrap();
        let TransactionEvent::Joined { serial: 9, result, .. } = &self.events[0] else {
            panic!("{:?}", self.events)
        };
        result.clone()
    }

    fn end(&mut self, producer: Producer, commit: bool, raises: bool) -> Response {
        self.apply(End { id: id(), producer, commit, raises })
    }

    fn complete(&mut self, number: i32) -> Response {
        self.apply(Complete { id: id(), number })
    }

    fn marker(&self) -> Option<(i16, i32, bool)> {
        self.groups.transactions().marker("id").map(|marker| (marker.epoch, marker.number, marker.commit))
    }

    fn state(&self) -> TransactionState {
        self.groups.transactions().summary("id").unwrap().state
    }

    fn pend(&mut self, producer_id: i64, number: i32, offset: i64) -> Response {
        let (producer, commit) = (Producer { id: producer_id, epoch: 0 }, commit_of(offset));
        let offsets = Box::new(OffsetCommit { id: id(), producer, adds: true, instance: None, commit });
        self.apply(PendOffsets { offsets, number })
    }

    fn mark(&mut self, producer_id: i64, number: i32, commit: bool) {
        self.apply(EndOffsets { id: id(), marker: Marker { producer_id, epoch: 0, number, commit } })
            .unwrap();
    }

    /// The committed offset, and whether another one is pending.
    fn offset(&self) -> (Option<i64>, bool) {
        let request = TransactionRequest::StableOffsets { group: commit_of(0).group, partitions: Vec::new() };
        let context = GroupsContext { topics: &Catalog::default(), now_ms: self.now_ms };
        match self.groups.plan(GroupRequest::Transaction(request), &context) {
            GroupPlan::Answer(Ok(GroupReply::Transaction(TransactionReply::StableOffsets {
                offsets,
                pending,
            }))) => (offsets.first().map(|(_, committed)| committed.offset.0), !pending.is_empty()),
            plan => panic!("{plan:?}"),
        }
    }
}

#[test]
fn an_end_raises_the_epoch_and_a_repeated_one_gets_the_same_response() {
    for commit in [true, false] {
        let (mut coordinator, producer) = Coordinator::start();
        assert_eq!((producer.epoch, coordinator.state()), (0, TransactionState::Empty));
        coordinator.add(producer, 0).unwrap();
        assert_eq!(
            (coordinator.join(producer, 1, true), coordinator.state()),
            (Ok(1), TransactionState::Ongoing)
        );
        for _ in 0..2 {
            assert_eq!(coordinator.end(producer, commit, true), Ok(TransactionReply::Ended(next(producer))));
            assert_eq!(coordinator.marker(), Some((1, 1, commit)));
        }
        coordinator.complete(1).unwrap();
        assert!(matches!(coordinator.join(producer, 0, true), Err(Fenced { .. })));
        assert_eq!(coordinator.join(next(producer), 0, true), Ok(2));
        assert_eq!(coordinator.end(producer, commit, true), Ok(TransactionReply::Ended(next(producer))));
        let opposite = coordinator.end(producer, !commit, true);
        assert!(matches!((commit, opposite), (true, Err(Committed { .. })) | (false, Err(Aborted { .. }))));
        assert_eq!(coordinator.state(), TransactionState::Ongoing, "the next transaction is untouched");
    }
}

#[test]
fn an_old_client_keeps_its_epoch_and_its_partitions_only_verify() {
    let (mut coordinator, producer) = Coordinator::start();
    for number in 1..3 {
        assert!(matches!(coordinator.join(producer, 0, false), Err(NotAdded { .. })));
        coordinator.add(producer, 0).unwrap();
        assert_eq!(coordinator.join(producer, 0, false), Ok(number));
        assert!(matches!(coordinator.join(producer, 1, false), Err(NotAdded { .. })));
        assert_eq!(coordinator.end(producer, true, false), Ok(TransactionReply::Ended(producer)));
        assert_eq!(coordinator.groups.transactions().joined("id", producer, &[part(0)]), None);
        assert!(matches!(coordinator.join(producer, 0, false), Err(NotAdded { .. })));
        coordinator.complete(number).unwrap();
    }
}

#[test]
fn the_next_transaction_begins_when_the_markers_are_confirmed() {
    let (mut coordinator, producer) = Coordinator::start();
    coordinator.add(producer, 0).unwrap();
    coordinator.end(producer, true, false).unwrap();
    assert!(matches!(coordinator.complete(0), Err(NotOpen { .. })), "that of an earlier transaction");
    assert!(matches!(coordinator.add(producer, 1), Err(Concurrent { .. })));
    assert!(matches!(coordinator.join(producer, 1, true), Err(Concurrent { .. })));
    coordinator.complete(1).unwrap();
    assert_eq!((coordinator.marker(), coordinator.state()), (None, TransactionState::CompleteCommit));
    assert_eq!(coordinator.join(producer, 1, true), Ok(2));
}

#[test]
fn an_abort_without_an_open_transaction_fences_a_join_on_its_way() {
    let (mut coordinator, producer) = Coordinator::start();
    assert_eq!(coordinator.end(producer, false, true), Ok(TransactionReply::Ended(next(producer))));
    assert!(matches!(coordinator.join(producer, 0, true), Err(Fenced { .. })));
    assert_eq!(coordinator.marker(), None);
}

#[test]
fn an_old_end_raises_the_epoch_if_a_join_opened_the_transaction() {
    let (mut coordinator, producer) = Coordinator::start();
    coordinator.join(producer, 0, true).unwrap();
    coordinator.end(producer, true, false).unwrap();
    coordinator.complete(1).unwrap();
    assert!(matches!(coordinator.join(producer, 0, true), Err(Fenced { .. })));
    assert_eq!(initialized(coordinator.init(Some(producer))), next(producer));
}

#[test]
fn a_zombie_never_learns_the_epoch_of_its_successor() {
    let (mut coordinator, zombie) = Coordinator::start();
    coordinator.add(zombie, 0).unwrap();
    assert_eq!(initialized(coordinator.init(None)), next(zombie));
    assert_eq!(coordinator.marker(), Some((1, 1, false)));
    let responses =
        [coordinator.end(zombie, false, true), coordinator.init(Some(zombie)), coordinator.add(zombie, 0)];
    assert!(responses.iter().all(|response| matches!(response, Err(Fenced { .. }))), "{responses:?}");
    assert!(matches!(coordinator.add(Producer { id: 1, epoch: 1 }, 0), Err(ProducerMismatch { .. })));
}

#[test]
fn a_takeover_does_not_change_a_decision() {
    let (mut coordinator, producer) = Coordinator::start();
    coordinator.add(producer, 0).unwrap();
    coordinator.end(producer, true, false).unwrap();
    coordinator.init(None).unwrap();
    assert!(matches!(coordinator.apply(Expire { id: id(), number: 1 }), Err(NotOpen { .. })));
    assert_eq!(coordinator.marker(), Some((0, 1, true)));
}

#[test]
fn a_timeout_aborts_only_its_own_transaction_and_the_producer_can_go_on() {
    let (mut coordinator, producer) = Coordinator::start();
    coordinator.add(producer, 0).unwrap();
    assert!(matches!(coordinator.apply(Expire { id: id(), number: 0 }), Err(NotOpen { .. })));
    coordinator.apply(Expire { id: id(), number: 1 }).unwrap();
    assert_eq!(coordinator.marker(), Some((1, 1, false)));
    assert!(matches!(coordinator.end(producer, true, true), Err(Aborted { expired: true, .. })));
    assert_eq!(initialized(coordinator.init(Some(producer))), next(producer));
}

#[test]
fn the_last_epoch_fences_the_producer_id_and_the_client_gets_another() {
    let (mut all, init) =
        (Transactions::default(), Init { id: id(), timeout_ms: 1, current: None, home: 5, limits: None });
    let mut apply = |command| all.apply(command, 0, &mut Vec::new());
    let producer = (0..i16::MAX).map(|_| initialized(apply(init.clone()))).reduce(|_, last| last).unwrap();
    assert_eq!(producer.epoch, i16::MAX - 1);
    apply(Add { id: id(), producer, participants: vec![part(0)] }).unwrap();
    let ended = Ok(TransactionReply::Ended(Producer { id: producer.id + 1, epoch: 0 }));
    for _ in 0..2 {
        assert_eq!(apply(End { id: id(), producer, commit: true, raises: true }), ended);
    }
    assert!(matches!(apply(Add { id: id(), producer, participants: vec![part(0)] }), Err(Fenced { .. })));
    assert_eq!(
        all.marker("id"),
        Some(Marker { producer_id: producer.id, epoch: i16::MAX, number: 1, commit: true })
    );
    assert_eq!(Transactions::from_wire(all.to_wire().unwrap()), Some(all));
}

#[test]
fn numbers_wrap_around() {
    let mut all = Transactions::default();
    let producer = initialized(all.apply(
        Init { id: id(), timeout_ms: 1, current: None, home: 0, limits: None },
        0,
        &mut Vec::new(),
    ));
    all.ids.get_mut("id").unwrap().number = i32::MAX;
    all.apply(Add { id: id(), producer, participants: vec![part(0)] }, 0, &mut Vec::new()).unwrap();
    assert_eq!(all.joined("id", producer, &[part(0)]), Some(i32::MIN));
    assert!(
        is_newer(i32::MIN, Some(i32::MAX)) && !is_newer(i32::MAX, Some(i32::MIN)) && !is_newer(1, Some(1))
    );
}

#[test]
fn producer_ids_differ_between_coordinators_and_after_a_lost_log() {
    let first = |home, time_ms| {
        let init = Init { id: id(), timeout_ms: 1, current: None, home, limits: None };
        initialized(Transactions::default().apply(init, time_ms, &mut Vec::new())).id
    };
    let ids = BTreeSet::from([
        first(0, 1),
        first(0, 2),
        first(1, 1),
        first(0, i64::MAX),
        first((1 << 14) - 1, i64::MAX),
    ]);
    assert!(ids.len() == 5 && ids.iter().all(|id| *id > TRANSACTIONAL_PRODUCER_IDS), "{ids:?}");
}

#[test]
fn idle_ids_are_forgotten_by_age_and_for_space_but_open_ones_never() {
    let (mut all, participants) =
        (Transactions::default(), (0..TRANSACTION_PARTICIPANTS_MAX as i32).map(part));
    let open = |all: &mut Transactions, id: &str, participants: Vec<PartitionId>, time_ms| {
        let init = Init { id: id.into(), timeout_ms: 1, current: None, home: 0, limits: None };
        let producer = initialized(all.apply(init, time_ms, &mut Vec::new()));
        all.apply(Add { id: id.into(), producer, participants }, time_ms, &mut Vec::new())
    };
    open(&mut all, "idle", Vec::new(), 0).unwrap();
    open(&mut all, "open", vec![part(0)], 0).unwrap();
    let now_ms = TRANSACTIONAL_ID_IDLE_MS + 1;
    let too_many = open(&mut all, "young", participants.clone().chain([part(-1)]).collect(), now_ms);
    assert!(matches!(too_many, Err(Full { limit, .. }) if limit == TRANSACTION_PARTICIPANTS_MAX as u64));
    assert_eq!(all.list().map(|it| it.id.to_string()).collect::<Vec<_>>(), ["open", "young"]);
    let full =
        (0..100).find_map(|id| open(&mut all, &id.to_string(), participants.clone().collect(), now_ms).err());
    assert!(matches!(full, Some(Full { limit: TRANSACTIONS_BYTES_MAX, .. })));
    assert!(all.summary("young").is_none() && all.summary("open").is_some());
    assert!(prost::Message::encoded_len(&all.to_wire().unwrap()) as u64 <= all.bytes);
}

#[test]
fn offsets_count_exactly_if_their_transaction_commits() {
    let mut coordinator = Coordinator::default();
    coordinator.pend(1, 1, 10).unwrap();
    assert_eq!(coordinator.offset(), (None, true));
    coordinator.mark(1, 1, true);
    assert_eq!(coordinator.offset(), (Some(10), false));
    coordinator.pend(1, 2, 20).unwrap();
    coordinator.mark(1, 1, true);
    assert_eq!(coordinator.offset(), (Some(10), true), "a repeated marker");
    coordinator.mark(1, 2, false);
    assert!(matches!(coordinator.pend(1, 2, 30), Err(Concurrent { .. })), "a late permission");
    assert_eq!(coordinator.offset(), (Some(10), false));
}

#[test]
fn of_two_commits_the_one_that_was_accepted_later_counts() {
    for (order, commits, expected) in [
        ([1, 2], [true, true], 20),
        ([2, 1], [true, true], 20),
        ([2, 1], [false, true], 10),
        ([1, 2], [true, false], 10),
    ] {
        let mut coordinator = Coordinator::default();
        coordinator.pend(1, 1, 10).unwrap();
        coordinator.pend(2, 1, 20).unwrap();
        order.into_iter().zip(commits).for_each(|(producer, commit)| coordinator.mark(producer, 1, commit));
        assert_eq!(coordinator.offset(), (Some(expected), false));
        coordinator.pend(1, 2, 30).unwrap();
        coordinator.round(GroupCommand::Commit(commit_of(40))).unwrap();
        coordinator.mark(1, 2, true);
        assert_eq!(coordinator.offset(), (Some(40), false));
    }
}

#[test]
fn a_group_with_pending_offsets_is_not_forgotten() {
    let mut coordinator = Coordinator::default();
    coordinator.round(GroupCommand::Commit(commit_of(5))).unwrap();
    coordinator.pend(1, 1, 10).unwrap();
    let forget = GroupCommand::Forget { group: commit_of(0).group, idle_since_ms: 0 };
    coordinator.round(forget.clone()).unwrap();
    coordinator.mark(1, 1, false);
    assert_eq!(coordinator.offset(), (Some(5), false));
    coordinator.round(forget).unwrap();
    assert_eq!(coordinator.offset(), (None, false));
}

#[test]
fn after_a_loss_no_producer_id_is_used_again_and_unfinished_transactions_end() {
    // The lost commands may have opened transaction 1 of an idle producer, or transaction 2 of the others.
    for (opens, commits, marker) in
        [(false, false, None), (true, false, Some(false)), (true, true, Some(true))]
    {
        let (mut coordinator, old) = Coordinator::start();
        if opens {
            coordinator.add(old, 0).unwrap();
        }
        if commits {
            coordinator.end(old, true, false).unwrap();
        }
        coordinator.pend(77, 1, 10).unwrap();
        coordinator.groups.after_loss(5, 1_700_000_000_000);
        let ending = coordinator.groups.transactions().marker("id");
        assert_eq!(ending.map(|it| (it.producer_id, it.commit)), marker.map(|commit| (old.id, commit)));
        assert!(matches!(coordinator.add(old, 1), Err(ProducerMismatch { .. })));
        coordinator.now_ms = 1_700_000_000_001;
        assert!(initialized(coordinator.init(None)).id > old.id);
        let stable = TransactionRequest::StableOffsets { group: commit_of(0).group, partitions: Vec::new() };
        let context = GroupsContext { topics: &Catalog::default(), now_ms: 0 };
        let reply = TransactionReply::StableOffsets { offsets: Vec::new(), pending: Vec::new() };
        assert_eq!(
            coordinator.groups.plan(GroupRequest::Transaction(stable), &context),
            GroupPlan::Answer(Ok(GroupReply::Transaction(reply)))
        );
    }
}

fn init_within(name: &str, limits: Option<IdLimits>) -> TransactionCommand {
    Init { id: name.into(), timeout_ms: 1, current: None, home: 0, limits }
}

const SMALL: IdLimits = IdLimits { bytes: 4000, retention_ms: 1000 };

#[test]
fn an_id_per_checkpoint_evicts_only_ids_of_the_same_job() {
    let (mut coordinator, producer) = Coordinator::start();
    let checkpoints = (0..100).map(|checkpoint| format!("flink-0-{checkpoint}"));
    for name in ["stopped-0-1".to_owned(), "stopped-0-2".to_owned()].into_iter().chain(checkpoints) {
        coordinator.now_ms += 1;
        coordinator.apply(init_within(&name, Some(SMALL))).unwrap();
    }
    let all = coordinator.groups.transactions();
    assert_eq!(
        ["stopped-0-1", "flink-0-0", "flink-0-90"].map(|id| all.summary(id).is_some()),
        [true, false, true]
    );
    assert!(all.usage().warning().is_some() && all.bytes <= SMALL.bytes);
    coordinator.now_ms += SMALL.retention_ms + 1;
    coordinator.add(producer, 0).unwrap();
    assert_eq!(coordinator.groups.transactions().list().len(), 1, "the others have expired");
}

#[test]
fn commands_of_level_3_evict_the_oldest_id_as_older_releases_do() {
    let mut all = Transactions::default();
    let names = (0..TRANSACTIONS_BYTES_MAX / 1100).map(|number| format!("flink-{number:01000}"));
    for (name, time_ms) in ["other".to_owned()].into_iter().chain(names).zip(0..) {
        all.apply(init_within(&name, None), time_ms, &mut Vec::new()).unwrap();
    }
    assert!(all.summary("other").is_none());
}

#[test]
fn abandoned_transactions_leave_a_reserve_for_existing_ids() {
    let (mut coordinator, existing) = Coordinator::start();
    for number in 0..100 {
        let name = format!("leak-{number}");
        coordinator.now_ms += 1;
        if let Ok(TransactionReply::Initialized { id, producer }) =
            coordinator.apply(init_within(&name, Some(SMALL)))
        {
            coordinator.apply(Add { id, producer, participants: vec![part(0)] }).unwrap();
        }
    }
    coordinator.add(existing, 0).unwrap();
}

#[test]
fn an_age_applies_only_to_its_own_transaction() {
    let (mut coordinator, producer) = Coordinator::start();
    let age = TransactionCommand::Age { id: id(), number: 1, age_ms: 900 };
    coordinator.add(producer, 0).unwrap();
    coordinator.apply(age.clone()).unwrap();
    assert_eq!(coordinator.groups.transactions().age_ms("id"), 900);
    coordinator.end(producer, true, false).unwrap();
    coordinator.complete(1).unwrap();
    coordinator.add(producer, 0).unwrap();
    assert!(coordinator.apply(age).is_err());
    assert_eq!(coordinator.groups.transactions().age_ms("id"), 0);
}
