//! The tiered storage of partitions, for `caudal topic describe`.

use std::collections::BTreeMap;

use caudal_client::administration::topics::TopicDescription;
use caudal_client::{Admin, Error};
use serde::Serialize;

use crate::table::Table;

#[derive(Serialize)]
pub(super) struct RemoteDocument {
    pub(super) bytes: u64,
    local_start: i64,
    remote_end: i64,
    pending_bytes: u64,
    upload_lag_ms: u128,
    failing: bool,
}

/// By partition. A topic that was never tiered needs no request.
pub(super) async fn load(
    admin: &Admin,
    topic: &TopicDescription,
) -> Result<BTreeMap<i32, RemoteDocument>, Error> {
    // A topic keeps its objects for a while after tiering is disabled, which requires the second setting.
    let keys = ["remote.storage.enable", "remote.log.delete.on.disable"];
    if !topic
        .configs
        .iter()
        .any(|it| keys.contains(&it.key.as_str()) && it.value.eq_ignore_ascii_case("true"))
    {
        return Ok(BTreeMap::new());
    }
    let partitions = admin.tiered_storage(&topic.name).await?.into_iter().map(|it| {
        let document = RemoteDocument {
            bytes: it.remote_bytes,
            local_start: it.local_start,
            remote_end: it.remote_end,
            pending_bytes: it.pending_bytes,
            upload_lag_ms: it.upload_lag.as_millis(),
            failing: it.failing,
        };
        (it.partition, document)
    });
    Ok(partitions.collect())
}

pub(super) fn table(partitions: &[(i32, &RemoteDocument)]) -> Table {
    let columns =
        ["partition", "local-start", "remote-end", "remote-bytes", "pending-bytes", "upload-lag", "uploads"];
    let mut table = Table::new(&columns).right(&[0, 1, 2, 3, 4, 5]);
    for (partition, it) in partitions {
        table.row([
            partition.to_string(),
            it.local_start.to_string(),
            it.remote_end.to_string(),
            it.bytes.to_string(),
            it.pending_bytes.to_string(),
            format!("{}s", it.upload_lag_ms / 1000),
            if it.failing { "failing: see caudal cluster health" } else { "ok" }.to_owned(),
        ]);
    }
    table
}
