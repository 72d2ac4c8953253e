//! `docs/reference/limits.md` says what holds.

use super::*;

#[test]
fn the_page_of_limits_says_what_holds() {
    let page = include_str!("../../../docs/reference/limits.md");
    let number = |number: usize| {
        let digits = number.to_string();
        let groups = digits.as_bytes().rchunks(3).rev().map(|some| String::from_utf8_lossy(some));
        groups.collect::<Vec<_>>().join(",")
    };
    let bytes = |bytes: usize| match bytes {
        bytes if bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
        bytes if bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
        bytes => format!("{} bytes", number(bytes)),
    };
    let says = [
        ("users of a cluster", number(USERS_MAX)),
        ("rules of a cluster", number(RULES_MAX)),
        ("a message before the login", bytes(LOGIN_MESSAGE_BYTES_MAX)),
        ("a record batch, as it is sent", bytes(BATCH_BYTES_DEFAULT)),
        ("what a compressed batch inflates to", bytes(INFLATE_BYTES_MAX)),
        ("plain records in one item", number(PLAIN_RECORDS_MAX)),
        ("producers remembered for each", number(PRODUCERS_PER_PARTITION_MAX)),
        ("a gRPC message", bytes(GRPC_MESSAGE_BYTES_MAX)),
        ("a message to the health", bytes(SMALL_MESSAGE_BYTES_MAX)),
        ("what a message takes in memory", bytes(REQUEST_BYTES_MAX)),
        ("fields of a message", number(REQUEST_FIELDS_MAX)),
        ("the same of one message of a stream", number(STREAM_MESSAGE_FIELDS_MAX)),
        ("one text", bytes(TEXT_BYTES_MAX)),
        ("topics named in a request", number(TOPICS_PER_REQUEST_MAX)),
        ("partitions that an answer", number(PARTITIONS_TOLD_MAX)),
        ("partitions named in a produce", number(ITEMS_PER_REQUEST_MAX)),
        ("subscriptions of a fetch stream", number(SUBSCRIPTIONS_PER_STREAM_MAX)),
        ("batches in the answer to a fetch", bytes(FETCH_BYTES_MAX)),
        ("memory for the plain records", bytes(FETCH_BYTES_MAX)),
        ("requests and streams at a time", number(REQUESTS_PER_SHARD_MAX)),
        ("the same of one client", number(REQUESTS_PER_CLIENT_MAX)),
        ("streams of one connection", number(STREAMS_PER_CONNECTION_MAX as usize)),
        ("connections", number(CONNECTIONS_PER_SHARD_MAX)),
        ("bytes of messages that are not whole", bytes(INCOMPLETE_BYTES_MAX)),
        ("the same of one client", bytes(INCOMPLETE_BYTES_PER_CLIENT_MAX)),
        ("answers that a connection has not taken", bytes(RESPONSE_BYTES_MAX)),
        ("the same of one client", bytes(RESPONSE_BYTES_PER_CLIENT_MAX)),
        ("what a gRPC stream may send", bytes(STREAM_WINDOW_BYTES as usize)),
        ("members of a group", number(GROUP_MEMBERS_MAX)),
        ("partitions of a group", number(GROUP_PARTITIONS_MAX)),
        ("groups of each", number(GROUPS_MAX)),
    ];
    for (limit, value) in says {
        let row = format!("| {limit}");
        let told = |line: &str| line.starts_with(&row) && line.contains(&format!("| {value}"));
        assert!(page.lines().any(told), "{limit}: {value}");
    }
}
