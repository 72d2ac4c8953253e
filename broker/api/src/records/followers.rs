//! Follower fetching (KIP-392): which replica a consumer with a rack reads from, and what a follower serves.
//!
//! # Invariants
//! * A follower serves only committed records.
//! * Only the leader may say that an offset is out of range, or that records are damaged. Whenever a follower cannot serve a
//!   read, it fails with `NotLeader`.

use caudal_broker_base::ids::{NodeId, Offset};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_log::Visibility;
use caudal_broker_runtime::views::partition_view::PartitionView;

use super::poll::Item;
use super::reading::Readable;
use crate::RequestContext;
use crate::topics::locate;

/// The brokers in a consumer's rack.
pub enum Nearby {
    /// This broker is one of them.
    Here,
    /// The others that are up and serve as followers.
    Others(Vec<NodeId>),
}

impl RequestContext {
    /// `None` unless follower fetching is on. An isolated broker does not know which replicas are in sync, so it is off there.
    pub fn nearby(&self, rack: &str) -> Option<Nearby> {
        let directory = &self.about.directory;
        if rack.is_empty() || !directory.me().follower_fetching || self.redirects_clients() {
            return None;
        }
        let (catalog, mut others) = (self.views.catalog(), Vec::new());
        for member in catalog.members().filter(|member| member.rack.as_deref() == Some(rack)) {
            if self.views.standing(member.id).is_withdrawn {
                continue;
            }
            if Some(member.id) == self.views.node() {
                return Some(Nearby::Here);
            }
            if self.is_up(member.id) && directory.has_follower_fetching(member.id) {
                others.push(member.id);
            }
        }
        Some(Nearby::Others(others))
    }

    /// The first of `nodes` that can serve an item whose partition this broker leads.
    pub fn follower_for(&self, item: &Item, nodes: &[NodeId]) -> Option<NodeId> {
        let view = &item.view.as_ref().ok()?.0;
        let state = view.state();
        let is_servable = state.ready
            && locate::check_epoch(item.epoch, state.epoch).is_ok()
            && !view.with_config(|config| config.is_paced())
            && (view.log_start()..=view.reader()?.committed()).contains(&item.offset);
        nodes.iter().copied().find(|node| is_servable && self.views.is_in_sync(view.id, *node))
    }
}

/// Whether this replica follows a leader on another broker.
pub(super) fn is_follower(context: &RequestContext, view: &PartitionView) -> bool {
    !view.is_gone() && view.state().leader.is_some_and(|leader| context.views.node() != Some(leader))
}

/// What a follower can read from `offset` on. `None` asks the caller to wait for a commit.
///
/// # Errors
/// The caller may not read the topic, or must ask the leader.
pub(super) fn readable(
    context: &RequestContext,
    view: &PartitionView,
    offset: Offset,
    epoch: Option<i32>,
    visibility: Visibility,
) -> Result<Option<Readable>, Refusal> {
    context.on_topic(&view.topic)?;
    let not_leader = || locate::not_leader(&context.views, view.id);
    let reader = view.reader().ok_or_else(not_leader)?;
    let end = view.follower_end(&reader, visibility).ok_or_else(not_leader)?;
    let serves = locate::check_epoch(epoch, view.state().epoch).is_ok()
        && (view.log_start()..=reader.written_end()).contains(&offset)
        && !context.views.demotion.is_impaired()
        && context.views.node().is_some_and(|node| context.views.is_in_sync(view.id, node));
    if !serves {
        return Err(not_leader());
    }
    Ok((offset < end).then_some(Readable { reader, from: offset, end, visibility }))
}
