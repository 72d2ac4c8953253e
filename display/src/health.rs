//! The problems of a cluster, as `caudal cluster health` and the console list them.

use caudal_proto::v1;
use serde::Serialize;

use crate::counted::counted;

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

/// The problems of the brokers. States that an administrator has requested (draining, moving) are listed too, because they are
/// not the normal state.
pub fn of_brokers(controller: Option<i32>, nodes: &[v1::NodeDescription]) -> Vec<Problem> {
    let mut problems = Vec::new();
    if controller.is_none() {
        let text = "there is no controller: topics cannot be created or changed until a majority of the voters is up";
        problems.push(problem("no-leader", "the control partition".to_owned(), text));
    }
    for node in nodes {
        let subject = format!("node {}", node.node_id);
        if !node.up {
            problems.push(problem(
                "node-down",
                subject.clone(),
                format!("{} is not responding", node.peer_address),
            ));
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
pub fn of_partition(state: &v1::PartitionState) -> Vec<Problem> {
    let mut problems = Vec::new();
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
        return problems;
    }
    let behind = state.replicas.iter().filter(|replica| !replica.in_step);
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
