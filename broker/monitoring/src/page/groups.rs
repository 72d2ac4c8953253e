//! Metrics of the consumer groups that this broker coordinates, from their last survey.

use std::fmt;
use std::sync::Arc;

use caudal_broker_runtime::meters::groups::{GroupLook, GroupsMeter, PartitionLook};

use super::{Writer, f};
use crate::families::Family;
use crate::monitor::RunningBroker;

pub(super) fn write(broker: &RunningBroker, meter: &GroupsMeter, writer: &mut Writer<'_>) -> fmt::Result {
    let look = meter.newest().unwrap_or_default();
    // Another broker may coordinate some of them now, and reports them.
    let is_here =
        |group: &GroupLook| broker.views.partition(group.home).is_some_and(|view| view.state().ready);
    let groups: Vec<(&Arc<str>, &GroupLook)> =
        look.groups.iter().filter(|(_, group)| is_here(group)).collect();
    writer.one(&f::GROUPS, look.coordinated as f64)?;
    writer.family(&f::GROUP_MEMBERS, |samples| {
        groups.iter().try_for_each(|(name, group)| samples.add(&[("group", &***name)], group.members as f64))
    })?;
    let mut family = |family: &Family, read: fn(&PartitionLook) -> f64| {
        writer.family(family, |samples| {
            groups.iter().try_for_each(|(name, group)| {
                group.partitions.iter().try_for_each(|(id, partition)| {
                    let number = id.partition.to_string();
                    let labels = [("group", &***name), ("topic", &*partition.topic), ("partition", &number)];
                    samples.add(&labels, read(partition))
                })
            })
        })
    };
    family(&f::GROUP_LAG_RECORDS, |partition| partition.lag_records as f64)?;
    family(&f::GROUP_LAG_SECONDS, |partition| partition.lag_ms as f64 / 1e3)?;
    family(&f::GROUP_NO_COMMIT, |partition| partition.committed.is_none().into())
}
