//! A broker that was killed after it had written an index file for an active segment, and had appended more records.

use std::path::Path;

use caudal_broker::limits::UNINDEXED_BYTES_MAX;
use caudal_broker::log::paths;
use caudal_harness::wait;
use serde_json::{Value, json};

use crate::compat::archives;
use crate::compat::raw::Place;
use crate::compat::site::Site;

const ARCHIVE: &str = "active-index";

/// Shards divide [`UNINDEXED_BYTES_MAX`], so with many of them a few megabytes cause an index file.
const SHARDS: u64 = 64;

const VALUE_BYTES: usize = 512 * 1024;

/// Whether the newest segment of any log below `directory` has an index file.
fn has_active_index(directory: &Path) -> bool {
    let entries: Vec<_> = directory.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    let newest = entries.iter().filter_map(|path| paths::segment_sequence(path.file_name()?.to_str()?)).max();
    newest.is_some_and(|sequence| paths::index_path(directory, sequence).exists())
        || entries.iter().any(|path| path.is_dir() && has_active_index(path))
}

/// The offset, the key and a checksum of each record from `start` on.
fn checksums(site: &Site, start: usize) -> Vec<String> {
    let records = site.consume(&format!("events -o {start}"));
    let records = records.split(' ').map(|record| record.split_once('=').unwrap());
    records.map(|(name, value)| format!("{name}={:08x}", crc32fast::hash(value.as_bytes()))).collect()
}

async fn write(directory: &Path) -> Value {
    let data = directory.join("1");
    let site = Site::start_with(&data, None, &[&format!("shards={SHARDS}")]);
    site.create_topic("events");
    site.produce("events", "first=indexed");
    let filler = format!("filler={}", "x".repeat(VALUE_BYTES));
    let count = (UNINDEXED_BYTES_MAX / SHARDS) as usize / VALUE_BYTES + 1;
    // One producer writes them all, because the first would expire after a day if ten others followed it.
    site.produce("events -z none", &vec![filler; count].join(" "));
    wait::until("the active segment has an index file", || wait::equal(has_active_index(&data), true));
    site.produce("events", "last=unindexed");
    json!({"records": checksums(&site, 0)})
}

#[tokio::test(flavor = "multi_thread")]
async fn an_indexed_active_segment_keeps_its_records_and_producers() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let data = fixture.path.join("1");
        assert!(has_active_index(&data), "the segment rolled before the kill: record the archive again");
        let saved: Vec<String> = serde_json::from_value(fixture.saved["records"].clone()).unwrap();
        let mut site = Site::start(&data, None);
        fixture.compare("broker", &site, &[]).await;
        for start in [saved.len() / 2, 0] {
            assert_eq!(checksums(&site, start), saved[start..]);
        }

        // The index file has the state of the first producer. That of the last one comes from the scan.
        let client = site.client().await;
        let place = Place { topic: "events", partition: 0 };
        for offset in [0, saved.len() as i64 - 1] {
            let batch = place.batches(&client, offset, offset + 1).await.remove(0);
            assert_eq!(place.send(&client, batch).await.unwrap().base_offset, offset, "a retry was stored");
        }

        site.produce("events", "new=upgraded");
        site.kill_and_restart();
        assert_eq!(checksums(&site, 0)[..saved.len()], saved);
        assert_eq!(site.consume("events -o -1"), format!("{}:new=upgraded", saved.len()));
    }
}
