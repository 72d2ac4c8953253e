//! A broker that was killed after it had converted message sets of Kafka's formats v0 and v1 to batches.

use std::path::Path;

use caudal_kafka::ErrorCode;
use caudal_tests::kafka::client::{Client, produce_request};
use caudal_tests::kafka::message_set::message;
use serde_json::Value;

use crate::compat::archives;
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "old-producers";

/// Writes three records with each of Produce 0, 1 and 2, and checks that they begin at `offset`.
async fn produce(site: &Site, mut offset: i64) {
    let mut client = Client::connect(site).await;
    let records = [(Some("k"), Some("v")), (None, Some("")), (Some(""), None)];
    for (version, format) in [(0, 0), (1, 0), (2, 1)] {
        let set = records.map(|(key, value)| message(format, 0, key, value)).concat();
        let response = client.ask(version, &produce_request("logs", -1, &[(0, set.into())])).await;
        let result = &response.responses[0].partition_responses[0];
        assert_eq!((result.error_code, result.base_offset), (ErrorCode::NONE, offset));
        offset += records.len() as i64;
    }
}

async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("1"), None);
    site.create_topic("logs");
    site.wait_until_usable();
    produce(&site, 0).await;
    site.records("logs")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_records_of_old_producers_are_kept_and_continued() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let site = Site::start(&fixture.path.join("1"), None);
        site.wait_until_usable();
        fixture.compare("broker", &site, &[]).await;
        assert_includes(&site.records("logs"), &fixture.saved);

        produce(&site, 9).await;
        assert_eq!(site.consume("logs -o 15"), "15:k=v 16:null= 17:=null");
    }
}
