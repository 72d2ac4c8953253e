//! A broker stays within its memory whatever its clients do, and the smallest value still takes the largest batch.

mod connections;
mod largest_batch;
mod loads;
mod usage;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use caudal_harness::suite::size;
use caudal_harness::{Broker, Cli, Fixture, wait};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::beside::own_memory;
use caudal_tests::compaction::EAGER;
use caudal_tests::hostile::call;
use caudal_tests::http::{scrape, wait_for_metric};
use caudal_tests::{kinesis, pubsub};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use self::loads::{Load, PARTITIONS};
use self::usage::{Peak, Sockets};

const LARGE_BATCHES: (&str, &str) = ("max.message.bytes", "16777216");

const LISTENERS: [&str; 4] = ["grpc", "kafka", "kinesis", "registry"];

/// Each greedy test saturates the processor. Beside 32 busy shards, a broker with two would get almost none of it.
static PROCESSOR: Mutex<()> = Mutex::const_new(());

/// Also lets this process open thousands of connections.
fn all_listeners() -> Fixture {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
    Fixture::new().listener("kafka").listener("kinesis").listener("registry")
}

async fn stage(memory_mib: u64, shards: u32, stall_timeout: &str) -> Stage {
    let fixture = all_listeners().setting(format!("shards={shards}"));
    let fixture = match usage::cgroup() {
        // The broker derives the setting from the cgroup's limit.
        Some(cgroup) => {
            let join = r#"echo $$ >"$0/cgroup.procs" && exec "$@""#;
            fixture.launcher(Cli::offline().wrapped(["sh", "-c", join, cgroup.to_str().unwrap()]))
        }
        None => fixture.setting(format!("memory_bytes={memory_mib}MiB")),
    };
    // The topics of all protocols stay small on disk.
    let settings = [stall_timeout, "topic.retention.bytes=32MiB", "topic.segment.bytes=32MiB"];
    let stage = Stage::of(fixture.settings(&settings)).await;
    assert_eq!(scrape(&stage)["caudal_memory_setting_bytes"], (memory_mib << 20) as f64);
    stage.api.create("plain", PARTITIONS, &[LARGE_BATCHES]).await;
    stage.api.create("compacted", PARTITIONS, &[("cleanup.policy", "compact")]).await;
    stage.api.create("large", 1, &[]).await;
    stage.api.send_batch("large", 0, batch(&[&vec![7; 15 << 20]], Codec::Zstd)).await.unwrap();
    kinesis::Client::to(&stage).ok("CreateStream", json!({"ShardCount": 1})).await;
    pubsub::Client::to(&stage).create_topic("projects/shop/topics/published").await.unwrap();
    stage
}

async fn seconds(count: u64) {
    wait::pause_async(Duration::from_secs(count)).await;
}

/// Runs the loads until each has begun a request, and then for as long as `period` takes.
async fn peak_under(broker: &Broker, loads: &[Load], period: impl Future<Output = ()>) -> Peak {
    let sockets = Sockets::of(broker);
    let is_over = Arc::new(AtomicBool::new(false));
    let (process, sampler_is_over) = (broker.pid(), Arc::clone(&is_over));
    let sampler = std::thread::spawn(move || {
        let mut peak = Peak::default();
        let mut samples = 0;
        // The memory is 0 once the process is gone.
        while let (false, bytes @ 1..) = (sampler_is_over.load(Ordering::Relaxed), own_memory(process)) {
            // Listing the sockets is slow.
            let has_sockets = usage::cgroup().is_some() || samples % 100 == 0;
            peak.record(bytes, if has_sockets { sockets.bytes() } else { 0 });
            samples += 1;
            wait::pause(Duration::from_millis(2));
        }
        peak
    });
    let mut clients = JoinSet::new();
    for load in loads {
        load.requests.store(0, Ordering::Relaxed);
        load.start(broker, &mut clients);
    }
    for load in loads {
        wait::until(load.name, || wait::that(load.requests.load(Ordering::Relaxed), |sent| *sent > 0));
    }
    period.await;
    assert!(clients.try_join_next().is_none(), "a client has panicked");
    clients.shutdown().await;
    is_over.store(true, Ordering::Relaxed);
    sampler.join().unwrap()
}

/// With its sockets, the process stays within a container for which this setting is the default.
fn assert_within(memory_mib: u64, load: &str, peak: &Peak) {
    eprintln!("{memory_mib} MiB, {load}: {peak:?}");
    // The buffers of busy connections are outside the setting. Only the least setting leaves no slack for them.
    let anonymous_mib = memory_mib.max(256 + 128);
    assert!(peak.anonymous < anonymous_mib && peak.sum < 2 * memory_mib, "{load}: {peak:?}");
}

