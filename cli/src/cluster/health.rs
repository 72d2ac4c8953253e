//! `caudal cluster health`.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_client::{Admin, ClusterState, ErrorKind, PartitionState};
use caudal_proto::name::RESERVED;
use serde::Serialize;

use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;

/// The time between two checks. Only problems that both have found are reported.
const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

const EXAMPLES: &str = "Examples:
  caudal cluster health
  caudal cluster health --output json
  caudal cluster health -q || echo 'the cluster is unhealthy'";

/// Check the cluster's health; the exit code is 0 only if there are no problems
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {}

/// A problem of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Problem {
    kind: String,
    subject: String,
    text: String,
}

#[derive(Serialize)]
struct Document {
    healthy: bool,
    problems: Vec<Problem>,
    warnings: Vec<Problem>,
}

/// Problems that do no harm yet. They do not make the command fail, so a script that waits for a healthy cluster need not wait
/// for them.
const WARNINGS: &[&str] = &["disk-nearly-full", "control-rebuilt", "oidc-keys"];

pub(super) async fn run(context: &Context, _: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let (mut cluster, mut partitions, mut problems) = look(&admin).await?;
    if !problems.is_empty() {
        // An election or a new replica is no problem: it takes only a moment.
        tokio::time::sleep(BETWEEN_LOOKS).await;
        let before = std::mem::take(&mut problems);
        (cluster, partitions, problems) = look(&admin).await?;
        keep_lasting(&before, &mut problems);
    }
    let (warnings, problems) = without_harm(problems);
    let count = problems.len() as u64;
    for Problem { kind, subject, text } in warnings.iter().filter(|_| !context.json) {
        context.note(&format!("warning: {kind}: {subject}: {text}"));
    }
    if context.json {
        context.print_json(&Document { healthy: count == 0, problems, warnings })?;
    } else if count == 0 {
        let mut table = Table::facts();
        // Without the brokers' own topics, as in `cluster info`.
        let of_users = partitions.iter().filter(|state| !RESERVED.contains(&state.topic.as_str()));
        let (nodes, all) = (cluster.nodes.len() as u64, of_users.count() as u64);
        table.row([format!("healthy: {}, {}", counted(nodes, "node"), counted(all, "partition"))]);
        context.print_table(&table)?;
    } else {
        let mut table = Table::new(&["problem", "resource", "details"]);
        for problem in problems {
            table.row([problem.kind, problem.subject, problem.text]);
        }
        context.print_table(&table)?;
    }
    match count {
        0 => Ok(()),
        _ => Err(Failure::refused(format!("the cluster is unhealthy: {}", counted(count, "problem")))),
    }
}

/// Keeps only problems that were also found before. There may be thousands while a large topic gets its leaders.
fn keep_lasting(before: &[Problem], problems: &mut Vec<Problem>) {
    fn named(problem: &Problem) -> (&str, &str) {
        (&problem.kind, &problem.subject)
    }
    let before: BTreeSet<(&str, &str)> = before.iter().map(named).collect();
    problems.retain(|problem| before.contains(&named(problem)));
}

/// Separates warnings from problems.
fn without_harm(found: Vec<Problem>) -> (Vec<Problem>, Vec<Problem>) {
    found.into_iter().partition(|problem| WARNINGS.contains(&problem.kind.as_str()))
}

/// The present state of the cluster, and its problems.
async fn look(admin: &Admin) -> Result<(ClusterState, Vec<PartitionState>, Vec<Problem>), Failure> {
    let cluster = admin.cluster_state().await?;
    let partitions = admin.partition_states(None, true).await?;
    let mut problems = problems(&cluster, &partitions);
    add(&mut problems, told(admin).await?);
    Ok((cluster, partitions, problems))
}

fn problem(kind: &str, subject: String, text: impl Into<String>) -> Problem {
    Problem { kind: kind.to_owned(), subject, text: text.into() }
}

/// The problems that brokers have found on themselves.
pub(crate) async fn told(admin: &Admin) -> Result<Vec<caudal_client::Problem>, caudal_client::Error> {
    match admin.problems().await {
        // A broker of an earlier release does not report problems.
        Err(error) if error.kind() == ErrorKind::Unsupported => Ok(Vec::new()),
        told => told,
    }
}

/// Adds the problems that brokers reported, except known ones: that a replica is closed can also be seen in the partition's
/// state.
fn add(problems: &mut Vec<Problem>, told: Vec<caudal_client::Problem>) {
    for one in told {
        let known = |problem: &Problem| problem.kind == one.kind && problem.subject == one.subject;
        if problems.iter().any(known) {
            continue;
        }
        let subject = match one.subject.is_empty() {
            true => format!("node {}", one.node_id),
            false => format!("{} on node {}", one.subject, one.node_id),
        };
        problems.push(Problem { kind: one.kind, subject, text: one.text });
    }
}

