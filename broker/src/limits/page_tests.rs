//! The values in `docs/reference/limits.md` and `docs/internals/limits.md` match the constants.

use super::*;

#[test]
fn the_page_of_limits_says_what_holds() {
    let page = concat!(
        include_str!("../../../docs/reference/limits.md"),
        include_str!("../../../docs/internals/limits.md")
    );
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
        ("Users", number(USERS_MAX)),
        ("ACLs", number(RULES_MAX)),
        ("Message before authentication", bytes(LOGIN_MESSAGE_BYTES_MAX)),
        ("Record batch", bytes(BATCH_BYTES_DEFAULT)),
        ("Decompressed batch", bytes(INFLATE_BYTES_MAX)),
        ("Plain records per produce item", number(PLAIN_RECORDS_MAX)),
        ("Producer ids per partition", number(PRODUCERS_PER_PARTITION_MAX)),
        ("gRPC message", bytes(GRPC_MESSAGE_BYTES_MAX)),
        ("Health or reflection message", bytes(SMALL_MESSAGE_BYTES_MAX)),
        ("Decoded message", bytes(REQUEST_BYTES_MAX)),
        ("Fields per message", number(REQUEST_FIELDS_MAX)),
        ("Fields per stream message", number(STREAM_MESSAGE_FIELDS_MAX)),
        ("String", bytes(TEXT_BYTES_MAX)),
        ("Topics per request", number(TOPICS_PER_REQUEST_MAX)),
        ("Partitions per metadata response", number(PARTITIONS_TOLD_MAX)),
        ("Partitions per produce, fetch or offsets request", number(ITEMS_PER_REQUEST_MAX)),
        ("Subscriptions per fetch stream", number(SUBSCRIPTIONS_PER_STREAM_MAX)),
        ("Batches per fetch response", bytes(FETCH_BYTES_MAX)),
        ("Plain records per fetch response", bytes(FETCH_BYTES_MAX)),
        ("Open requests and streams", number(REQUESTS_PER_SHARD_MAX)),
        ("Open requests per client", number(REQUESTS_PER_CLIENT_MAX)),
        ("Streams per connection", number(STREAMS_PER_CONNECTION_MAX as usize)),
        ("Connections", number(CONNECTIONS_PER_SHARD_MAX)),
        ("Incomplete requests", bytes(INCOMPLETE_BYTES_MAX)),
        ("Incomplete requests per client and broker", bytes(INCOMPLETE_BYTES_PER_CLIENT_MAX)),
        ("Unread responses per connection", bytes(RESPONSE_BYTES_MAX)),
        ("Unread responses per client and broker", bytes(RESPONSE_BYTES_PER_CLIENT_MAX)),
        ("gRPC stream window", bytes(STREAM_WINDOW_BYTES as usize)),
        ("The same from a round-trip time of 2 ms on", bytes(LARGE_STREAM_WINDOW_BYTES as usize)),
        ("Members per group", number(GROUP_MEMBERS_MAX)),
        ("Partitions per group", number(GROUP_PARTITIONS_MAX)),
        ("Groups in each of the 16 partitions of `__groups`", number(GROUPS_MAX)),
        ("HTTP connections", number(HTTP_CONNECTIONS_MAX)),
        ("Request header", bytes(HTTP_HEAD_BYTES_MAX)),
        ("Concurrent console requests", number(CONSOLE_REQUESTS_MAX)),
        ("Console sessions per broker", number(SESSIONS_MAX)),
        ("Clock leeway for OIDC tokens", format!("{} s", OIDC_LEEWAY_MS / 1000)),
    ];
    for (limit, value) in says {
        let row = format!("| {limit} | {value}");
        let has_value = |line: &str| {
            line.strip_prefix(&row)
                .is_some_and(|rest| [" ", "; ", ", "].iter().any(|end| rest.starts_with(end)))
        };
        assert!(page.lines().any(has_value), "{limit}: {value}");
    }
}
