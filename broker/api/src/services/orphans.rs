//! Removes the members that a crashed broker held for its `Consume` streams, so that their partitions do not wait for the session
//! timeout (ADR 88).
//!
//! Only a process that is known to have exited counts. A silent one may still send records, so its sessions must expire.

use std::collections::BTreeSet;
use std::time::Duration;

use caudal_broker_base::ids::PartitionId;
use futures_util::future::join_all;
use tokio::time::sleep;

use crate::RequestContext;
use crate::groups::{MemberHost, coordinator};
use crate::limits::{DEAD_CHECK_MS, ORPHAN_WAIT_MS, ORPHANS_AT_ONCE};
use crate::topics::coordinators;

/// Searches each partition of groups once after this broker begins to lead it, and once after each exit. Never returns.
pub(super) async fn run(context: RequestContext) {
    let mut exited = BTreeSet::new();
    let mut searched = BTreeSet::new();
    loop {
        sleep(Duration::from_millis(DEAD_CHECK_MS)).await;

        let reported = exited_hosts(&context);
        if !reported.is_subset(&exited) {
            sleep(Duration::from_millis(ORPHAN_WAIT_MS)).await;
            searched.clear();
        }
        exited = &reported & &exited_hosts(&context);

        let views = &context.views;
        let is_led = |home: &PartitionId| views.leader(*home).0 == views.node();
        searched.retain(is_led);
        let mut due = Vec::from_iter(coordinators::partitions(views));
        due.retain(|home| is_led(home) && !searched.contains(home));

        let outcomes = join_all(due.iter().map(|home| remove_orphans(&context, *home, &exited))).await;
        searched.extend(due.into_iter().zip(outcomes).filter_map(|(home, is_done)| is_done.then_some(home)));
    }
}

fn exited_hosts(context: &RequestContext) -> BTreeSet<MemberHost> {
    let processes = context.about.directory.exited_processes();
    processes.into_iter().map(|(node, boot)| MemberHost::new(node, boot)).collect()
}

/// Returns `false` if it must be repeated.
async fn remove_orphans(context: &RequestContext, home: PartitionId, exited: &BTreeSet<MemberHost>) -> bool {
    let Ok(mut groups) = coordinator::list(context, home).await else { return false };
    groups.retain(|summary| summary.members > 0);

    let here = context.member_host();
    let has_exited = |host: MemberHost| exited.contains(&host) || (host.node == here.node && host != here);
    let mut orphans = Vec::new();
    for summary in &groups {
        // This fails if the group has been deleted, or has another coordinator.
        for (member, _) in context.member_ids(&summary.group).await.unwrap_or_default() {
            if MemberHost::of_member(&member).is_some_and(has_exited) {
                orphans.push((&summary.group, member));
            }
        }
    }

    let mut removed = 0;
    for some in orphans.chunks(ORPHANS_AT_ONCE) {
        let mut leaving = Vec::new();
        for (group, member) in some {
            leaving.push(context.leave_group(group, member.clone(), false));
        }
        removed += join_all(leaving).await.into_iter().flatten().count();
    }

    if removed > 0 {
        tracing::info!(
            members = removed,
            "removed the consumers of a broker that has exited from their groups"
        );
    }
    removed == orphans.len()
}
