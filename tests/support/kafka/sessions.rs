//! Requests of fetch sessions that read the topic `t`.

use caudal_kafka::messages::fetch;

/// Time for what must come.
pub const PATIENCE_MS: i32 = 60_000;

/// The next request of a session, which reads these partitions of `t` from these offsets on.
pub fn request(
    (session_id, session_epoch): (i32, i32),
    read: &[(i32, i64)],
    max_wait_ms: i32,
) -> fetch::Request {
    let partition = |(partition, fetch_offset): &(i32, i64)| fetch::Partition {
        partition: *partition,
        fetch_offset: *fetch_offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let partitions = read.iter().map(partition).collect();
    let topics = vec![fetch::Topic { topic: "t".into(), partitions, ..Default::default() }];
    fetch::Request { session_id, session_epoch, max_wait_ms, min_bytes: 1, topics, ..Default::default() }
}
