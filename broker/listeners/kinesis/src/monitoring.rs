//! Enhanced monitoring. The names of the metrics are stored and returned, and have no effect.

use std::collections::BTreeSet;

use crate::details::{self, Details};
use crate::error::Result;
use crate::operations::{Call, Reply};

/// The first stands for the others.
const METRICS: [&str; 8] = [
    "ALL",
    "IncomingBytes",
    "IncomingRecords",
    "OutgoingBytes",
    "OutgoingRecords",
    "WriteProvisionedThroughputExceeded",
    "ReadProvisionedThroughputExceeded",
    "IteratorAgeMilliseconds",
];

type Names = BTreeSet<String>;

pub(crate) fn enable(call: Call) -> impl Future<Output = Result<Reply>> {
    change(call, |current, named| current | named)
}

pub(crate) fn disable(call: Call) -> impl Future<Output = Result<Reply>> {
    change(call, |current, named| current - named)
}

async fn change(call: Call, combine: fn(&Names, &Names) -> Names) -> Result<Reply> {
    let (field, mut named) = (call.request.get("ShardLevelMetrics"), Names::new());
    for item in field.items()? {
        named.insert(item.one_of(&METRICS)?.to_owned());
    }
    if named.remove(METRICS[0]) {
        named.extend(METRICS.into_iter().skip(1).map(str::to_owned));
    }
    if named.is_empty() {
        return Err(field.must(&"have at least one entry"));
    }
    let apply = |all: &mut Details| {
        all.metrics = combine(&all.metrics, &named);
        Ok(())
    };
    let topic = call.topic().await?;
    let before = details::edit(&call.streams, topic.id, Some("changed the Kinesis metrics"), &apply).await?;
    let mut out = call.writer();
    out.text("StreamName", &topic.name).text("StreamARN", &call.arn(&topic));
    out.texts("CurrentShardLevelMetrics", &before.metrics);
    out.texts("DesiredShardLevelMetrics", combine(&before.metrics, &named));
    Ok(out.into())
}
