//! What one request, and one client in a while, can do to others, in each of the ways that are here: a healthy client
//! beside it has an address, a connection and a thread of its own. `benches/README.md` says how to take the figures.

use std::collections::VecDeque;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker::runtime::clock::Clock;
use caudal_harness::suite::size;
use caudal_harness::wait;
use caudal_kafka::Output;
use caudal_kafka::messages::fetch as kafka_fetch;
use caudal_proto::batch::Codec;
use caudal_proto::v1::{
    DescribeTopicsRequest, FetchFormat, FetchItem, FetchRequest, ListOffsetsItem, ListOffsetsRequest,
    PlainRecords, ProduceItem, ProduceRequest, Record, RecordHeader, list_offsets_item, produce_item,
};
use caudal_tests::api::{Api, Stage, named};
use caudal_tests::batches::{WHEN, batch};
use caudal_tests::beside::{own_memory, processor_times};
use caudal_tests::hostile::ask;
use caudal_tests::http2::Said;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::Client;
use caudal_tests::kafka::long_names;
use prost::Message;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tonic::transport::Channel;

/// The most memory that one request may take.
const REQUEST_MEMORY_MAX: u64 = 100 << 20;

/// The most memory that the broker may have beside one client, whatever that does.
const CLIENT_MEMORY_MAX: u64 = 400 << 20;

/// What may be left of that when the client has gone: small blocks that live on have free ones between them.
const LEFT_MAX: u64 = 40 << 20;

/// The short form keeps up one way of each kind; the full form, all of them.
const SHORT_FORM: [&str; 3] =
    ["60 batches of 1 MB", "messages that stop in the middle", "Kafka: answers that are not taken"];

const PRODUCE: &str = "/caudal.v1.ProduceService/Produce";
const STREAM: &str = "/caudal.v1.ProduceService/ProduceStream";
const FETCH: &str = "/caudal.v1.FetchService/Fetch";
const OFFSETS: &str = "/caudal.v1.FetchService/ListOffsets";
const DESCRIBE: &str = "/caudal.v1.TopicService/DescribeTopics";

