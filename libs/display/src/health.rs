//! The problems of a cluster, as `caudal cluster health` and the console list them.

use std::collections::{BTreeMap, BTreeSet};

use caudal_proto::v1;
use serde::Serialize;

use crate::counted::counted;

/// The kind of the notes of [`single_replicas`].
const SINGLE_REPLICA: &str = "single-replica";

/// The internal topics, whose replicas the controller adds by itself.
const MANAGED_TOPICS: [&str; 3] = ["__control", "__groups", "__schemas"];

/// A line names this many of the subjects that have the same problem.
const SUBJECTS_NAMED_MAX: usize = 3;

/// A problem of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// For scripts, such as `node-down`.
    pub kind: String,
    /// The broker, partition or directory that has the problem.
    pub subject: String,
    /// The problem and its effect.
    pub text: String,
    #[serde(skip)]
    warning: bool,
}

impl Problem {
    /// Whether it does no harm yet. A script that waits for a healthy cluster need not wait for such a problem.
    pub fn is_warning(&self) -> bool {
        self.warning || matches!(&*self.kind, "disk-nearly-full" | "control-rebuilt" | "oidc-keys")
    }

    /// Whether it may be intended, and is therefore listed apart from the warnings.
    pub fn is_note(&self) -> bool {
        self.kind == SINGLE_REPLICA
    }
}

/// A problem with these fields.
pub fn problem(kind: &str, subject: String, text: impl Into<String>) -> Problem {
    Problem { kind: kind.to_owned(), subject, text: text.into(), warning: false }
}

/// A warning with these fields.
pub fn warning(kind: &str, subject: String, text: impl Into<String>) -> Problem {
    Problem { warning: true, ..problem(kind, subject, text) }
}

/// The warnings that brokers reported.
pub fn reported_warnings(reported: impl IntoIterator<Item = v1::Problem>) -> Vec<Problem> {
    let mut found = Vec::new();
    add_reported(&mut found, reported);
    found.into_iter().map(|one| Problem { warning: true, ..one }).collect()
}

/// Adds the problems that brokers reported, except known ones: that a replica is closed can also be seen in the partition's
/// state.
pub fn add_reported(problems: &mut Vec<Problem>, reported: impl IntoIterator<Item = v1::Problem>) {
    for one in reported {
        let known = |problem: &Problem| problem.kind == one.kind && problem.subject == one.subject;
        if problems.iter().any(known) {
            continue;
        }
        let subject = match one.subject.is_empty() {
            true => format!("node {}", one.node_id),
            false => format!("{} on node {}", one.subject, one.node_id),
        };
        problems.push(problem(&one.kind, subject, one.text));
    }
}

/// Adds the replicas that are not known to be healthy yet, unless there is another problem. That one is usually their cause, and
/// makes the cluster unhealthy anyway.
pub fn add_pending(problems: &mut Vec<Problem>, pending: impl IntoIterator<Item = v1::Problem>) {
    if !problems.iter().all(Problem::is_warning) {
        return;
    }
    for one in pending {
        let subject = match (&*one.kind, &*one.subject) {
            (_, "") => format!("node {}", one.node_id),
            // As for a replica that its leader reports.
            ("behind", _) => one.subject,
            _ => format!("{} on node {}", one.subject, one.node_id),
        };
        problems.push(problem(&one.kind, subject, one.text));
    }
}

/// If the responding broker has a fault, removes the problems for which it would blame the others.
pub fn remove_unreliable(problems: &mut Vec<Problem>) {
    if problems.iter().any(|problem| problem.kind == "partial-view") {
        problems.retain(|problem| !matches!(&*problem.kind, "no-leader" | "behind" | "no-answer"));
    }
}

/// The problems that show in the state of the brokers and partitions.
pub fn of_cluster(
    controller: Option<i32>,
    nodes: &[v1::NodeDescription],
    partitions: &[v1::PartitionState],
) -> Vec<Problem> {
    let down: Down<'_> = nodes.iter().filter(|node| !node.up).map(|node| (node.node_id, node)).collect();
    let mut problems = Vec::new();
    if controller.is_none() {
        let text = "there is no controller: topics cannot be created or changed until a majority of the voters is up";
        problems.push(problem("no-leader", "the control partition".to_owned(), text));
    }
    problems.extend(of_brokers(nodes, |node| outage(node, partitions)));
    problems.extend(partitions.iter().flat_map(|state| of_partition(state, &down)));
    problems
}

