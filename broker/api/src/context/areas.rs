//! Holds the state that belongs to a single module. That module defines it, and decides who may see its contents.

use std::sync::Arc;

use crate::extension::Extensions;
use crate::groups::GroupMemory;
use crate::reads::Routes;
use crate::records::RecordMemory;
use crate::relay::RelayMemory;
use crate::remote::outages::Outages;
use crate::schemas::follower::Follower;
use crate::statistics::sampler::Statistics;
use crate::webhooks::Webhooks;

/// One for the broker. Each field has the name of its module, by which `tests/tidy/api_layers.rs` finds uses from below.
pub(crate) struct Areas {
    pub remote: Outages,
    pub schemas: Arc<Follower>,
    pub records: RecordMemory,
    pub relay: RelayMemory,
    pub webhooks: Arc<Webhooks>,
    pub reads: Routes,
    pub statistics: Statistics,
    pub groups: GroupMemory,
    pub extension: Extensions,
}