/// The loads have about 600 connections.
async fn stays_below(memory_mib: u64, shards: u32) {
    let _turn = PROCESSOR.lock().await;
    let stage = stage(memory_mib, shards, "stall_timeout_ms=3000").await;
    let loads = loads::all(&stage);
    // Together the loads delay each other, so the full form also runs each alone.
    for load in loads.chunks(1).take(size(0, loads.len())) {
        assert_within(memory_mib, load[0].name, &peak_under(&stage, load, seconds(4)).await);
    }
    let written = || {
        scrape(&stage).get(r#"caudal_topic_produced_records_total{topic="plain"}"#).copied().unwrap_or(0.0)
    };
    let before = written();
    let period = async {
        seconds(size(6, 30)).await;
        wait::until("overload does not stop all writes", || {
            wait::that(written(), |records| *records > before)
        });
    };
    assert_within(memory_mib, "all loads", &peak_under(&stage, &loads, period).await);

    wait::until("the budgets are free again", || {
        let metrics = scrape(&stage);
        let used = |name| metrics[&format!("caudal_budget_used{{budget=\"broker_{name}_bytes\"}}")];
        wait::equal(["request", "write", "response", "window"].map(used), [0.0; 4])
    });
    stage.api.send_values("large", 0, &["after"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn greedy_clients_stay_below_the_least_memory() {
    stays_below(256, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_senders_and_greedy_producers_fit_the_smallest_container() {
    let _turn = PROCESSOR.lock().await;
    let count = size(300, 1000);
    let stage = stage(256, 2, "stall_timeout_ms=30000").await;
    let _idle = connections::idle_senders(&stage, "grpc", false, size(30, 1000)).await;
    let peak = peak_under(&stage, &[loads::kafka_producers(count)], seconds(size(4, 20))).await;
    eprintln!("256 MiB, idle senders and greedy producers: {peak:?}");
    // So many connections need memory beyond the setting, but must fit into the container.
    assert!(peak.sum < 512, "{peak:?}");
    // 64 MiB for large buffers. Each socket also has 128 KiB in each direction.
    let sockets_mib = 64 + u64::from(count) / 4;
    assert!((1..sockets_mib).contains(&peak.sockets), "{peak:?}");
    assert!(scrape(&stage)["caudal_connections_accepted_total"] > f64::from(count));
    assert!(!stage.broker.log().contains("connection is closed: throttled"), "Kafka producers must wait");
}

#[tokio::test(flavor = "multi_thread")]
async fn greedy_clients_stay_below_the_memory_of_32_shards() {
    stays_below(1024, 32).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordinary_write_passes_while_large_requests_fill_the_broker() {
    const HELD_BYTES: usize = 12 << 20;
    let stage = Stage::with(&["memory_bytes=256MiB", "stall_timeout_ms=3600000"]).await;
    stage.api.create("plain", 1, &[LARGE_BATCHES]).await;

    // Three clients each leave out the last byte of a request.
    let head = format!(
        "POST /v1/topics/plain/records HTTP/1.1\r\nHost: localhost\r\n\
         Content-Type: application/x-ndjson\r\nContent-Length: {}\r\n\r\n",
        HELD_BYTES + 1
    );
    let request = [head.as_bytes(), &vec![b' '; HELD_BYTES]].concat();
    let mut stalled = Vec::new();
    for host in 2..5 {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, host], 0).into()).unwrap();
        let mut connection = socket.connect(stage.address().parse().unwrap()).await.unwrap();
        connection.write_all(&request).await.unwrap();
        stalled.push(connection);
    }
    let used = r#"caudal_budget_used{budget="broker_request_bytes"}"#;
    wait_for_metric(&stage, used, Some((3 * HELD_BYTES) as f64));

    stage.api.send_batch("plain", 0, batch(&[&vec![7; 900_000]], Codec::None)).await.unwrap();
    let large = call(&stage, "/caudal.v1.ProduceService/Produce", unknown_field(3 << 20)).await;
    assert_eq!(large.code(), tonic::Code::ResourceExhausted, "{large}");
}

fn unknown_field(bytes: usize) -> Vec<u8> {
    let mut message = Vec::new();
    prost::encoding::bytes::encode(15, &vec![0; bytes], &mut message);
    message
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_can_never_fit_names_the_setting() {
    let stage = Stage::with(&["memory_bytes=256MiB"]).await;
    let status = call(&stage, "/caudal.v1.ProduceService/Produce", unknown_field(40 << 20)).await;
    assert_eq!(status.code(), tonic::Code::InvalidArgument, "{status}");
    assert!(status.message().contains("memory_bytes"), "{status}");
}

#[test]
fn the_pools_follow_the_shards_and_the_log_reports_them() {
    let broker = Fixture::new().settings(&["memory_bytes=32GiB", "shards=16"]).broker();
    let count = |prefix: &str| {
        let threads = std::fs::read_dir(format!("/proc/{}/task", broker.pid())).unwrap().flatten();
        let names = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("comm")).ok());
        names.filter(|name| name.starts_with(prefix)).count()
    };
    wait::until("all threads have their names", || {
        wait::equal((count("reader-"), count("cleaner")), (32, 4))
    });
    assert_eq!(scrape(&broker)["caudal_memory_setting_bytes"], (32_u64 << 30) as f64);
    let log = broker.log();
    let line = log.lines().find(|line| line.contains("resources")).expect("the startup line");
    let derived = "budget_mib=32768 shards=16 readers=32 decompressions=16 uploads=16 cleaners=4";
    for text in ["cores=", "memory_mib=", "open_files=", derived] {
        assert!(line.contains(text), "{line}");
    }
}

#[test]
fn several_cleaners_serve_the_partitions_of_all_shards() {
    let flags: String = EAGER.iter().map(|(key, value)| format!(" -c {key}={value}")).collect();
    let fixture = Fixture::new().settings(&["memory_bytes=32GiB", "shards=12"]);
    let broker = fixture.topic(format!("users -p 24{flags}")).broker();
    let lines: String = (0..2000).map(|number| format!("key-{} {number}\n", number % 1000)).collect();
    broker.input(lines.as_str()).ok(["produce", "users", "-f", r"%k %v\n"]);
    let records = || broker.ok("consume users -e").lines().count();
    wait::until("only the newest record of each key remains", || wait::equal(records(), 1000));
}
