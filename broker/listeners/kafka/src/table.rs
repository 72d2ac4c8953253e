//! The table of supported requests, with their versions and handlers. `ApiVersions` returns it, and other requests are refused.

use std::ops::RangeInclusive;

use bytestring::ByteString;
use caudal_broker_api::budget::RequestSlot;
use caudal_broker_api::records::Waiter;
use caudal_kafka::messages::api_versions::{ApiRange, Request, Response};
use caudal_kafka::{Api, Error, ErrorCode, Output, RequestHeader};

use super::limits::{CLIENT_CHARS_MAX, REDUCED_FETCH_BYTES};
use super::throttle::Throttle;
use super::{
    Kafka, admin, epochs, fetch, groups, list_offsets, metadata, producers, sasl, share, topic_partitions,
    topics, transactions,
};

/// A response with its throttle time, if it has that field.
macro_rules! throttled {
    (DescribeQuorum, $response:ident, $time_ms:ident) => {
        $response
    };
    (SaslAuthenticate, $response:ident, $time_ms:ident) => {
        $response
    };
    (WriteTxnMarkers, $response:ident, $time_ms:ident) => {
        $response
    };
    ($api:ident, $response:ident, $time_ms:ident) => {{
        let mut response = $response;
        response.throttle_time_ms = $time_ms;
        response
    }};
}

/// Runs a handler, counts its request, and appends its response.
macro_rules! respond {
    ($api:ident, $handler:expr, $kafka:ident, $header:ident, $output:ident, $throttle:ident) => {{
        let (clock, meter) = ($kafka.context.clock(), &$kafka.context.meter().kafka);
        let since = clock.micros();
        let response = $handler.await;
        meter.answered($header.api as i16, clock.micros() - since);
        let _time_ms = $throttle.after(&$kafka.context, $header.api);
        let response = throttled!($api, response, _time_ms);
        $output.response($header.version, $header.correlation_id, &response);
    }};
}

/// Answers a request that is in the table.
///
/// # Errors
/// It is malformed.
pub(super) async fn answer(
    kafka: &Kafka,
    header: &RequestHeader,
    body: bytes::Bytes,
    output: &mut Output,
    throttle: &mut Throttle,
    waiter: &mut Waiter,
    slot: &RequestSlot,
) -> Result<(), Error> {
    if header.api != Api::Fetch {
        // Boxed: otherwise every idle connection would have room for the largest of all handlers.
        return Box::pin(answer_other(kafka, header, body, output, throttle)).await;
    }
    let mut request: caudal_kafka::messages::fetch::Request = header.body(body)?;
    if slot.uses_reserve() {
        request.max_bytes = request.max_bytes.min(REDUCED_FETCH_BYTES as i32);
    }
    respond!(Fetch, fetch::fetch(kafka, header, request, waiter), kafka, header, output, throttle);
    Ok(())
}

/// Declares [`OFFERED`] and [`answer_other`]. The connection itself answers `Produce`, because those requests overlap, and logins.
macro_rules! offered {
    ($( $api:ident $versions:expr, $handler:path; )*) => {
        /// The supported requests and their versions.
        pub(super) const OFFERED: &[(Api, RangeInclusive<i16>)] =
            &[(Api::Produce, 0..=13), (Api::Fetch, 4..=18), (Api::SaslHandshake, 0..=1) $(, (Api::$api, $versions))*];

        async fn answer_other(
            kafka: &Kafka,
            header: &RequestHeader,
            body: bytes::Bytes,
            output: &mut Output,
            throttle: &mut Throttle,
        ) -> Result<(), Error> {
            match header.api {
                $( Api::$api => respond!($api, $handler(kafka, header, header.body(body)?), kafka, header, output, throttle), )*
                _ => {}
            }
            Ok(())
        }
    };
}