/// One note for each topic that has a partition with a single replica, if the cluster has enough brokers for three. That may be
/// intended, so it is neither a problem nor a warning.
pub fn single_replicas(nodes: &[v1::NodeDescription], partitions: &[v1::PartitionState]) -> Vec<Problem> {
    let staying = nodes.iter().filter(|node| !node.removing && node.replaced_by.is_none());
    if staying.count() < 3 {
        return Vec::new();
    }
    let mut topics = BTreeSet::new();
    for state in partitions.iter().filter(|state| !MANAGED_TOPICS.contains(&state.topic.as_str())) {
        // During a move, the list has both the old and the new replicas.
        let replicas = if state.moving_to.is_empty() { state.replicas.len() } else { state.moving_to.len() };
        if replicas == 1 {
            topics.insert(&state.topic);
        }
    }
    let text = "with one replica, records are unavailable while their broker is down, and are lost with its disk: to add \
                replicas, run `caudal topic replicate TOPIC`";
    topics.into_iter().map(|topic| warning(SINGLE_REPLICA, topic.clone(), text)).collect()
}

/// The subjects of problems that share a line: `a, b, c and 2 more`.
pub fn subjects(problems: &[&Problem]) -> String {
    let named: Vec<&str> = problems.iter().take(SUBJECTS_NAMED_MAX).map(|it| &*it.subject).collect();
    match problems.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// The brokers that are down, by node id.
type Down<'a> = BTreeMap<i32, &'a v1::NodeDescription>;

/// Describes a broker that is down, and whether data is unavailable because of it.
fn outage(node: &v1::NodeDescription, partitions: &[v1::PartitionState]) -> String {
    let what = match node.replaced_by {
        Some(successor) => format!("it was replaced by node {successor}"),
        None => format!("{} is not responding", node.peer_address),
    };
    let own = partitions.iter().filter(|state| state.replicas.iter().any(|it| it.node_id == node.node_id));
    let (available, unavailable): (Vec<_>, Vec<_>) = own.partition(|state| state.leader_node.is_some());
    let available = counted(available.len() as u64, "partition");
    format!("{what}: {available} under-replicated, {} unavailable", unavailable.len())
}

/// Why a partition has no leader, and what to do.
fn unavailability(state: &v1::PartitionState, down: &Down<'_>) -> String {
    let has_voters = state.replicas.iter().any(|replica| replica.voter);
    let voters: Vec<_> = state.replicas.iter().filter(|replica| replica.voter || !has_voters).collect();
    let absent = voters.iter().filter_map(|replica| down.get(&replica.node_id).copied());
    let (replaced, stopped): (Vec<_>, Vec<_>) = absent.partition(|node| node.replaced_by.is_some());
    let list = |nodes: &[&v1::NodeDescription], word| {
        let ids: BTreeSet<i32> = nodes.iter().map(|node| node.node_id).collect();
        ids.iter().map(|id| format!("node {id}")).collect::<Vec<_>>().join(word)
    };
    if !replaced.is_empty() && 2 * replaced.len() >= voters.len() {
        let lost = list(&replaced, " and ");
        format!(
            "unavailable: it needs the replaced {lost}; if that data is lost, see `caudal cluster recover`"
        )
    } else if stopped.is_empty() {
        "unavailable: a majority of its replicas must be up to elect a leader".to_owned()
    } else {
        format!(
            "unavailable: a majority of its replicas must be up to elect a leader; start {}",
            list(&stopped, " or ")
        )
    }
}

/// The problems of the brokers. States that an administrator has requested (draining, moving) are listed too, because they are
/// not the normal state.
fn of_brokers(
    nodes: &[v1::NodeDescription],
    outage: impl Fn(&v1::NodeDescription) -> String,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for node in nodes {
        let subject = format!("node {}", node.node_id);
        if !node.up {
            problems.push(problem("node-down", subject.clone(), outage(node)));
        }
        let mut up = nodes.iter().filter(|other| other.up && other.node_id != node.node_id);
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
    problems
}

/// The problems of a partition.
fn of_partition(state: &v1::PartitionState, down: &Down<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let subject = format!("{}:{}", state.topic, state.partition);
    if !state.closed.is_empty() {
        problems.push(problem("closed", subject.clone(), state.closed.clone()));
    }
    if state.leader_node.is_none() {
        problems.push(problem("no-leader", subject, unavailability(state, down)));
        return problems;
    }
    // The line of a broker that is down counts its replicas.
    let behind =
        state.replicas.iter().filter(|replica| !replica.in_step && !down.contains_key(&replica.node_id));
    for replica in behind {
        let text = format!("the replica on node {} is out of sync or not responding", replica.node_id);
        problems.push(problem("behind", subject.clone(), text));
    }
    if !state.moving_to.is_empty() {
        let to = state.moving_to.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
        problems.push(problem("moving", subject, format!("its replicas are moving to nodes {to}")));
    }
    problems
}
