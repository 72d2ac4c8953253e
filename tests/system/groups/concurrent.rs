//! Services with concurrent handlers, while handlers fail, members join, and members and the broker are killed.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use caudal_client::{Client, GroupConfig, NewRecord, Record};
use caudal_harness::seeded::{Seeded, seed};
use caudal_harness::suite::size;
use caudal_harness::{Fixture, Process, environment, wait};
use caudal_tests::sdk;

use super::{GROUP, TOPIC};

/// Makes the test act as a service. It holds the broker's address, a seed and the path of the ledger.
const SERVICE: &str = "CAUDAL_TEST_SERVICE";
const TEST: &str = "groups::concurrent::concurrent_handlers_skip_nothing_under_failures_kills_and_rebalances";
const ROUND_RECORDS: u64 = 600;

/// Appends each handled value to the ledger. After a failure, it either continues or joins the group again.
async fn serve(arguments: &str) {
    // The input ends with the test, even if that is killed.
    std::thread::spawn(|| std::process::exit(std::io::stdin().lines().count() as i32));
    let arguments: Vec<&str> = arguments.splitn(3, ' ').collect();
    let client = wait::until_async("the broker", async || Ok(Client::connect(arguments[0]).await?)).await;
    let mut random = Seeded::new(arguments[1].parse().unwrap());
    let mut ledger = &std::fs::File::options().append(true).open(arguments[2]).unwrap();
    let group = GroupConfig::new(GROUP)
        .auto_commit(Some(Duration::from_millis(5)))
        .session_timeout(Duration::from_secs(2));
    loop {
        let join = async || Ok(client.consumer().group(group.clone()).subscribe([TOPIC]).build().await?);
        let mut consumer = wait::until_async("the member joins", join).await;
        for _ in 0..=random.below(3) {
            let handler = |record: Record| {
                let duration = Duration::from_millis(random.below(20));
                let fails = random.chance(1, 150);
                async move {
                    wait::pause_async(duration).await;
                    if fails {
                        return Err(Box::<dyn std::error::Error>::from("the handler has failed"));
                    }
                    Ok(ledger.write_all(&record.value.unwrap())?)
                }
            };
            consumer.handle_concurrently(16, handler).await.unwrap_err();
        }
        // It fails while the broker is down.
        drop(consumer.close().await);
    }
}

/// The number of different records in the ledger. A record may repeat, but never precedes an earlier one of its key.
fn handled(ledger: &Path) -> u64 {
    let mut counts: BTreeMap<u32, u32> = BTreeMap::new();
    for entry in std::fs::read(ledger).unwrap().as_chunks::<8>().0 {
        let entry = u64::from_be_bytes(*entry);
        let key = (entry >> 32) as u32;
        let sequence = entry as u32;
        let count = counts.entry(key).or_default();
        assert!(sequence <= *count, "key {key}: record {count} was skipped before {sequence}");
        *count += u32::from(sequence == *count);
    }
    counts.into_values().map(u64::from).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_handlers_skip_nothing_under_failures_kills_and_rebalances() {
    if let Ok(arguments) = std::env::var(SERVICE) {
        return serve(&arguments).await;
    }
    let mut broker = Fixture::new().topic("orders -p 4").broker();
    let address = broker.address().to_string();
    let client = sdk::connect(&broker).await;
    let ledger = tempfile::NamedTempFile::new().unwrap();
    let start = |seed: u64| {
        let mut command = environment::command(std::env::current_exe().unwrap());
        command.args(["--exact", TEST]).env(SERVICE, format!("{address} {seed} {}", ledger.path().display()));
        Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))
    };
    let mut random = Seeded::new(seed());
    let mut services = vec![start(random.draw())];
    let mut sequences = [0_u64; 30];
    let mut written = 0;
    for round in 0..size(4, 30) {
        // Markers and aborted records leave gaps in the offsets. Handling an aborted record would fail the ledger's check.
        let mut producer = client.transactional_producer("writer").build().await.unwrap();
        producer.begin().unwrap();
        producer.send(NewRecord::to(TOPIC).value(&[0xff; 8])).await.unwrap();
        producer.flush().await.unwrap();
        producer.abort().await.unwrap();
        producer.begin().unwrap();
        for _ in 0..ROUND_RECORDS {
            let key = random.below(sequences.len() as u64);
            let value = (key << 32 | sequences[key as usize]).to_be_bytes();
            sequences[key as usize] += 1;
            producer.send(NewRecord::to(TOPIC).key(&key.to_string()).value(&value)).await.unwrap();
        }
        producer.commit().await.unwrap();
        services.push(start(random.draw()));
        let moment = written + random.below(ROUND_RECORDS / 2);
        written += ROUND_RECORDS;
        wait::until("handlers are running", || wait::that(handled(ledger.path()), |count| *count > moment));
        let victim = services.remove(0);
        assert!(victim.is_running(), "{}", victim.stdout());
        victim.kill();
        if round % 4 == 1 {
            broker.kill().unwrap();
            broker.restart().unwrap();
        }
    }
    wait::until("every record is handled", || wait::equal(handled(ledger.path()), written));
}
