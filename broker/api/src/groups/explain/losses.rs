//! Finds lost records that a group has yet to pass. Kafka consumers stop there until an operator accepts the loss.

use std::collections::BTreeSet;

use caudal_broker_runtime::views::problems::ProblemKind;
use caudal_proto::v1;

use super::words::{list, number};
use crate::RequestContext;

/// This many damaged partitions are examined. Each costs a request to its replicas.
const PARTITIONS_EXAMINED_MAX: usize = 8;

/// The losses after a group's committed offsets.
#[derive(Debug, Default)]
pub(super) struct LossesAhead {
    /// Whether the group has consumed everything before one of them.
    pub(super) is_reached: bool,
    /// `None` if there are none.
    pub(super) text: Option<String>,
}

pub(super) async fn find(context: &RequestContext, now: &v1::DescribeGroupResponse) -> LossesAhead {
    let mut lagging: Vec<&v1::PartitionLag> = now.partitions.iter().collect();
    lagging.retain(|partition| position(partition) < partition.high_watermark);
    if lagging.is_empty() {
        return LossesAhead::default();
    }

    // The caller may describe the group's partitions, but need not have a permission on the cluster.
    let broker = context.as_broker();
    let damaged = damaged_partitions(&broker).await;
    lagging.retain(|partition| damaged.contains(&name(partition)));

    let mut is_reached = false;
    let mut places = Vec::new();
    for partition in lagging.into_iter().take(PARTITIONS_EXAMINED_MAX) {
        let request = v1::DescribeLossesRequest {
            topic: partition.topic.clone(),
            partition: partition.partition,
            ..Default::default()
        };
        let lost = broker.describe_losses(request).await.map(|losses| losses.lost).unwrap_or_default();
        if let Some(range) = lost.iter().find(|range| range.last_offset >= position(partition)) {
            is_reached |= range.first_offset <= position(partition);
            places.push(format!(
                "{} from offset {} to {}",
                name(partition),
                number(range.first_offset),
                number(range.last_offset)
            ));
        }
    }

    let text = (!places.is_empty()).then(|| {
        format!(
            "The records of {} are lost. Kafka consumers stop there until an operator runs `caudal cluster accept-loss`.",
            list(&places)
        )
    });
    LossesAhead { is_reached, text }
}

/// The partitions for which any broker reports damage or a loss.
async fn damaged_partitions(broker: &RequestContext) -> BTreeSet<String> {
    let report = broker.list_problems(false).await.unwrap_or_default();
    let kinds =
        [ProblemKind::Damaged, ProblemKind::EarlierLoss, ProblemKind::CleanerStuck].map(ProblemKind::name);
    let problems = report.problems.into_iter().chain(report.warnings);
    problems.filter(|problem| kinds.contains(&problem.kind.as_str())).map(|problem| problem.subject).collect()
}

fn position(partition: &v1::PartitionLag) -> i64 {
    partition.committed_offset.unwrap_or_default().max(partition.log_start)
}

fn name(partition: &v1::PartitionLag) -> String {
    format!("{}:{}", partition.topic, partition.partition)
}
