//! `caudal cluster health`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use caudal_client::Admin;
use caudal_client::administration::cluster::{ClusterDescription, FormatLevel};
use caudal_client::administration::topics::{PartitionScope, PartitionState, ReplicaState};
use caudal_display::health::{self, Problem};
use caudal_proto::name::RESERVED;
use caudal_proto::v1;
use caudal_transfer::backup::{UnfinishedRestore, unfinished_restores};
use serde::Serialize;

use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;

/// The time between two checks. A problem that both have found is reported.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

/// If each of this many checks finds other problems, those of the last one are reported.
const LOOKS_MAX: usize = 5;

const EXAMPLES: &str = "Examples:
  caudal cluster health
  caudal cluster health --output json
  caudal cluster health -q || echo 'the cluster is unhealthy'";

/// Check the cluster's health; the exit code is 0 only if there are no problems
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {}

#[derive(Serialize)]
struct Document {
    healthy: bool,
    problems: Vec<Problem>,
    warnings: Vec<Problem>,
    notes: Vec<Problem>,
}

pub(super) async fn run(context: &Context, _: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let (mut cluster, mut partitions, mut problems) = look(&admin).await?;
    // An election or a new replica is no problem: it takes only a moment. But a replacement has another problem in each of its
    // steps, so only a check that finds none at all shows that the cluster is healthy.
    for _ in 1..LOOKS_MAX {
        if problems.iter().all(Problem::is_warning) {
            break;
        }
        tokio::time::sleep(BETWEEN_LOOKS).await;
        let before = std::mem::take(&mut problems);
        (cluster, partitions, problems) = look(&admin).await?;
        if keep_lasting(&before, &mut problems) {
            break;
        }
    }
    let notes: Vec<Problem> = problems.extract_if(.., |problem| problem.is_note()).collect();
    let (mut warnings, problems) = without_harm(problems);
    if cluster.nodes.iter().all(|node| node.up) {
        warnings.extend(inactive_level(cluster.format_level));
    }
    if problems.is_empty() {
        warnings.extend(restore_warnings(&admin).await);
    }
    let count = problems.len() as u64;
    for Problem { kind, subject, text, .. } in warnings.iter().filter(|_| !context.json) {
        context.note(&format!("warning: {kind}: {subject}: {text}"));
    }
    for [kind, subjects, text] in rows(&notes).iter().filter(|_| !context.json) {
        context.note(&format!("note: {kind}: {subjects}: {text}"));
    }
    if context.json {
        context.print_json(&Document { healthy: count == 0, problems, warnings, notes })?;
    } else if count == 0 {
        let mut table = Table::facts();
        // Without the brokers' own topics, as in `cluster info`.
        let of_users = partitions.iter().filter(|state| !RESERVED.contains(&state.topic.as_str()));
        let (nodes, all) = (cluster.nodes.len() as u64, of_users.count() as u64);
        table.row([format!("healthy: {}, {}", counted(nodes, "node"), counted(all, "partition"))]);
        context.print_table(&table)?;
    } else {
        let mut table = Table::new(&["problem", "resource", "details"]);
        for row in rows(&problems) {
            table.row(row);
        }
        context.print_table(&table)?;
    }
    match count {
        0 => Ok(()),
        _ => Err(Failure::refused(format!("the cluster is unhealthy: {}", counted(count, "problem")))),
    }
}

/// A row for each problem. Partitions that have the same one, as after the loss of a broker, share a row.
fn rows(problems: &[Problem]) -> Vec<[String; 3]> {
    let (mut groups, mut positions) = (Vec::<Vec<&Problem>>::new(), BTreeMap::new());
    for problem in problems {
        let is_shared = problem.is_note() || matches!(&*problem.kind, "no-leader" | "behind" | "moving");
        let key = (&problem.kind, &problem.text, (!is_shared).then_some(groups.len()));
        let position = *positions.entry(key).or_insert(groups.len());
        match groups.get_mut(position) {
            Some(group) => group.push(problem),
            None => groups.push(vec![problem]),
        }
    }
    let row = |group: Vec<&Problem>| [group[0].kind.clone(), health::subjects(&group), group[0].text.clone()];
    groups.into_iter().map(row).collect()
}

