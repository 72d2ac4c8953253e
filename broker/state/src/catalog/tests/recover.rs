//! Replicas that lost synced entries.

use caudal_broker_base::ids::{Index, Offset, PartitionId, Term};
use caudal_broker_log::Voters;

use super::*;
use crate::recovery::{Condition, Evidence, Recovery, RecoverySpec, ReplicaReport};

/// A topic with one partition: its replicas 5, 6 and 7 are on the nodes 2, 3 and 4 of four.
fn with_topic() -> (Control, PartitionId) {
    let mut control = Control::with_brokers(4);
    let created = control.create_with("t", |topic| topic.replicas = Some(3)).0.unwrap();
    (control, PartitionId { topic: created.id, partition: 0 })
}

fn seats(pairs: &[(i32, u64)]) -> Vec<(NodeId, ReplicaId)> {
    pairs.iter().map(|(node, replica)| (NodeId(*node), ReplicaId(*replica))).collect()
}

fn report(replica: u64, condition: Condition, last: (u64, u64), next_offset: i64) -> ReplicaReport {
    ReplicaReport {
        replica: ReplicaId(replica),
        condition,
        term: Term(last.0 + 1),
        last_index: Index(last.1),
        last_term: Term(last.0),
        log_start: Offset(3),
        next_offset: Offset(next_offset),
        missing_offsets: 0,
        missing_entries: 0,
        has_damage: false,
        is_held: false,
        is_end_certain: false,
        voters: Voters { voters: vec![5, 6, 7], ..Voters::default() },
    }
}

fn evidence(reports: Vec<ReplicaReport>, down: &[i32]) -> Evidence {
    Evidence { reports, down: down.iter().copied().map(NodeId).collect(), ..Evidence::default() }
}

fn plan(control: &Control, evidence: &Evidence) -> Result<(Recovery, RecoverySpec), Refusal> {
    control.catalog.plan_recovery("t", 0, &|_| evidence.clone())
}

#[test]
fn a_lost_replica_is_replaced_on_its_broker_and_by_nobody_twice() {
    let (mut control, id) = with_topic();
    assert!(control.catalog.is_to_be_replaced(id, ReplicaId(6)));
    let replace = |replica: u64| Command::Replace { partition: id, replica: ReplicaId(replica) };
    assert_eq!(control.catalog.apply(replace(6)).1.len(), 1);
    let placement = control.catalog.placement(id).unwrap();
    let renewed = seats(&[(2, 5), (3, 8), (4, 7)]);
    assert_eq!((placement.wanted(), placement.moved), (&renewed[..], true));
    assert_eq!(placement.all().collect::<Vec<_>>(), renewed, "the old one is not heard any more");
    assert_eq!(control.catalog.apply(replace(6)).1, [], "it is not wanted by now");
    assert!(!control.catalog.is_to_be_replaced(id, ReplicaId(6)));
    let replicas = [5, 8, 7].map(ReplicaId).to_vec();
    control.catalog.apply(Command::FinishMove { partition: id, replicas });
    let after = control.catalog.placement(id).unwrap();
    assert_eq!((after.replicas, after.moving), (renewed, None));
}

#[test]
fn a_broker_that_lost_its_replica_of_the_control_partition_gets_another_one_once() {
    let (mut control, _) = with_topic();
    let member = control.catalog.members().next().unwrap().clone();
    let known = said(1, "host1:7171");
    assert!(!control.catalog.is_outdated(&known));
    let ask = |control: &mut Control| {
        control.ask(Request::ReplaceControl { said: known.clone(), lost: member.control });
        control.catalog.member(member.id).unwrap().control
    };
    // It returns with a newer release.
    control.ask(Request::RegisterNode(NewMember { level: 3, ..known.clone() }));
    assert_eq!((ask(&mut control), control.catalog.level()), (member.control, LEVEL));
    let new = ask(&mut control);
    assert_eq!(new, ReplicaId(8), "above all that were given");
    assert_eq!(ask(&mut control), new, "asked twice, done once");
    let topic = control.catalog.topic_by_id(PartitionId::CONTROL.topic).unwrap();
    assert!(topic.partitions[0].all().any(|seat| seat == (member.id, new)));
    let created = control.create_with("u", |topic| topic.replicas = Some(1)).0.unwrap();
    let placement = control.catalog.placement(PartitionId { topic: created.id, partition: 0 }).unwrap();
    assert_eq!(placement.replicas[0].1, ReplicaId(9));
    let stranger = Request::ReplaceControl { said: said(77, "host1:7171"), lost: member.control };
    assert!(matches!(control.ask(stranger).0, Reply::Done(Err(Refusal::InvalidArgument { .. }))));
}