/// What a client does on each of its connections.
enum Does {
    /// Asks again as soon as it is answered.
    Asks(&'static str, Vec<u8>),
    /// Says something and takes no answer. There are ever new connections, and the oldest are closed.
    Says(Said),
    /// The same over Kafka's protocol: sends a request, and takes the answer or not.
    Kafka { request: Vec<Bytes>, takes: bool },
}

/// A way to be greedy, and with how many connections.
struct Way {
    name: &'static str,
    connections: usize,
    does: Does,
}

fn asks(name: &'static str, connections: usize, path: &'static str, message: Vec<u8>) -> Way {
    Way { name, connections, does: Does::Asks(path, message) }
}

fn says(name: &'static str, connections: usize, say: impl Fn(&mut Said)) -> Way {
    let mut said = Said::hello();
    say(&mut said);
    Way { name, connections, does: Does::Says(said) }
}

fn produce(data: impl IntoIterator<Item = produce_item::Data>) -> Vec<u8> {
    let item = |data| ProduceItem { topic: Some(named("t")), partition: Some(0), data: Some(data) };
    ProduceRequest { acks: 0, items: data.into_iter().map(item).collect() }.encode_to_vec()
}

fn fetch(items: usize, format: FetchFormat) -> Vec<u8> {
    let item = FetchItem { topic: Some(named("large")), partition: Some(0), ..Default::default() };
    FetchRequest { items: vec![item; items], format: format as i32, ..Default::default() }.encode_to_vec()
}

fn records(count: usize, bytes: usize) -> produce_item::Data {
    let header = RecordHeader { key: String::new(), value: None };
    let record =
        Record { value: Some(vec![7; bytes].into()), headers: vec![header; 2], ..Default::default() };
    produce_item::Data::Records(PlainRecords { records: vec![record; count] })
}

/// A `Fetch` of one place that is named often.
fn kafka_fetch() -> Vec<Bytes> {
    let place = kafka_fetch::Partition { partition_max_bytes: 1, ..Default::default() };
    let topic =
        kafka_fetch::Topic { topic: "large".into(), partitions: vec![place; 10_000], ..Default::default() };
    let request = kafka_fetch::Request { max_bytes: i32::MAX, topics: vec![topic], ..Default::default() };
    let mut output = Output::default();
    output.request(12, 1, "greedy", &request);
    output.take()
}

fn ways() -> Vec<Way> {
    let bomb = batch(&[&vec![0; 80 << 20]], Codec::Zstd);
    let whole = batch(&[&vec![7; 1 << 20][..1_048_000]], Codec::None);
    let item = |time| ListOffsetsItem {
        topic: Some(named("large")),
        partition: Some(0),
        at: Some(list_offsets_item::At::TimestampMs(WHEN - time)),
    };
    let times = ListOffsetsRequest { items: (0..10_000).map(item).collect() };
    vec![
        asks("60 MB of empty elements", 4, PRODUCE, [0x12, 0].repeat(30 << 20)),
        asks("60 MB of unknown fields", 4, PRODUCE, [0x7a, 0].repeat(30 << 20)),
        asks("100,000 plain records", 8, PRODUCE, produce([records(100_000, 0)])),
        asks("a plain record of 60 MB", 8, PRODUCE, produce([records(1, 60 << 20)])),
        asks("60 batches of 1 MB", 8, PRODUCE, produce(vec![produce_item::Data::Batch(whole); 60])),
        asks(
            "batches that inflate without end",
            8,
            PRODUCE,
            produce(vec![produce_item::Data::Batch(bomb); 50]),
        ),
        asks("one place named 50 times, as records", 8, FETCH, fetch(50, FetchFormat::Records)),
        asks("10,000 timestamps", 8, OFFSETS, times.encode_to_vec()),
        asks(
            "200,000 partitions described",
            8,
            DESCRIBE,
            DescribeTopicsRequest { names: vec!["wide".to_owned(); 100] }.encode_to_vec(),
        ),
        says("records that are not taken", 50, |said| {
            for _ in 0..10 {
                said.ask(FETCH, &fetch(1, FetchFormat::Records));
            }
        }),
        says("batches that are not taken", 50, |said| {
            for _ in 0..10 {
                said.ask(FETCH, &fetch(1, FetchFormat::Batches));
            }
        }),
        says("messages that stop in the middle", 50, |said| {
            for _ in 0..4 {
                said.begin(PRODUCE, 60 << 20, &[7; 3 << 20]);
            }
        }),
        says("streams that are not used", 40, |said| {
            for _ in 0..1000 {
                said.call(STREAM);
            }
        }),
        Way {
            name: "Kafka: one place named 10,000 times",
            connections: 8,
            does: Does::Kafka { request: kafka_fetch(), takes: true },
        },
        Way {
            name: "Kafka: answers that are not taken",
            connections: 50,
            does: Does::Kafka { request: long_names(), takes: false },
        },
    ]
}

impl Way {
    /// Goes this way for some seconds.
    async fn go(&self, stage: &Stage, seconds: u64) {
        let over = wait::pause_async(Duration::from_secs(seconds));
        match &self.does {
            Does::Asks(path, message) => {
                let (path, message) = (*path, Bytes::from(message.clone()));
                let mut asking = JoinSet::new();
                for _ in 0..self.connections {
                    let endpoint = Channel::from_shared(stage.broker.uri()).unwrap();
                    let (channel, message) = (endpoint.connect().await.unwrap(), message.clone());
                    asking.spawn(async move {
                        loop {
                            // Refused or not.
                            let _answer = ask(&channel, path, message.clone()).await;
                        }
                    });
                }
                over.await;
                asking.shutdown().await;
            }
            Does::Kafka { request, takes } => {
                let address =
                    stage.broker.ready("kafka").expect("the broker speaks Kafka's protocol").to_owned();
                let mut asking = JoinSet::new();
                for _ in 0..self.connections {
                    let (address, request, takes) = (address.clone(), request.clone(), *takes);
                    asking.spawn(async move {
                        loop {
                            let mut client = Client::connect_to(&address).await;
                            // Until the broker closes the connection.
                            while sent(&mut client, &request).await {
                                if takes && client.frame().await.is_none() {
                                    break;
                                }
                            }
                        }
                    });
                }
                over.await;
                asking.shutdown().await;
            }
            Does::Says(said) => {
                let mut open = VecDeque::new();
                let saying = async {
                    loop {
                        open.push_back(said.to(stage.broker.address()));
                        if open.len() > self.connections {
                            open.pop_front();
                            wait::pause_async(Duration::from_millis(100)).await;
                        }
                        tokio::task::yield_now().await;
                    }
                };
                let _over = timeout(Duration::from_secs(seconds), saying).await;
            }
        }
    }
}

async fn sent(client: &mut Client, request: &[Bytes]) -> bool {
    for chunk in request {
        if client.io.write_all(chunk).await.is_err() {
            return false;
        }
    }
    true
}

/// How long the shards' threads of a broker have worked, in ms: while one works, everybody else on it waits.
fn shards_ms(broker: u32) -> f64 {
    let name = |thread: &std::path::Path| std::fs::read_to_string(thread.join("comm")).unwrap_or_default();
    let shards = processor_times(broker).into_iter().filter(|(thread, _)| name(thread).starts_with("shard-"));
    shards.map(|(_, time)| time.as_secs_f64() * 1000.0).sum()
}

/// A client that writes a record every 10 ms and reads it, on a thread of its own.
struct Healthy {
    stop: Arc<AtomicBool>,
    work: JoinHandle<Noticed>,
}

/// What it noticed.
#[derive(Debug)]
struct Noticed {
    /// How long each record took, in µs; in order.
    waits: Vec<u64>,
    /// The most bytes of memory that the broker had.
    memory: u64,
}

impl Healthy {
    fn begin(stage: &Stage) -> Healthy {
        let stop = Arc::<AtomicBool>::default();
        let (stopped, uri, broker) = (Arc::clone(&stop), stage.broker.uri(), stage.broker.pid());
        let work = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(Healthy::work(uri, broker, &stopped))
        });
        Healthy { stop, work }
    }

    async fn work(uri: String, broker: u32, stopped: &AtomicBool) -> Noticed {
        let api = Api::connect_to(uri, Ipv4Addr::new(127, 0, 0, 2)).await;
        let most = Arc::<AtomicU64>::default();
        let seen = Arc::clone(&most);
        tokio::spawn(async move {
            loop {
                seen.fetch_max(own_memory(broker), Ordering::Relaxed);
                wait::pause_async(Duration::from_millis(2)).await;
            }
        });
        let (clock, mut waits) = (Clock::start(), Vec::new());
        let mut due = interval(Duration::from_millis(10));
        due.set_missed_tick_behavior(MissedTickBehavior::Skip);
        while !stopped.load(Ordering::Relaxed) || waits.is_empty() {
            due.tick().await;
            let since = clock.micros();
            let round = async {
                let written = api.send_values("healthy", 0, &["x"]).await;
                api.fetch_now("healthy", 0, written.base_offset, FetchFormat::Records).await
            };
            let read = wait::done("the healthy client's record", round).await;
            assert_eq!((read.error, read.records.len()), (None, 1));
            waits.push(clock.micros() - since);
        }
        waits.sort_unstable();
        Noticed { waits, memory: most.load(Ordering::Relaxed) }
    }

    fn end(self) -> Noticed {
        self.stop.store(true, Ordering::Relaxed);
        self.work.join().expect("the healthy client was served")
    }
}