fn inactive_level(FormatLevel { active, supported, .. }: FormatLevel) -> Option<Problem> {
    let text = format!(
        "level {active} is active, and every broker supports {supported}: once you no longer need to \
         downgrade, run `caudal cluster upgrade`. Until then, a queue without delays delivers a job before its delivery \
         time, new topics keep their replication factor when the cluster grows, and webhooks and requests with \
         Idempotency-Key are not deduplicated"
    );
    (active < supported).then(|| health::warning("format-level", "cluster".to_owned(), text))
}

/// Describing topics can wait for brokers that are down, so only an otherwise healthy cluster is checked.
async fn restore_warnings(admin: &Admin) -> Vec<Problem> {
    let warning = |UnfinishedRestore { topic, resume }| {
        let text = format!(
            "its restore has not finished, so consumers may miss records: if `caudal backup restore` is no longer \
             running, repeat it with {resume}"
        );
        health::warning("restore-unfinished", topic, text)
    };
    // A warning must not change the exit code, even if it cannot be checked.
    match unfinished_restores(admin).await {
        Ok(found) => found.into_iter().map(warning).collect(),
        Err(error) => vec![health::warning(
            "unchecked",
            "restores".to_owned(),
            format!("cannot describe the topics: {error}"),
        )],
    }
}

/// Returns whether a problem was also found before, and then keeps only such ones. There may be thousands while a large topic
/// gets its leaders.
fn keep_lasting(before: &[Problem], problems: &mut Vec<Problem>) -> bool {
    fn named(problem: &Problem) -> (&str, &str) {
        (&problem.kind, &problem.subject)
    }
    let before: BTreeSet<(&str, &str)> = before.iter().map(named).collect();
    let has_lasting =
        problems.iter().any(|problem| !problem.is_warning() && before.contains(&named(problem)));
    if has_lasting {
        problems.retain(|problem| before.contains(&named(problem)));
    }
    has_lasting
}

/// Separates warnings from problems.
fn without_harm(found: Vec<Problem>) -> (Vec<Problem>, Vec<Problem>) {
    found.into_iter().partition(Problem::is_warning)
}

/// The present state of the cluster, and its problems.
async fn look(admin: &Admin) -> Result<(ClusterDescription, Vec<PartitionState>, Vec<Problem>), Failure> {
    let cluster = admin.describe_cluster().await?;
    let partitions = admin.partition_states(PartitionScope::All).await?;
    let mut problems = problems(&cluster, &partitions);
    let reported = admin.problem_report().await?;
    health::add_reported(&mut problems, reported.problems.into_iter().map(to_wire));
    problems.extend(health::reported_warnings(reported.warnings.into_iter().map(to_wire)));
    health::remove_unreliable(&mut problems);
    health::add_pending(&mut problems, reported.pending.into_iter().map(to_wire));
    Ok((cluster, partitions, problems))
}

/// An offset or a size in a table. Without a leader, the responding broker has only an outdated value, or 0.
pub(crate) fn if_led(leader: Option<i32>, value: impl Display) -> String {
    leader.map_or("?".to_owned(), |_| value.to_string())
}

/// For commands that list the offsets of partitions.
pub(crate) fn warn_of_leaderless(context: &Context, partitions: usize) {
    if partitions > 0 && !context.json {
        context.note(&format!(
            "warning: no leader is known for {}, whose offsets and sizes are unknown: see `caudal cluster health`",
            counted(partitions as u64, "partition")
        ));
    }
}

fn to_wire(one: caudal_client::administration::cluster::Problem) -> v1::Problem {
    v1::Problem { node_id: one.node_id, kind: one.kind, subject: one.subject, text: one.text }
}

