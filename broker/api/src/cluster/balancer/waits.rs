//! The name, the text and the remedy of each cause for which the balancer waits. Status, health and metrics share them.

use caudal_broker_base::ids::{NodeId, TopicId};
use caudal_broker_node::balancer::limits::{DISK_FILL_PERCENT, DISK_HIGH_PERCENT};
use caudal_broker_node::balancer::{Cause, Status, Wait};
use caudal_broker_runtime::views::Views;
use caudal_broker_state::Catalog;
use caudal_display::counted::counted;
use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use caudal_proto::v1;

/// The replication factor of `__groups` in a cluster with enough brokers.
const GROUP_REPLICAS: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Only the status shows it.
    Routine,
    /// A warning of `cluster health` that needs no action.
    Notice,
    /// A warning that needs an operator. No cause that balancing alone can have is more severe.
    Warning,
    /// The cluster is unhealthy.
    Problem,
}

/// The public name of a wait, and its severity.
pub fn classify(wait: &Wait) -> (&'static str, Severity) {
    match wait.cause {
        Cause::MassOutage => ("mass-outage", Severity::Problem),
        Cause::NoTarget(_) => ("no-target", Severity::Problem),
        Cause::NoTargetForGroups => ("groups-under-replicated", Severity::Problem),
        Cause::ControlVoters(_) => ("control-voters", Severity::Problem),
        Cause::Paused if wait.partitions > 0 => ("repair-paused", Severity::Problem),
        Cause::NoLeader => ("no-quorum", Severity::Warning),
        Cause::Stalled | Cause::SlowTarget(_) => ("move-stalled", Severity::Warning),
        Cause::ManualMode(_) => ("repair-disabled", Severity::Warning),
        Cause::DiskFull(_) => ("disk-unrelieved", Severity::Warning),
        Cause::NoSpace(_) => ("no-space", Severity::Notice),
        Cause::Paused => ("balancer-paused", Severity::Notice),
        Cause::BrokerDown(_) => ("repair-pending", Severity::Notice),
        Cause::Settling => ("settling", Severity::Routine),
    }
}

pub(super) fn condition(cause: Cause) -> String {
    match cause {
        Cause::NoLeader => "replicas cannot move without a leader and a quorum".to_owned(),
        Cause::MassOutage => "too many brokers are down for automatic repair and balancing".to_owned(),
        Cause::NoTarget(node) => format!("no broker can take the replicas of node {node}"),
        Cause::NoTargetForGroups => "__schemas or __groups has fewer than three replicas".to_owned(),
        Cause::ControlVoters(node) => {
            format!("node {node} cannot leave while it votes in the control partition")
        }
        Cause::Stalled => "copying has made no progress for a minute".to_owned(),
        Cause::SlowTarget(node) => format!("node {node} copies too slowly to catch up with the producers"),
        Cause::ManualMode(node) => {
            format!("node {node} is down, and manual mode does not recreate its replicas")
        }
        Cause::Paused => "the balancer is paused".to_owned(),
        Cause::BrokerDown(node) => format!("node {node} is down"),
        Cause::DiskFull(node) => {
            format!("the disk of node {node} is over {DISK_HIGH_PERCENT}% full, and no move can relieve it")
        }
        Cause::NoSpace(node) => {
            format!("balancing would fill the disk of node {node} beyond {DISK_FILL_PERCENT}%")
        }
        Cause::Settling => "balancing waits for the cluster to be stable for a minute".to_owned(),
    }
}

/// What to do about partitions without a quorum. A broker that was replaced cannot simply be started.
fn quorum_remedy(catalog: &Catalog, wait: &Wait) -> String {
    let replicas = wait.example.and_then(|id| catalog.placement_of(id)).into_iter().flat_map(|it| it.all());
    let mut replaced = replicas.filter_map(|(node, _)| Some((node, catalog.member(node)?.replaced_by?)));
    match replaced.next() {
        Some((old, new)) => format!(
            "node {old} was replaced by node {new}; start any other brokers that are down, and see `caudal cluster \
             recover` if its disk is lost"
        ),
        None => "start their brokers, or see `caudal cluster recover` if their data is lost".to_owned(),
    }
}

/// Names the brokers for which a voter of the control partition waits.
fn voter_remedy(catalog: &Catalog, status: &Status) -> String {
    let stays = |node| catalog.member(node).is_some_and(|member| !member.is_leaving());
    let down = status.brokers.iter().filter(|it| it.down_ms.is_some() && stays(it.node));
    let down: Vec<String> = down.map(|it| format!("node {}", it.node)).collect();
    match down.is_empty() {
        true => "if this persists, check the network between the brokers".to_owned(),
        false => format!("it waits until {} returns or is removed, or a broker is added", down.join(" or ")),
    }
}

