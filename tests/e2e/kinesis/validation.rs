//! Streams with schema validation.

use caudal_tests::validation::{INVALID, REASON, require_json};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn only_invalid_entries_fail_and_an_aggregate_fails_whole() {
    let (stage, client) = start(1).await;
    require_json(&stage.broker, "orders").await;
    let pair = |first, second| aggregate(&["k"], &[(0, first), (0, second)]);
    let entries = [pair("1", "2"), entry("k", INVALID), pair("0", INVALID), entry("k", "3")];
    let (response, code) =
        (client.ok("PutRecords", json!({"Records": entries})).await, "InvalidArgumentException");
    assert_eq!(column(&response["Records"], "ErrorCode"), ["", code, code, ""]);
    assert_fails(client.call("PutRecord", entry("k", INVALID)).await, "InvalidArgument", REASON);

    let firehose = Client { is_firehose: true, ..client.clone() };
    let records = [INVALID, "4", INVALID, "5"].map(|text| json!({"Data": BASE64_STANDARD.encode(text)}));
    let response = firehose.ok("PutRecordBatch", json!({"Records": records})).await;
    assert_eq!(column(&response["RequestResponses"], "ErrorCode"), [code, "", code, ""]);
    assert_fails(
        firehose.call("PutRecordBatch", json!({"Records": [records[0]]})).await,
        "InvalidArgument",
        REASON,
    );
    assert_eq!(client.read(0).await, ["1", "2", "3", "4", "5"]);
}