/// The problems and notes that show in the state of the brokers and partitions.
fn problems(cluster: &ClusterDescription, partitions: &[PartitionState]) -> Vec<Problem> {
    let nodes = cluster.nodes.iter().map(|node| v1::NodeDescription {
        node_id: node.node_id,
        address: node.address.clone(),
        peer_address: node.peer_address.clone(),
        rack: node.rack.clone(),
        up: node.up,
        draining: node.draining,
        removing: node.removing,
        leaders: node.leaders,
        replicas: node.replicas,
        replaced_by: node.replaced_by,
        ..Default::default()
    });
    let replica = |replica: &ReplicaState| v1::ReplicaState {
        node_id: replica.node_id,
        replica_id: replica.replica_id,
        voter: replica.voter,
        in_step: replica.in_step,
    };
    let partitions = partitions.iter().map(|state| v1::PartitionState {
        topic: state.topic.clone(),
        partition: state.partition,
        leader_node: state.leader_node,
        leader_epoch: state.leader_epoch,
        replicas: state.replicas.iter().map(replica).collect(),
        high_watermark: state.high_watermark,
        // Automatic balancing is not a problem.
        moving_to: if state.is_balancing() { Vec::new() } else { state.moving_to.clone() },
        closed: state.closed.clone(),
        ..Default::default()
    });
    let nodes: Vec<_> = nodes.collect();
    let partitions: Vec<_> = partitions.collect();
    let mut found = health::of_cluster(cluster.control_leader, &nodes, &partitions);
    found.extend(health::single_replicas(&nodes, &partitions));
    found
}

#[cfg(test)]
mod tests {
    use caudal_client::administration::cluster::{MoveReason, NodeState};
    use caudal_display::health::problem;

    use super::*;

    fn node(node_id: i32) -> NodeState {
        let mut node = NodeState::default();
        (node.node_id, node.peer_address, node.up) = (node_id, "h:7172".into(), true);
        node
    }

    fn down(node_id: i32) -> NodeState {
        let mut node = node(node_id);
        node.up = false;
        node
    }

    fn draining(node_id: i32) -> NodeState {
        let mut node = node(node_id);
        node.draining = true;
        node
    }

    fn cluster(nodes: Vec<NodeState>) -> ClusterDescription {
        let mut cluster = ClusterDescription::default();
        (cluster.control_leader, cluster.node_id, cluster.nodes) = (Some(1), 1, nodes);
        cluster
    }

    fn partition(in_step: &[bool]) -> PartitionState {
        let mut state = crate::cluster::layout::partition_on(&[1, 2, 3][..in_step.len()]);
        for (replica, in_step) in state.replicas.iter_mut().zip(in_step) {
            replica.in_step = *in_step;
        }
        state
    }

    fn kinds(cluster: &ClusterDescription, partitions: &[PartitionState]) -> Vec<String> {
        problems(cluster, partitions).into_iter().map(|problem| problem.kind).collect()
    }

    #[test]
    fn two_brokers_that_run_must_not_advertise_one_address() {
        let at = |id, up, address: &str| {
            let mut node = node(id);
            (node.up, node.address) = (up, address.into());
            node
        };
        let nodes = vec![at(1, true, "a:1"), at(2, true, "a:1"), at(3, false, "b:1"), at(4, true, "b:1")];
        let kinds: Vec<_> = problems(&cluster(nodes), &[]).into_iter().map(|found| found.kind).collect();
        assert_eq!(kinds, ["same-address", "same-address", "node-down"]);
    }

    #[test]
    fn a_cluster_in_which_all_is_well_has_no_problem() {
        assert_eq!(kinds(&cluster(vec![node(1), node(2)]), &[partition(&[true, true])]), [] as [&str; 0]);
    }

    #[test]
    fn a_move_for_automatic_balancing_is_not_a_problem() {
        let mut state = partition(&[true, true]);
        (state.moving_to, state.move_reason) = (vec![1, 3], Some(MoveReason::Balance));
        assert_eq!(kinds(&cluster(vec![node(1), node(2), node(3)]), &[state]), [] as [&str; 0]);
    }