fn remedy(catalog: &Catalog, status: &Status, wait: &Wait) -> String {
    let remaining = wait.remaining_ms.filter(|ms| *ms > 0);
    let when = remaining.map_or("shortly".to_owned(), |ms| format!("in {}", show_duration(ms.cast_signed())));
    match wait.cause {
        Cause::NoLeader => quorum_remedy(catalog, wait),
        Cause::MassOutage => {
            "start or replace them, or run `caudal cluster remove` for those that will not return".to_owned()
        }
        Cause::NoTarget(_) => "add, start or undrain a broker, or free disk space; `caudal cluster remove --cancel` stops a removal".to_owned(),
        Cause::NoTargetForGroups => {
            "they are added once three brokers are up, undrained and not full, unless the balancer is paused"
                .to_owned()
        }
        Cause::ControlVoters(_) => voter_remedy(catalog, status),
        Cause::Stalled => {
            "check the disks and the network of the brokers in `caudal cluster move-status`".to_owned()
        }
        Cause::SlowTarget(_) => {
            "check its disk and network, reduce the writes, or choose another broker with `caudal cluster move`"
                .to_owned()
        }
        Cause::ManualMode(node) => format!("if it will not return, run `caudal cluster remove {node}`"),
        Cause::Paused => "run `caudal cluster balancer resume`".to_owned(),
        Cause::BrokerDown(_) => format!("unless it returns, the repair of its replicas begins {when}"),
        Cause::DiskFull(_) => {
            "add a broker or disk space, reduce retention, or unpin its partitions".to_owned()
        }
        Cause::NoSpace(_) => "add disk space if it should take its full share".to_owned(),
        Cause::Settling => format!("the next plan is due {when}"),
    }
}

/// The broker for which the balancer waits, if only its link to the controller is broken. Starting it would not help.
fn behind_broken_link(views: &Views, catalog: &Catalog, wait: &Wait) -> Option<NodeId> {
    let is_cut_off = |node: &NodeId| !views.is_up(*node) && views.is_running(*node);
    match wait.cause {
        Cause::BrokerDown(node) | Cause::ManualMode(node) | Cause::NoTarget(node) => {
            Some(node).filter(is_cut_off)
        }
        Cause::NoLeader => catalog.placement_of(wait.example?)?.all().map(|(node, _)| node).find(is_cut_off),
        _ => None,
    }
}

pub(super) fn describe(views: &Views, catalog: &Catalog, status: &Status, wait: &Wait) -> v1::BalancerWait {
    let example =
        wait.example.and_then(|id| Some(format!("{}:{}", catalog.topic_by_id(id.topic)?.name, id.partition)));
    let scope = match (example, wait.partitions) {
        (None, _) => String::new(),
        (Some(name), ..=1) => format!(" ({name})"),
        (Some(name), count) => format!(" ({count} partitions, such as {name})"),
    };
    let text = match behind_broken_link(views, catalog, wait) {
        Some(node) if matches!(wait.cause, Cause::BrokerDown(_)) => {
            format!("the controller cannot reach node {node}{scope}: {}", remedy(catalog, status, wait))
        }
        Some(node) => format!("the controller cannot reach node {node}{scope}: repair the link between them"),
        None => format!("{}{scope}: {}", condition(wait.cause), remedy(catalog, status, wait)),
    };
    let (kind, severity) = classify(wait);
    v1::BalancerWait {
        kind: kind.to_owned(),
        text,
        needs_operator: severity >= Severity::Warning,
        partitions: wait.partitions,
        remaining_ms: wait.remaining_ms,
    }
}

/// Adds the controller's problems and warnings to a health report.
pub(in crate::cluster) fn report(
    node_id: i32,
    views: &Views,
    status: &Status,
    report: &mut v1::ListProblemsResponse,
) {
    let problem = |kind, text| v1::Problem { node_id, kind, subject: "the balancer".to_owned(), text };
    let catalog = &views.catalog();
    let groups = missing_group_replicas(catalog);
    for wait in status.waits.iter().filter(|wait| wait.cause != Cause::NoTargetForGroups).chain(&groups) {
        let v1::BalancerWait { kind, text, .. } = describe(views, catalog, status, wait);
        match classify(wait).1 {
            Severity::Routine => {}
            Severity::Notice | Severity::Warning => report.warnings.push(problem(kind, text)),
            Severity::Problem => report.problems.push(problem(kind, text)),
        }
    }
    if status.remaining_bytes() > 0 {
        let text = format!(
            "{} running and {} queued, with {} left to copy: see `caudal cluster balancer status`",
            counted(status.moves.len() as u64, "move"),
            status.queued_moves,
            show_size(status.remaining_bytes())
        );
        report.warnings.push(problem("balancer-moving".to_owned(), text));
    }
}

/// Read from the catalog, so that the cluster is not healthy between the arrival of a third broker and the next pass.
fn missing_group_replicas(catalog: &Catalog) -> Option<Wait> {
    let has_brokers = catalog.members().filter(|it| !it.is_leaving()).count() >= GROUP_REPLICAS;
    let topics =
        [TopicId::GROUPS, TopicId::SCHEMAS].map(|id| catalog.topic_by_id(id).filter(|_| has_brokers));
    let mut short = topics
        .into_iter()
        .flatten()
        .flat_map(|topic| topic.placements())
        .filter(|(_, it)| it.wanted().len() < GROUP_REPLICAS);
    let example = Some(short.next()?.0);
    Some(Wait {
        cause: Cause::NoTargetForGroups,
        partitions: short.count() as u64 + 1,
        example,
        remaining_ms: None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_node::demotion::{Assessment, LinkFault};

    use super::*;

    #[test]
    fn a_broker_behind_a_broken_link_is_not_called_down() {
        let views = Views::new(1);
        let wait =
            Wait { cause: Cause::BrokerDown(NodeId(3)), partitions: 1, example: None, remaining_ms: None };
        let text = || describe(&views, &Catalog::default(), &Status::default(), &wait).text;
        assert!(text().starts_with("node 3 is down"), "{}", text());
        let links = [((NodeId(1), NodeId(3)), LinkFault::Silent)].into();
        views.demotion.publish(Arc::new(Assessment { links, ..Assessment::default() }));
        assert!(text().starts_with("the controller cannot reach node 3"), "{}", text());
    }
}
