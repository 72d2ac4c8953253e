//! Versions that `kafka-protocol` does not have, as bytes: written by Kafka's own client (4.4.0), or by older clients.

use std::fmt::Debug;

use bytes::Bytes;

use super::{meaning, read, write};
use crate::api::Api;
use crate::error_code::ErrorCode;
use crate::field::Field;
use crate::messages::*;

/// Checks bytes, given as hex digits, and their meaning.
fn check<T: Field + Debug>(api: Api, version: i16, digits: &str, means: &str) {
    let bytes = Bytes::from(hex::decode(digits).unwrap());
    let message: T = read(api, version, bytes.clone()).unwrap();
    assert_eq!(meaning(&message).join(", "), means, "{api:?} {version}");
    assert_eq!(write(api, version, &message), bytes, "{api:?} {version}");
}

#[test]
fn newest_versions() {
    check::<offset_commit::Request>(
        Api::OffsetCommit,
        10,
        "026700000003026d0269020102030405060708090a0b0c0d0e0f1002000000010000000000000002000000040278000000",
        r#"group_id: "g", generation_id_or_member_epoch: 3, member_id: "m", group_instance_id: "i", retention_time_ms: -1, topic_id: 01020304-0506-0708-090a-0b0c0d0e0f10, partition_index: 1, committed_offset: 2, committed_leader_epoch: 4, commit_timestamp: -1, committed_metadata: "x""#,
    );
    check::<offset_fetch::Request>(
        Api::OffsetFetch,
        10,
        "020267026d00000005020102030405060708090a0b0c0d0e0f1003000000010000000200000100",
        r#"group_id: "g", member_id: "m", member_epoch: 5, topic_id: 01020304-0506-0708-090a-0b0c0d0e0f10, partition_indexes: 1 2, require_stable: true"#,
    );
    check::<list_offsets::Request>(
        Api::ListOffsets,
        11,
        "ffffffff01020274020000000100000002fffffffffffffffa00000000000900",
        r#"replica_id: -1, isolation_level: 1, name: "t", partition_index: 1, current_leader_epoch: 2, timestamp: -6, timeout_ms: 9"#,
    );
    check::<list_offsets::Response>(
        Api::ListOffsets,
        11,
        "00000001020274020000000100020000000000000003000000000000000400000005000000",
        r#"throttle_time_ms: 1, name: "t", partition_index: 1, error_code: 2, timestamp: 3, offset: 4, leader_epoch: 5"#,
    );
    check::<api_versions::Request>(
        Api::ApiVersions,
        5,
        "056a617661023402630000000700",
        r#"client_software_name: "java", client_software_version: "4", cluster_id: "c", node_id: 7"#,
    );
    check::<api_versions::Response>(
        Api::ApiVersions,
        5,
        "00000200030000000d000000000602010800000000000000080214020e67726f75702e76657273696f6e0001000100",
        r#"error_code: 0, api_key: 3, min_version: 0, max_version: 13, throttle_time_ms: 6, finalized_features_epoch: 8, name: "group.version", max_version_level: 1, min_version_level: 1, zk_migration_ready: false"#,
    );
    check::<txn_offset_commit::Request>(
        Api::TxnOffsetCommit,
        6,
        "027802670000000000000001000200000003026d00020102030405060708090a0b0c0d0e0f10020000000400000000000000050000000601000000",
        r#"transactional_id: "x", group_id: "g", producer_id: 1, producer_epoch: 2, generation_id_or_member_epoch: 3, member_id: "m", topic_id: 01020304-0506-0708-090a-0b0c0d0e0f10, partition_index: 4, committed_offset: 5, committed_leader_epoch: 6"#,
    );
    check::<txn_offset_commit::Response>(
        Api::TxnOffsetCommit,
        6,
        "00000000020102030405060708090a0b0c0d0e0f1002000000040005000000",
        r#"throttle_time_ms: 0, topic_id: 01020304-0506-0708-090a-0b0c0d0e0f10, partition_index: 4, error_code: 5"#,
    );
    check::<describe_log_dirs::Request>(Api::DescribeLogDirs, 5, "0000", "");
    check::<describe_log_dirs::Response>(
        Api::DescribeLogDirs,
        5,
        "000000000001020000032f6402027402000000010000000000000002000000000000000301000000000000000000040000000000000005010000",
        r#"throttle_time_ms: 0, error_code: 1, error_code: 0, log_dir: "/d", name: "t", partition_index: 1, partition_size: 2, offset_lag: 3, is_future_key: true, total_bytes: 4, usable_bytes: 5, is_cordoned: true"#,
    );
    check::<delete_groups::Request>(Api::DeleteGroups, 3, "030267026800", r#"groups_names: "g" "h""#);
    check::<delete_groups::Response>(
        Api::DeleteGroups,
        3,
        "000000000202670044036e6f0000",
        r#"throttle_time_ms: 0, group_id: "g", error_code: 68, error_message: "no""#,
    );
}

#[test]
fn write_txn_markers_version_2() {
    check::<write_txn_markers::Request>(
        Api::WriteTxnMarkers,
        2,
        "02000000000000000100020102027402000000030000000004020000",
        r#"producer_id: 1, producer_epoch: 2, transaction_result: true, name: "t", partition_indexes: 3, coordinator_epoch: 4, transaction_version: 2"#,
    );
}

/// Kafka 4 cannot write these, because they contained records of older formats. They can be read, so that they can be refused.
#[test]
fn produce_before_version_3() {
    let request = "0001000003e80000000100017400000001000000020000000301ff7f";
    let means = r#"acks: 1, timeout_ms: 1000, name: "t", topic_id: 00000000-0000-0000-0000-000000000000, index: 2, records: b"\x01\xff\x7f""#;
    for version in 0..=2 {
        check::<produce::Request>(Api::Produce, version, request, means);
    }
    let error = |version| {
        let result = produce::PartitionResult { index: 2, error_code: ErrorCode(35), ..Default::default() };
        let topic = produce::TopicResult {
            name: "t".into(),
            partition_responses: vec![result],
            ..Default::default()
        };
        write(Api::Produce, version, &produce::Response { responses: vec![topic], ..Default::default() })
    };
    let oldest = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x02\0\x23\0\0\0\0\0\0\0\0";
    assert_eq!(error(0), oldest[..]);
    assert_eq!(error(1), [&oldest[..], &[0; 4]].concat());
    assert_eq!(error(2), [&oldest[..], &[0xff; 8], &[0; 4]].concat());
}

#[test]
fn offset_commit_version_1() {
    check::<offset_commit::Request>(
        Api::OffsetCommit,
        1,
        "0001670000000300016d00000001000174000000010000000100000000000000020000000000000004000178",
        r#"group_id: "g", generation_id_or_member_epoch: 3, member_id: "m", retention_time_ms: -1, name: "t", topic_id: 00000000-0000-0000-0000-000000000000, partition_index: 1, committed_offset: 2, committed_leader_epoch: -1, commit_timestamp: 4, committed_metadata: "x""#,
    );
}

#[test]
fn newest_versions_of_share_groups() {
    check::<share_fetch::Request>(
        Api::ShareFetch,
        2,
        "0267026d0000000100000002000000030000000400000005000000060701010100",
        r#"group_id: "g", member_id: "m", share_session_epoch: 1, max_wait_ms: 2, min_bytes: 3, max_bytes: 4, max_records: 5, batch_size: 6, share_acquire_mode: 7, is_renew_ack: true"#,
    );
    check::<share_acknowledge::Request>(
        Api::ShareAcknowledge,
        2,
        "0267026d00000003000100",
        r#"group_id: "g", member_id: "m", share_session_epoch: 3, is_renew_ack: false"#,
    );
    check::<share_acknowledge::Response>(
        Api::ShareAcknowledge,
        2,
        "0000000100000000000002010100",
        "throttle_time_ms: 1, error_code: 0, acquisition_lock_timeout_ms: 2",
    );
    check::<describe_share_group_offsets::PartitionResult>(
        Api::DescribeShareGroupOffsets,
        1,
        "00000001000000000000000200000003000000000000000400000000",
        "partition_index: 1, start_offset: 2, leader_epoch: 3, lag: 4, error_code: 0",
    );
}