#[test]
fn a_replica_that_a_move_brought_is_replaced_in_the_move() {
    let (mut control, id) = with_topic();
    let to = [1, 3, 4].map(NodeId).to_vec();
    control.ask(Request::MovePartition {
        topic: "t".into(),
        partition: 0,
        to,
        rate: None,
        validate_only: false,
    });
    control.catalog.apply(Command::Replace { partition: id, replica: ReplicaId(8) });
    let placement = control.catalog.placement(id).unwrap();
    assert_eq!(placement.wanted(), seats(&[(1, 9), (3, 6), (4, 7)]));
    assert_eq!(placement.replicas, seats(&[(2, 5), (3, 6), (4, 7)]));
    control.catalog.apply(Command::Replace { partition: id, replica: ReplicaId(5) });
    assert_eq!(control.catalog.placement(id).unwrap(), placement, "that one goes anyway");
}

#[test]
fn on_a_broker_that_is_removed_a_lost_replica_is_replaced_only_where_a_move_waits_for_it() {
    let remove = || Request::RemoveNode { node: NodeId(3), validate_only: false };
    let (mut still, id) = with_topic();
    still.ask(remove());
    assert!(!still.catalog.is_to_be_replaced(id, ReplicaId(6)), "it goes");
    let (mut moves, id) = with_topic();
    let to = [1, 3, 4].map(NodeId).to_vec();
    moves.ask(Request::MovePartition {
        topic: "t".into(),
        partition: 0,
        to,
        rate: None,
        validate_only: false,
    });
    moves.ask(remove());
    assert!(moves.catalog.is_to_be_replaced(id, ReplicaId(6)), "the move ends with it, and then it goes");
}

#[test]
fn a_recovery_is_refused_while_a_majority_is_intact_or_may_be() {
    let (control, _) = with_topic();
    let whole = |replica| report(replica, Condition::Whole, (6, 20), 10);
    let led = Evidence { leader: Some(NodeId(3)), ..Evidence::default() };
    assert!(matches!(plan(&control, &led), Err(Refusal::MajorityIntact { .. })));
    let two = evidence(vec![whole(5), whole(7)], &[3]);
    assert!(matches!(plan(&control, &two), Err(Refusal::MajorityIntact { .. })));
    let unheard = evidence(vec![whole(5)], &[3]);
    assert!(matches!(plan(&control, &unheard), Err(Refusal::Unheard { node: NodeId(4), .. })));
    let mut joint = evidence(vec![whole(5), whole(7)], &[3]);
    for report in &mut joint.reports {
        report.voters.voters_outgoing = vec![6, 8, 9];
    }
    assert!(plan(&control, &joint).is_ok(), "both halves must agree");
}

/// The replica has received the leader's snapshot, but none of the entries after it.
#[test]
fn a_recovery_resumes_after_a_log_start_that_is_beyond_the_kept_entries() {
    let (control, _) = with_topic();
    let log_start = Offset(5_000_000);
    let kept = ReplicaReport { log_start, ..report(6, Condition::Whole, (7, 15), 8) };
    let lost = report(5, Condition::LostEnd, (6, 20), 4);

    let (recovery, spec) = plan(&control, &evidence(vec![lost, kept], &[4])).unwrap();
    assert_eq!((recovery.lost_from, recovery.known_end), (log_start, log_start));
    assert_eq!(spec.resume_at, Offset(6_000_000));
}

#[test]
fn a_recovery_goes_on_from_the_best_and_gives_no_lost_offset_again() {
    let (mut control, id) = with_topic();
    let lost = report(5, Condition::LostEnd, (6, 20), 10);
    let newest = report(6, Condition::Whole, (7, 15), 8);
    let mut known = evidence(vec![lost, newest], &[4]);
    known.told = Some((Term(9), Offset(40)));
    let (recovery, spec) = plan(&control, &known).unwrap();
    assert_eq!((recovery.node, recovery.replica), (NodeId(3), Some(ReplicaId(6))), "the newest term counts");
    assert_eq!(
        (recovery.log_start, recovery.lost_from, recovery.known_end),
        (Offset(3), Offset(8), Offset(40))
    );
    assert!(recovery.resume_at.0 >= 1_000_040);
    assert_eq!(recovery.replicas[2].condition, None, "node 4 does not answer");
    assert_eq!(recovery.to, [3, 2, 1].map(NodeId), "the best, then who had one, then another");
    assert_eq!(spec.term, Term(10_009));

    let command = Command::Recover(spec.clone());
    assert_eq!(Command::decode(&command.encode()).unwrap(), command);
    assert_eq!(control.catalog.apply(command).0, Reply::Done(Ok(())));
    let placement = control.catalog.placement(id).unwrap();
    assert_eq!(placement.replicas, seats(&[(3, 8)]));
    assert_eq!(placement.wanted(), seats(&[(3, 8), (2, 9), (1, 10)]));
    let successor = placement.successor.unwrap();
    assert_eq!(
        (successor.replica, successor.of, successor.term),
        (ReplicaId(8), Some(ReplicaId(6)), Term(10_009))
    );
    assert_eq!(Catalog::restore(&control.catalog.snapshot()).unwrap(), control.catalog);
    let again = control.catalog.apply(Command::Recover(spec));
    assert!(
        matches!(again, (Reply::Done(Err(Refusal::InvalidArgument { .. })), deltas) if deltas.is_empty())
    );
    let replicas = [8, 9, 10].map(ReplicaId).to_vec();
    control.catalog.apply(Command::FinishMove { partition: id, replicas });
    assert_eq!(control.catalog.placement(id).unwrap().successor, None);
}