    #[test]
    fn only_what_was_so_twice_is_told_as_it_is_now() {
        let found = |kind, subject: &str, text| problem(kind, subject.to_owned(), text);
        let before =
            [found("behind", "t:1", "node 2"), found("no-leader", "t:2", ""), found("closed", "t:3", "")];
        let mut problems =
            vec![found("behind", "t:1", "node 3"), found("behind", "t:2", ""), found("no-leader", "t:3", "")];
        assert!(keep_lasting(&before, &mut problems));
        assert_eq!(problems, [found("behind", "t:1", "node 3")]);
    }

    #[test]
    fn a_problem_that_turns_into_another_one_is_not_dropped() {
        let warning = || health::warning("single-voter", "node 1".to_owned(), "");
        let before = [problem("closed", "t:0 on node 2".to_owned(), ""), warning()];
        let mut problems = vec![problem("moving", "t:0".to_owned(), ""), warning()];
        assert!(!keep_lasting(&before, &mut problems));
        assert_eq!(problems.len(), 2);
    }

    #[test]
    fn a_disk_that_is_nearly_full_warns_and_a_full_one_is_a_problem() {
        let found = |kind| vec![problem(kind, "/data on node 1".to_owned(), "")];
        let (warnings, problems) = without_harm([found("disk-nearly-full"), found("disk-full")].concat());
        assert_eq!((warnings, problems), (found("disk-nearly-full"), found("disk-full")));
    }

    #[test]
    fn a_drained_broker_says_what_it_still_leads() {
        let text = |leaders| {
            let mut node = draining(1);
            node.leaders = leaders;
            problems(&cluster(vec![node]), &[]).remove(0).text
        };
        assert!(text(35).starts_with("it still leads 35 partitions"));
        assert!(text(0).starts_with("it leads no partitions"));
    }

    #[test]
    fn a_dead_broker_takes_one_row_and_its_unavailable_partitions_another() {
        let mut nodes = cluster(vec![down(1), node(2), node(3)]);
        let mut replicated = partition(&[false, true, true]);
        replicated.leader_node = Some(2);
        let sole = (0..5).map(|number| {
            let mut state = partition(&[false]);
            (state.partition, state.leader_node) = (number, None);
            state
        });
        let partitions: Vec<_> = vec![replicated; 7].into_iter().chain(sole).collect();

        let found = problems(&nodes, &partitions);
        assert_eq!(found.len(), 7, "JSON names every unavailable partition");
        let [down, unavailable, note] = &rows(&found)[..] else { panic!("{found:?}") };
        assert_eq!(note[..2], ["single-replica", "t"]);
        assert_eq!(down[2], "h:7172 is not responding: 7 partitions under-replicated, 5 unavailable");
        assert_eq!(unavailable[..2], ["no-leader", "t:0, t:1, t:2 and 2 more"]);
        assert!(unavailable[2].ends_with("start node 1"), "{unavailable:?}");

        nodes.nodes[0].replaced_by = Some(3);
        let replaced = rows(&problems(&nodes, &partitions));
        assert!(replaced[0][2].starts_with("it was replaced by node 3"), "{replaced:?}");
        assert!(
            replaced[1][2].contains("cluster recover") && !replaced[1][2].contains("start"),
            "{replaced:?}"
        );
    }

    #[test]
    fn each_thing_that_is_not_well_is_named() {
        let mut gone = cluster(vec![node(1), down(2), draining(3)]);
        gone.control_leader = None;
        let mut leaderless = partition(&[false]);
        leaderless.leader_node = None;
        let mut moving = partition(&[true]);
        moving.moving_to = vec![1, 4];
        let mut closed = partition(&[true]);
        closed.closed = "damaged".into();
        let states = [partition(&[true, false, false]), leaderless, moving, closed];
        assert_eq!(
            kinds(&gone, &states),
            [
                "no-leader",
                "node-down",
                "node-draining",
                "behind",
                "no-leader",
                "moving",
                "closed",
                "single-replica"
            ]
        );
    }
}
