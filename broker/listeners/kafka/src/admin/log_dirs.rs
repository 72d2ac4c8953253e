//! `DescribeLogDirs`: the data folder of this broker, and the size of its partitions.

use std::collections::BTreeMap;

use bytestring::ByteString;
use caudal_kafka::messages::describe_log_dirs::{
    LogDir, PartitionResult, Request, Response, Topic, TopicResult,
};
use caudal_kafka::{ErrorCode, RequestHeader};

use crate::kafka::Kafka;
use crate::runtime::partition_view::PartitionView;
use crate::runtime::process;

/// Describes the replicas on this broker.
pub(in crate::kafka) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    if let Some(error_code) = super::denied(kafka) {
        return Response { error_code, ..Response::default() };
    }
    let views = &kafka.context.views;
    let (catalog, wanted) = (views.catalog(), request.topics.as_deref().map(by_name));
    let mut topics: BTreeMap<ByteString, Vec<PartitionResult>> = BTreeMap::new();
    for view in views.all() {
        let is_wanted = match &wanted {
            Some(wanted) => {
                wanted.get(&*view.topic).is_some_and(|partitions| partitions.contains(&view.id.partition))
            }
            None => true,
        };
        if is_wanted && catalog.topic_by_id(view.id.topic).is_some_and(|topic| !topic.internal) {
            let told = views.status(view.id).map_or(0, |status| status.high_watermark);
            topics.entry((&*view.topic).into()).or_default().push(replica(&view, told));
        }
    }
    let folder = kafka.settings.data_dir.clone();
    let log_dir = folder.display().to_string().into();
    // This takes long if the disk does.
    let disk = kafka.context.readers.run(move || process::disk(&folder)).await.ok().flatten();
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let folder = LogDir {
        error_code: ErrorCode::NONE,
        log_dir,
        topics: topics.into_iter().map(|(name, partitions)| TopicResult { name, partitions }).collect(),
        total_bytes: disk.map_or(-1, |disk| bytes(disk.size_bytes)),
        usable_bytes: disk.map_or(-1, |disk| bytes(disk.free_bytes)),
        ..LogDir::default()
    };
    Response { results: vec![folder], ..Response::default() }
}

fn by_name(topics: &[Topic]) -> BTreeMap<&str, &[i32]> {
    topics.iter().map(|topic| (&*topic.topic, &topic.partitions[..])).collect()
}

/// `told` is the high watermark that the leader reports.
fn replica(view: &PartitionView, told: i64) -> PartitionResult {
    PartitionResult {
        partition_index: view.id.partition,
        partition_size: view.reader().map_or(0, |reader| i64::try_from(reader.bytes()).unwrap_or(i64::MAX)),
        offset_lag: (told - view.high_watermark().0).max(0),
        is_future_key: false,
    }
}