#[test]
fn a_recovery_without_any_log_begins_empty_behind_everything_known() {
    let (control, _) = with_topic();
    let gone = |replica| report(replica, Condition::LostLog, (0, 0), 0);
    let (recovery, spec) = plan(&control, &evidence(vec![gone(5), gone(6)], &[4])).unwrap();
    assert_eq!((recovery.replica, spec.of, recovery.to[0]), (None, None, NodeId(2)));
    assert_eq!(recovery.log_start, recovery.resume_at);
    let few = evidence(vec![report(6, Condition::Whole, (6, 20), 10)], &[1, 2, 4]);
    assert_eq!(plan(&control, &few).unwrap().0.to, [NodeId(3)], "never an even number");
}

#[test]
fn a_replica_that_never_received_a_log_is_not_taken_over() {
    let (control, _) = with_topic();
    let empty = ReplicaReport { voters: Voters::default(), ..report(5, Condition::Whole, (0, 0), 0) };
    assert_eq!(plan(&control, &evidence(vec![empty], &[3, 4])).unwrap().1.of, None);
}

#[test]
fn a_recovery_does_not_keep_the_log_of_a_replica_that_a_move_has_deleted() {
    let (mut control, id) = with_topic();
    let to = vec![NodeId(4)];
    control.ask(Request::MovePartition {
        topic: "t".into(),
        partition: 0,
        to,
        rate: None,
        validate_only: false,
    });
    control.catalog.apply(Command::FinishMove { partition: id, replicas: vec![ReplicaId(7)] });
    assert_eq!(control.catalog.placement(id).unwrap().replicas, seats(&[(4, 7)]));

    let outdated = evidence(vec![report(5, Condition::Whole, (6, 20), 10)], &[4]);
    let (recovery, spec) = plan(&control, &outdated).unwrap();
    assert_eq!(spec.of, None);
    assert_eq!((recovery.lost_from, recovery.known_end), (Offset(0), Offset(10)));
    assert_eq!(spec.term, Term(10_007));
}

#[test]
fn a_controller_that_knows_no_term_continues_above_the_previous_recovery() {
    let (mut control, id) = with_topic();
    let nothing = evidence(Vec::new(), &[2, 3, 4]);
    let (_, first) = plan(&control, &Evidence { told: Some((Term(70), Offset(0))), ..nothing }).unwrap();

    // The command of an earlier release has no floor, and must have the effect that it had then.
    let mut replayed = control.catalog.clone();
    replayed.apply(Command::Recover(RecoverySpec { term_floor: Term(0), ..first.clone() }));
    assert_eq!(replayed.placement(id).unwrap().term_floor, Term(0));

    control.catalog.apply(Command::Recover(first));
    control.catalog.apply(Command::StartMove { partition: id, to: vec![NodeId(2)], rate: None });
    let replicas = control.catalog.placement(id).unwrap().wanted().iter().map(|(_, id)| *id).collect();
    control.catalog.apply(Command::FinishMove { partition: id, replicas });
    control.catalog = Catalog::restore(&control.catalog.snapshot()).unwrap();
    assert_eq!(control.catalog.placement(id).unwrap().successor, None);

    let (_, second) = plan(&control, &evidence(Vec::new(), &[2])).unwrap();
    assert_eq!(second.term, Term(20_070));
}

#[test]
fn damaged_logs_are_held_before_the_command_and_kept_after_it() {
    let (mut control, id) = with_topic();
    control.catalog.apply(Command::UseLevel(LEVEL));
    let damaged = |replica, last, is_held, is_end_certain| ReplicaReport {
        has_damage: true,
        is_held,
        is_end_certain,
        ..report(replica, Condition::Damaged, (6, last), last as i64)
    };
    let with = |first, second| evidence(vec![first, second], &[1, 4]);

    let (waiting, _) =
        plan(&control, &with(damaged(5, 30, true, true), damaged(6, 20, false, true))).unwrap();
    assert_eq!(waiting.waits_for, Some(NodeId(3)));

    // One certain end is no majority, so the stopped broker may have later records.
    let (skipping, _) =
        plan(&control, &with(damaged(5, 30, true, true), damaged(6, 20, true, false))).unwrap();
    assert_eq!(skipping.resume_at, Offset(1_000_030));

    let (recovery, spec) =
        plan(&control, &with(damaged(5, 30, true, true), damaged(6, 20, true, true))).unwrap();
    assert_eq!((recovery.waits_for, recovery.resume_at), (None, Offset(30)));
    control.catalog.apply(Command::Recover(spec));
    let placement = control.catalog.placement(id).unwrap();
    assert_eq!((placement.wanted(), &placement.cancelled), (&seats(&[(2, 8)])[..], &seats(&[(3, 9)])));
}
