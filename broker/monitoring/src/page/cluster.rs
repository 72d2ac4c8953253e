//! Metrics of brokers, replicas, elections, and connections to other brokers.

use std::fmt;

use caudal_broker_node::{Led, ShardStats};
use caudal_broker_runtime::health::demotion::CAUSES;
use caudal_broker_runtime::views::problems::ProblemKind;
use caudal_broker_runtime::views::usage;
use caudal_proto::peer::Class;

use super::{Sums, Writer, f, labelled};
use crate::monitor::RunningBroker;

pub(super) fn write(broker: &RunningBroker, stats: &[ShardStats], writer: &mut Writer<'_>) -> fmt::Result {
    let views = &broker.views;
    let catalog = views.catalog();
    writer.one(&f::NODES, catalog.members().len() as f64)?;
    writer.family(&f::NODE_UP, |samples| {
        let mut others = catalog.members().filter(|member| Some(member.id) != views.node());
        others.try_for_each(|member| {
            let up = f64::from(u8::from(views.is_up(member.id)));
            samples.add(&[("node", member.id.to_string())], up)
        })
    })?;
    let assessment = views.demotion.assessment();
    let causes = CAUSES.iter().map(|(cause, name, _)| (*name, f64::from(*cause == assessment.own.cause())));
    labelled(writer, &f::DEMOTED, "reason", &causes.collect())?;
    let count = |cause| assessment.others.values().filter(|it| it.cause() == cause).count() as f64;
    let causes = CAUSES.iter().map(|(cause, name, _)| (*name, count(*cause)));
    labelled(writer, &f::DEMOTED_PEERS, "reason", &causes.collect())?;
    writer.one(&f::FAULTY_LINKS, assessment.links.len() as f64)?;
    writer.one(&f::CONTROL_LEADER, f64::from(u8::from(views.leads_control())))?;
    // An isolated broker would count every partition of the others.
    let offline = if views.leads_control() { views.offline_partitions() } else { 0 };
    writer.one(&f::OFFLINE, offline as f64)?;
    // This updates the warnings, so it precedes the problems.
    let budgets = usage::measure(views, stats);
    let used = budgets.iter().map(|usage| (usage.budget.name, usage.used as f64));
    labelled(writer, &f::BUDGET_USED, "budget", &used.collect())?;
    let limits = budgets.iter().map(|usage| (usage.budget.name, usage.limit as f64));
    labelled(writer, &f::BUDGET_LIMIT, "budget", &limits.collect())?;
    problems(broker, writer)?;
    let scrub = views.scrub.progress();
    writer.one(&f::SCRUB_READ, scrub.bytes_ever as f64)?;
    writer.one(&f::SCRUB_DAMAGE, scrub.damaged_ever as f64)?;
    replicas(stats, writer)?;
    peers(broker, writer)
}

/// Each kind has a sample from the start, so that alerts see the first increase.
fn problems(broker: &RunningBroker, writer: &mut Writer<'_>) -> fmt::Result {
    let mut counts: Sums = ProblemKind::ALL.iter().map(|kind| (kind.name(), 0.0)).collect();
    for problem in broker.views.problems.all() {
        *counts.entry(problem.kind.name()).or_default() += 1.0;
    }
    labelled(writer, &f::PROBLEMS, "kind", &counts)
}

fn replicas(stats: &[ShardStats], writer: &mut Writer<'_>) -> fmt::Result {
    let sum = |read: &dyn Fn(&ShardStats) -> u64| stats.iter().map(read).sum::<u64>() as f64;
    let states = Sums::from([
        ("live", sum(&|shard| shard.live)),
        ("opening", sum(&|shard| shard.opening)),
        ("closed", sum(&|shard| shard.closed)),
    ]);
    labelled(writer, &f::REPLICAS, "state", &states)?;
    let led = |is: &dyn Fn(&Led) -> bool| sum(&|shard| shard.led.iter().filter(|led| is(led)).count() as u64);
    writer.one(&f::LEADERS, led(&|led| led.serves))?;
    writer.one(&f::LEADERLESS, sum(&|shard| shard.leaderless))?;
    writer.one(&f::UNDER_REPLICATED, led(&|led| led.followers.iter().any(|follower| !follower.in_step)))?;
    writer.one(&f::ELECTIONS_BEGUN, sum(&|shard| shard.elections.begun))?;
    writer.one(&f::ELECTIONS_WON, sum(&|shard| shard.elections.won))?;
    writer.one(&f::ELECTIONS_LOST, sum(&|shard| shard.elections.lost))
}

fn peers(broker: &RunningBroker, writer: &mut Writer<'_>) -> fmt::Result {
    let queues = broker.transport.queues();
    let by_class = |read: &dyn Fn(&caudal_broker_runtime::net::peers::QueueReading) -> usize| {
        let each = queues.iter().flat_map(|peer| {
            peer.classes.iter().map(|(class, reading)| (peer.node.to_string(), name(*class), read(reading)))
        });
        each.collect::<Vec<_>>()
    };
    for (family, samples) in [
        (&f::PEER_CONNECTIONS, by_class(&|reading| reading.connected)),
        (&f::PEER_ENVELOPES, by_class(&|reading| reading.envelopes)),
        (&f::PEER_BYTES, by_class(&|reading| reading.bytes)),
    ] {
        writer.family(family, |written| {
            samples.iter().try_for_each(|(node, class, value)| {
                written.add(&[("node", node.as_str()), ("class", class)], *value as f64)
            })
        })?;
    }
    writer.family(&f::PEER_DROPPED, |samples| {
        queues
            .iter()
            .try_for_each(|peer| samples.add(&[("node", peer.node.to_string())], peer.dropped as f64))
    })?;
    let dropped: u64 = broker.mailboxes.iter().map(|mailbox| mailbox.backlog().dropped).sum();
    writer.one(&f::BACKLOG_DROPPED, dropped as f64)
}

/// The label of a class.
fn name(class: Class) -> &'static str {
    match class {
        Class::Unspecified | Class::Control => "control",
        Class::Answers => "answers",
        Class::Appends => "appends",
        Class::Bulk => "bulk",
    }
}