offered! {
    ListOffsets      1..=11, list_offsets::list;
    Metadata         0..=13, metadata::tell;
    OffsetCommit     1..=9,  groups::offsets::commit;
    OffsetFetch      1..=9,  groups::offsets::fetch;
    FindCoordinator  0..=6,  groups::coordinator::find;
    JoinGroup        0..=9,  groups::members::join;
    Heartbeat        0..=4,  groups::members::heartbeat;
    LeaveGroup       0..=5,  groups::members::leave;
    SyncGroup        0..=5,  groups::members::sync;
    DescribeGroups   0..=6,  groups::admin::describe;
    ListGroups       0..=5,  groups::admin::list;
    ApiVersions      0..=4,  versions;
    CreateTopics     2..=7,  topics::create;
    DeleteTopics     1..=6,  topics::delete;
    InitProducerId   0..=5,  producers::init;
    DeleteGroups     0..=3,  groups::admin::delete;
    OffsetDelete     0..=0,  groups::offsets::delete;
    ConsumerGroupHeartbeat       0..=1, groups::consumer::heartbeat;
    ConsumerGroupDescribe        0..=1, groups::consumer::describe;
    OffsetForLeaderEpoch         2..=4, epochs::ends;
    CreatePartitions             0..=3, admin::partitions::create;
    DeleteRecords                0..=2, admin::partitions::delete_records;
    DescribeConfigs              1..=4, admin::configs::describe;
    AlterConfigs                 0..=2, admin::configs::alter;
    IncrementalAlterConfigs      0..=1, admin::configs::alter_some;
    ListConfigResources          0..=1, admin::configs::list;
    DescribeLogDirs              1..=5, admin::log_dirs::describe;
    AlterReplicaLogDirs          1..=2, admin::log_dirs::alter;
    DescribeCluster              0..=2, admin::cluster::describe;
    DescribeTopicPartitions      0..=0, topic_partitions::describe;
    DescribeQuorum               0..=2, admin::cluster::describe_quorum;
    ElectLeaders                 0..=2, admin::elections::elect;
    AlterPartitionReassignments  0..=1, admin::reassignments::alter;
    ListPartitionReassignments   0..=0, admin::reassignments::list;
    DescribeAcls                 1..=3, admin::acls::describe;
    CreateAcls                   1..=3, admin::acls::create;
    DeleteAcls                   1..=3, admin::acls::delete;
    DescribeClientQuotas         0..=1, admin::quotas::describe;
    AlterClientQuotas            0..=1, admin::quotas::alter;
    DescribeUserScramCredentials 0..=0, admin::passwords::describe;
    AlterUserScramCredentials    0..=0, admin::passwords::alter;
    CreateDelegationToken        1..=3, admin::delegation_tokens::create;
    RenewDelegationToken         1..=2, admin::delegation_tokens::renew;
    ExpireDelegationToken        1..=2, admin::delegation_tokens::expire;
    DescribeDelegationToken      1..=3, admin::delegation_tokens::describe;
    AddPartitionsToTxn           0..=3, transactions::coordinator::add_partitions;
    AddOffsetsToTxn              0..=4, transactions::coordinator::add_offsets;
    EndTxn                       0..=5, transactions::coordinator::end;
    TxnOffsetCommit              0..=6, transactions::offsets::commit;
    ListTransactions             0..=2, transactions::listing::list;
    DescribeTransactions         0..=0, transactions::listing::describe;
    DescribeProducers            0..=0, transactions::partitions::describe;
    WriteTxnMarkers              1..=2, transactions::partitions::write_markers;
    ShareGroupHeartbeat          1..=1, share::heartbeat::heartbeat;
    ShareGroupDescribe           1..=1, share::admin::describe;
    ShareFetch                   1..=2, share::fetch::fetch;
    ShareAcknowledge             1..=2, share::fetch::acknowledge;
    DescribeShareGroupOffsets    0..=1, share::offsets::describe;
    AlterShareGroupOffsets       0..=0, share::offsets::alter;
    DeleteShareGroupOffsets      0..=0, share::offsets::delete;
    SaslAuthenticate             0..=2, sasl::out_of_order;
}

/// Whether a request is supported in its version.
pub(super) fn is_offered(header: &RequestHeader) -> bool {
    OFFERED.iter().any(|(api, versions)| *api == header.api && versions.contains(&header.version))
}

/// Whether an answer may take long: it is dropped if the client disconnects. All other requests are carried out to the end, for
/// clients that send a last request and do not wait for its answer.
pub(super) fn may_wait(api: Api) -> bool {
    matches!(api, Api::Fetch | Api::ShareFetch | Api::JoinGroup | Api::SyncGroup)
}

/// Whether a small request has a small answer, which is sent without waiting for memory. A group member's heartbeat must get
/// through, even if another client at its address reads large answers slowly.
pub(super) fn is_brief(api: Api) -> bool {
    matches!(
        api,
        Api::ApiVersions
            | Api::Heartbeat
            | Api::ConsumerGroupHeartbeat
            | Api::ShareGroupHeartbeat
            | Api::ShareAcknowledge
            | Api::OffsetCommit
            | Api::LeaveGroup
            | Api::AddPartitionsToTxn
            | Api::AddOffsetsToTxn
            | Api::TxnOffsetCommit
            | Api::EndTxn
    )
}

async fn versions(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    if !request.client_software_name.is_empty() {
        let software = [&request.client_software_name, &request.client_software_version];
        // Kafka's rule for both strings; they become metric labels.
        let is_plain = |text: &ByteString| {
            text.len() <= CLIENT_CHARS_MAX
                && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'))
        };
        let [name, version] = software.map(|text| if is_plain(text) { &**text } else { "unreadable" });
        kafka.client.says(name, version);
        kafka.note_software(name);
    }
    transactions::feature::add(told(ErrorCode::NONE), header.version)
}

/// The table as an answer.
pub(super) fn told(error_code: ErrorCode) -> Response {
    let range = |(api, versions): &(Api, RangeInclusive<i16>)| ApiRange {
        api_key: *api as i16,
        min_version: *versions.start(),
        max_version: *versions.end(),
    };
    let mut api_keys: Vec<ApiRange> = OFFERED.iter().map(range).collect();
    api_keys.sort_by_key(|range| range.api_key);
    Response { error_code, api_keys, ..Response::default() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn what_is_offered_can_be_read_and_written() {
        for (api, versions) in OFFERED {
            assert!(crate::permissions::of(*api).is_some(), "{api:?} is not in the table of rights");
            let known = api.versions();
            // The warning about an old request names the lowest version that can be read.
            assert!(known.start() == versions.start() && known.contains(versions.end()), "{api:?}");
        }
        let keys: BTreeSet<i16> = told(ErrorCode::NONE).api_keys.iter().map(|range| range.api_key).collect();
        assert_eq!(keys.len(), OFFERED.len(), "no API twice");
    }

    #[test]
    fn the_manual_has_every_request_with_its_versions() {
        let page = include_str!("../../../../docs/reference/kafka-protocol.md");
        let rows: BTreeSet<String> = page
            .lines()
            .filter_map(|line| line.strip_prefix("| ")?.split_once(" | "))
            .filter_map(|(api, rest)| Some(format!("{api} {}", rest.split_once(" |")?.0)))
            .filter(|row| row.ends_with(|c: char| c.is_ascii_digit()))
            .collect();
        let told = |(api, versions): &(Api, RangeInclusive<i16>)| {
            let first = *versions.start();
            match *versions.end() {
                last if last == first => format!("{api:?} {first}"),
                last => format!("{api:?} {first}–{last}"),
            }
        };
        assert_eq!(rows, OFFERED.iter().map(told).collect());
    }
}
