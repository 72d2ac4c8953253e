//! Describes demotions to operators.

use caudal_broker_node::demotion::{Assessment, DemotionCause, Observation, Standing};

use crate::views::problems::{ProblemKind, Problems};

/// Each cause with its public name, and what it means.
pub const CAUSES: [(DemotionCause, &str, &str); 9] = [
    (
        DemotionCause::DiskHung,
        "disk-hung",
        "its writes are blocked; check its disk (dmesg), which may be frozen or unreachable",
    ),
    (
        DemotionCause::StaleMetadata,
        "stale-metadata",
        "its metadata is outdated, so it rejects logins and writes; check its link to the controller",
    ),
    (
        DemotionCause::Starved,
        "starved",
        "its threads pause repeatedly; check its CPU limit, its memory and other processes",
    ),
    (
        DemotionCause::BrokenLink,
        "broken-link",
        "a link to another broker does not work; check the network between them",
    ),
    (
        DemotionCause::SlowReplication,
        "slow-replication",
        "its records take seconds to reach their followers; check its network bandwidth",
    ),
    (
        DemotionCause::Isolated,
        "isolated",
        "it cannot reach a majority of the cluster; check the other brokers and the network",
    ),
    (
        DemotionCause::DiskStalled,
        "disk-stalled",
        "its syncs take seconds or do not complete; its volume is overloaded or hung",
    ),
    (DemotionCause::DiskFull, "disk-full", "its disk is full; free disk space"),
    (
        DemotionCause::ClockApart,
        "clock-apart",
        "its clock differs from the cluster's; check its time synchronisation",
    ),
];

/// `None` if the broker is not demoted.
pub fn cause_name(standing: Standing) -> Option<&'static str> {
    CAUSES.iter().find(|(cause, ..)| *cause == standing.cause()).map(|(_, name, _)| *name)
}

/// The cause and what to do; `None` if the broker is not demoted.
pub fn explain(standing: Standing) -> Option<String> {
    let (_, name, meaning) = CAUSES.iter().find(|(cause, ..)| *cause == standing.cause())?;
    if standing.is_recovering && standing.cause() == DemotionCause::DiskStalled {
        // An overloaded volume is in this state between any two of its slow syncs.
        return Some(format!(
            "{name}: a recent sync took seconds; the broker returns by itself if that does not recur"
        ));
    }
    if standing.is_recovering {
        return Some(format!(
            "{name}: the symptom has ended, and the broker returns by itself if it stays stable"
        ));
    }
    Some(format!("{name}: {meaning}"))
}

pub(super) fn report(
    problems: &Problems,
    observed: &Observation,
    previous: &Assessment,
    current: &Assessment,
) {
    // The other causes have log lines of their own.
    if current.own != previous.own {
        match explain(current.own).filter(|_| current.own.is_withdrawn) {
            Some(text) => tracing::warn!("this broker is demoted: {text}"),
            None if previous.own.is_withdrawn => {
                tracing::info!("this broker accepts leaderships and clients again")
            }
            None => {}
        }
    }

    let text = if current.verdict.waives_confirmation {
        Some(
            "there is no controller and the disk is nearly full, so retention and compaction use this broker's last known \
             settings, which may be outdated: restore its contact with the controller",
        )
    } else {
        observed.any_shard(|shard| shard.is_expiry_waiting).then_some(
            "retention and compaction wait until the controller confirms the topics' settings, so the disk can fill up: \
             restore this broker's contact with the controller",
        )
    };
    problems.note(ProblemKind::RetentionUnconfirmed, "", text.map(str::to_owned));
}