/// All problems, brokers first. States that an administrator has requested (draining, moving) are listed too, because they are
/// not the normal state.
fn problems(cluster: &ClusterState, partitions: &[PartitionState]) -> Vec<Problem> {
    let mut problems = Vec::new();
    if cluster.control_leader.is_none() {
        let text = "there is no controller: topics cannot be created or changed until a majority of the voters is up";
        problems.push(problem("no-leader", "the control partition".to_owned(), text));
    }
    for node in &cluster.nodes {
        let subject = format!("node {}", node.node_id);
        if !node.up {
            problems.push(problem(
                "node-down",
                subject.clone(),
                format!("{} is not responding", node.peer_address),
            ));
        }
        let mut up = cluster.nodes.iter().filter(|other| other.up && other.node_id != node.node_id);
        if node.up
            && !node.address.is_empty()
            && let Some(other) = up.find(|other| other.address == node.address)
        {
            let text = format!(
                "advertises {}, the same address as node {}: set a unique grpc.advertise on each broker",
                node.address, other.node_id
            );
            problems.push(problem("same-address", subject.clone(), text));
        }
        if node.removing {
            problems.push(problem("node-removing", subject, "its replicas are moving to other nodes"));
        } else if node.draining {
            let leads = match node.leaders {
                0 => "it leads no partitions".to_owned(),
                some => format!(
                    "it still leads {} until another replica can take over",
                    counted(u64::from(some), "partition")
                ),
            };
            problems.push(problem(
                "node-draining",
                subject,
                format!("{leads}; no new replicas are assigned to it"),
            ));
        }
    }
    for state in partitions {
        let subject = format!("{}:{}", state.topic, state.partition);
        if !state.closed.is_empty() {
            problems.push(problem("closed", subject.clone(), state.closed.clone()));
        }
        if state.leader_node.is_none() {
            problems.push(problem(
                "no-leader",
                subject.clone(),
                "a majority of its replicas must be up to elect a leader",
            ));
            continue;
        }
        let behind = state.replicas.iter().filter(|replica| !replica.in_step);
        for replica in behind {
            let text = format!("the replica on node {} is out of sync or not responding", replica.node_id);
            problems.push(problem("behind", subject.clone(), text));
        }
        if !state.moving_to.is_empty() {
            let to = super::topic_partition::numbers(&state.moving_to);
            problems.push(problem("moving", subject, format!("its replicas are moving to nodes {to}")));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use caudal_client::{NodeState, ReplicaState};

    use super::*;

    fn node(node_id: i32) -> NodeState {
        NodeState {
            node_id,
            address: String::new(),
            peer_address: "h:7172".into(),
            rack: String::new(),
            up: true,
            draining: false,
            removing: false,
            leaders: 0,
            replicas: 0,
        }
    }

    fn cluster(nodes: Vec<NodeState>) -> ClusterState {
        ClusterState { cluster_id: "c".into(), control_leader: Some(1), node_id: 1, nodes }
    }

    fn partition(in_step: &[bool]) -> PartitionState {
        let replicas = (1..).zip(in_step).map(|(node_id, in_step)| ReplicaState {
            node_id,
            replica_id: node_id as u64,
            voter: true,
            in_step: *in_step,
        });
        PartitionState {
            topic: "t".into(),
            partition: 3,
            leader_node: Some(1),
            leader_epoch: 6,
            replicas: replicas.collect(),
            high_watermark: 0,
            moving_to: Vec::new(),
            closed: String::new(),
        }
    }

    fn kinds(cluster: &ClusterState, partitions: &[PartitionState]) -> Vec<String> {
        problems(cluster, partitions).into_iter().map(|problem| problem.kind).collect()
    }

    #[test]
    fn two_brokers_that_run_must_not_advertise_one_address() {
        let at = |id, up, address: &str| NodeState { up, address: address.into(), ..node(id) };
        let nodes = vec![at(1, true, "a:1"), at(2, true, "a:1"), at(3, false, "b:1"), at(4, true, "b:1")];
        let kinds: Vec<_> = problems(&cluster(nodes), &[]).into_iter().map(|found| found.kind).collect();
        assert_eq!(kinds, ["same-address", "same-address", "node-down"]);
    }

    #[test]
    fn a_cluster_in_which_all_is_well_has_no_problem() {
        assert_eq!(kinds(&cluster(vec![node(1), node(2)]), &[partition(&[true, true])]), [] as [&str; 0]);
    }

    #[test]
    fn only_what_was_so_twice_is_told_as_it_is_now() {
        let found = |kind, subject: &str, text| problem(kind, subject.to_owned(), text);
        let before =
            [found("behind", "t:1", "node 2"), found("no-leader", "t:2", ""), found("closed", "t:3", "")];
        let mut problems =
            vec![found("behind", "t:1", "node 3"), found("behind", "t:2", ""), found("no-leader", "t:3", "")];
        keep_lasting(&before, &mut problems);
        assert_eq!(problems, [found("behind", "t:1", "node 3")]);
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
            let node = NodeState { draining: true, leaders, ..node(1) };
            problems(&cluster(vec![node]), &[]).remove(0).text
        };
        assert!(text(35).starts_with("it still leads 35 partitions"));
        assert!(text(0).starts_with("it leads no partitions"));
    }

    #[test]
    fn each_thing_that_is_not_well_is_named() {
        let down = NodeState { up: false, ..node(2) };
        let draining = NodeState { draining: true, ..node(3) };
        let gone = ClusterState { control_leader: None, ..cluster(vec![node(1), down, draining]) };
        let leaderless = PartitionState { leader_node: None, ..partition(&[false]) };
        let moving = PartitionState { moving_to: vec![1, 4], ..partition(&[true]) };
        let closed = PartitionState { closed: "damaged".into(), ..partition(&[true]) };
        let states = [partition(&[true, false]), leaderless, moving, closed];
        assert_eq!(
            kinds(&gone, &states),
            ["no-leader", "node-down", "node-draining", "behind", "no-leader", "moving", "closed"]
        );
    }
}
