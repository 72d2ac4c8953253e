//! Runs the broker's [`Monitor`](caudal_broker_node::demotion::Monitor), and publishes its assessment.

mod reporting;

use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_node::Input;
use caudal_broker_node::demotion::limits::STEP_MS;
use caudal_broker_node::demotion::{LinkFault, Observation, Standing, is_hung};
use caudal_broker_shard::ShardInput;
use tokio::time::sleep;

pub use self::reporting::{CAUSES, cause_name, explain};
use crate::mail::mailbox::{Mail, Mailbox};
use crate::net::accepting::ClientSockets;
use crate::net::peers::{MissingLinks, Probers, Transport, dial};
use crate::views::Views;
use crate::views::isolation::is_isolated;
use crate::views::problems::ProblemKind;

/// How often a hung broker rejects the connections that the kernel has queued.
const REJECTIONS_PER_STEP: u32 = 5;

/// Never returns. `may_withdraw` is `cluster.demotion`.
pub async fn watch(views: &Views, transport: &Arc<Transport>, mailboxes: &[Mailbox], may_withdraw: bool) {
    let mut probers = Probers::default();
    let mut missing_links = MissingLinks::default();
    loop {
        let observed = observe(views, transport, may_withdraw);
        let assessment = Arc::new(transport.monitor.lock().step(&observed));
        probers.follow_membership(transport);

        // Act before logging, because the log may be on the hung disk.
        let previous = views.demotion.publish(Arc::clone(&assessment));
        if assessment.verdict != previous.verdict {
            for mailbox in mailboxes {
                let input = Input::Verdict(Box::new(assessment.verdict.clone()));
                mailbox.post(&mut vec![Mail::Input(Box::new(ShardInput::Machine(input)))]);
            }
        }
        if views.redirects_clients() {
            // Readers that already wait for an election, or on a follower, must learn that they need another broker.
            for view in views.all().iter().filter(|view| view.state().leader != views.node()) {
                view.watching().for_each(|shard| view.wake(shard));
            }
        }
        let hung = assessment.others.iter().filter(|(_, standing)| is_hung(**standing));
        transport.set_hung(hung.map(|(node, _)| *node).collect());

        views.isolation.note(observed.is_isolated);
        reporting::report(&views.problems, &observed, &previous, &assessment);
        let is_reachable = |node: NodeId| {
            let ends = (node.min(observed.node), node.max(observed.node));
            views.is_up(node) && assessment.links.get(&ends).is_none_or(|fault| *fault == LinkFault::Slow)
        };
        let missing = missing_links.check(&transport.queues(), is_reachable, transport.now_ms());
        views.problems.replace(ProblemKind::LinksMissing, missing);
        wait_for_next_step(transport.client_sockets(), assessment.own).await;
    }
}

/// Meanwhile, a hung broker disconnects its clients, which would otherwise wait for their request timeouts.
async fn wait_for_next_step(sockets: &ClientSockets, own: Standing) {
    let step = Duration::from_millis(STEP_MS);
    if is_hung(own) {
        for _ in 0..REJECTIONS_PER_STEP {
            sockets.suspend();
            sleep(step / REJECTIONS_PER_STEP).await;
        }
    } else {
        sockets.resume();
        sleep(step).await;
    }
}

fn observe(views: &Views, transport: &Transport, may_withdraw: bool) -> Observation {
    let directory = transport.directory();
    let membership = directory.membership();
    let node = membership.node.unwrap_or_default();
    let peers = membership.nodes.keys().copied().filter(|peer| *peer != node);
    let mut unresolved = transport.unreached();
    unresolved.retain(|_, contact| dial::is_unresolved(&contact.address));
    Observation {
        node,
        peers: peers.collect(),
        unresolved: unresolved.into_keys().collect(),
        shards: views.demotion.symptoms(),
        controller: views.reported_leader(PartitionId::CONTROL).0.filter(|node| views.is_up(*node)),
        revision: views.catalog().revision(),
        is_isolated: is_isolated(views),
        is_disk_full: views.problems.text_of(ProblemKind::DiskFull).is_some(),
        is_disk_nearly_full: views.problems.text_of(ProblemKind::DiskNearlyFull).is_some(),
        may_withdraw,
    }
}