impl Noticed {
    /// The wait that so many of a hundred records had at most.
    fn wait(&self, percent: usize) -> String {
        let at = (self.waits.len() * percent / 100).min(self.waits.len() - 1);
        format!("{:.1} ms", self.waits[at] as f64 / 1000.0)
    }
}

/// A broker with something to ask for.
async fn stage() -> Stage {
    let stage = Stage::with(&[LISTEN]).await;
    let configs = [("retention.bytes", "1073741824")];
    for (topic, partitions) in [("healthy", 1), ("t", 1), ("large", 1)] {
        stage.api.create(topic, partitions, &configs).await;
    }
    for _ in 0..4 {
        stage.api.send_batch("large", 0, batch(&[&vec![7; 15 << 20]], Codec::Zstd)).await.unwrap();
    }
    // Last: on a busy machine its creation returns before its logs are open, and a later topic would wait behind them.
    stage.api.create("wide", 2000, &configs).await;
    stage
}

#[tokio::test(flavor = "multi_thread")]
async fn any_single_request_takes_its_share() {
    let stage = stage().await;
    eprintln!(
        "| one request | others wait at most | work of shards | memory | answered after |\n|---|---|---|---|---|"
    );
    for way in ways() {
        let Does::Asks(path, message) = way.does else { continue };
        let endpoint = Channel::from_shared(stage.broker.uri()).unwrap();
        let (channel, message) = (endpoint.connect().await.unwrap(), Bytes::from(message));
        let (before, worked) = (stage.memory(), shards_ms(stage.broker.pid()));
        let (healthy, clock) = (Healthy::begin(&stage), Clock::start());
        // Refused or not.
        let _answer = ask(&channel, path, message).await;
        let (ms, worked) = (clock.micros() / 1000, shards_ms(stage.broker.pid()) - worked);
        let noticed = healthy.end();
        let grown = noticed.memory.saturating_sub(before);
        eprintln!("| {} | {} | {worked:.0} ms | {} MB | {ms} ms |", way.name, noticed.wait(100), grown >> 20);
        assert!(grown < REQUEST_MEMORY_MAX, "{}: {} MB", way.name, grown >> 20);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_one_client_does_others_are_served_and_memory_is_given_back() {
    let seconds = std::env::var("CAUDAL_GREEDY_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(1);
    let stage = stage().await;
    let before = stage.memory();
    eprintln!(
        "| one client, {seconds} s | half wait | p99 | worst | memory | left ten seconds later |\n|---|---|---|---|---|---|"
    );
    let nobody = asks("nobody", 0, PRODUCE, Vec::new());
    let all = std::iter::once(nobody).chain(ways());
    let chosen: Vec<Way> = all.filter(|way| size(SHORT_FORM.contains(&way.name), true)).collect();
    assert!(chosen.len() >= SHORT_FORM.len(), "a way of the short form does not exist");
    for way in chosen {
        let healthy = Healthy::begin(&stage);
        way.go(&stage, seconds).await;
        let noticed = healthy.end();
        let left = wait::until(&format!("the memory of \"{}\" is returned", way.name), || {
            wait::that(stage.memory().saturating_sub(before), |left| *left <= LEFT_MAX)
        });
        let (half, p99, worst) = (noticed.wait(50), noticed.wait(99), noticed.wait(100));
        let (memory, left) = (noticed.memory >> 20, left >> 20);
        eprintln!("| {} | {half} | {p99} | {worst} | {memory} MB | {left} MB |", way.name);
        assert!(noticed.memory < CLIENT_MEMORY_MAX, "{}: {memory} MB", way.name);
    }
}
