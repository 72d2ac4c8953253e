//! What `Produce`, `Publish`, `Fetch` and a job cost the broker, in allocations and system calls. Unlike times, these hardly depend on the machine.
//!
//! The broker is paused while a test sends, so that the requests arrive together as they do under load.

use std::io::Read;
use std::os::unix::net::UnixStream;

use caudal_harness::Fixture;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::stream_service_client::StreamServiceClient;
use caudal_proto::v1::{CreateQueueRequest, PublishRequest};
use caudal_tests::ids::publish_request;
use caudal_tests::queues;
use futures_util::future::join_all;
use tempfile::TempDir;

use super::*;

/// A broker that counts, with the topic `t`.
struct Counted {
    stage: Stage,
    directory: TempDir,
    /// Only the threads whose names begin with this are counted.
    only_threads: Option<&'static str>,
}

#[derive(Debug, Clone, Copy)]
struct Cost {
    allocations: f64,
    bytes: f64,
    /// Calls of `write`, `writev`, `pwritev` and `sendfile`.
    writes: f64,
    /// How often threads of the reader pool went back to sleep.
    pool_switches: f64,
}

impl Counted {
    async fn start(partitions: i32) -> Counted {
        let directory = tempfile::tempdir().unwrap();
        let fixture = Fixture::new().env("ALLOCATIONS_SOCKET", directory.path().join("socket"));
        let stage = Stage::of(fixture.listener("kafka").setting("shards=2")).await;
        stage.api.create("t", partitions, &[]).await;
        Counted { stage, directory, only_threads: None }
    }

    async fn clients(&self, count: usize) -> Vec<Client> {
        let mut clients = Vec::new();
        for _ in 0..count {
            clients.push(Client::connect(&self.stage).await);
        }
        clients
    }

    fn counts(&self) -> [f64; 4] {
        let mut text = String::new();
        UnixStream::connect(self.directory.path().join("socket")).unwrap().read_to_string(&mut text).unwrap();
        let read = |file: &str| std::fs::read_to_string(format!("/proc/{}/{file}", self.stage.pid()));
        let number = |text: &str| text.parse::<f64>().unwrap();
        let writes_in = |file: &str| {
            number(read(file).unwrap().lines().find_map(|line| line.strip_prefix("syscw: ")).unwrap())
        };
        let mut threads: Vec<Vec<&str>> = text.lines().map(|line| line.split(' ').collect()).collect();
        let mut writes = writes_in("io");
        if let Some(prefix) = self.only_threads {
            threads.retain(|thread| {
                read(&format!("task/{}/comm", thread[0])).is_ok_and(|name| name.starts_with(prefix))
            });
            writes = threads.iter().map(|thread| writes_in(&format!("task/{}/io", thread[0]))).sum();
        }
        let sum = |column: usize| threads.iter().map(|thread| number(thread[column])).sum();
        [sum(1), sum(2), writes, self.pool_switches()]
    }

    fn pool_switches(&self) -> f64 {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.stage.pid())).unwrap().flatten();
        let statuses =
            threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok());
        let switches = |status: String| {
            status
                .lines()
                .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:\t")?.parse::<f64>().ok())
        };
        statuses.filter(|status| status.starts_with("Name:\treader-")).filter_map(switches).sum()
    }

    /// The cost of each of the `items` that `work` has. The first runs fill the broker's buffers, and its periodic tasks only add to
    /// a run, so the cheapest counts.
    async fn cost(&self, items: usize, mut work: impl AsyncFnMut()) -> Cost {
        work().await;
        let mut least = [f64::MAX; 4];
        for _ in 0..8 {
            let before = self.counts();
            work().await;
            let after = self.counts();
            least = std::array::from_fn(|at| least[at].min((after[at] - before[at]) / items as f64));
        }
        let [allocations, bytes, writes, pool_switches] = least;
        assert!(allocations > 0.0, "the counted threads did not do the work");
        Cost { allocations, bytes, writes, pool_switches }
    }

    /// Each client sends its request, and gets no error.
    async fn produce(&self, clients: &mut [Client], request: impl Fn(i32) -> produce::Request) {
        self.stage.pause().unwrap();
        let mut numbers = Vec::new();
        for (number, client) in (0..).zip(&mut *clients) {
            numbers.push(client.send(9, &request(number)).await);
        }
        self.stage.go_on().unwrap();
        for (client, number) in clients.iter_mut().zip(numbers) {
            let response = client.answer::<produce::Request>(9, number).await;
            assert!(
                response.responses[0].partition_responses.iter().all(|it| it.error_code == ErrorCode::NONE)
            );
        }
    }
}

fn record() -> bytes::Bytes {
    batch(&[&[7; 100]], Codec::None)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_produce_request_allocates_six_times_at_most_and_no_buffer() {
    let broker = Counted::start(2).await;
    let mut clients = broker.clients(200).await;
    let request = |number| produce_request("t", -1, &[(number % 2, record())]);
    let cost = broker.cost(200, async || broker.produce(&mut clients, request).await).await;
    assert!(cost.allocations <= 6.0 && cost.bytes <= 4096.0 && cost.writes <= 1.0, "{cost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_publish_allocates_no_memory_for_calls_to_other_brokers() {
    let broker = Counted::start(1).await;
    let service = StreamServiceClient::new(broker.stage.channel());
    let request = PublishRequest { topic: "t".to_owned(), ..publish_request("a=1") };
    let publish = async |_| service.clone().publish(request.clone()).await.unwrap();
    let cost = broker.cost(50, async || drop(join_all((0..50).map(publish)).await)).await;
    assert!(cost.allocations <= 72.0 && cost.bytes <= 32_768.0, "{cost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_of_a_wide_request_allocates_three_times_at_most_and_shares_its_write() {
    let broker = Counted::start(16).await;
    let mut clients = broker.clients(60).await;
    let request = produce_request("t", -1, &Vec::from_iter((0..16).map(|partition| (partition, record()))));
    let cost = broker.cost(60 * 16, async || broker.produce(&mut clients, |_| request.clone()).await).await;
    assert!(cost.allocations <= 3.0 && cost.writes <= 0.25, "{cost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_partitions_of_a_memory_topic_share_the_write_that_notes_their_ends() {
    let broker = Counted::start(1).await;
    broker.stage.api.create("m", 64, &[("durability", "memory")]).await;
    let mut clients = broker.clients(1).await;
    let request = produce_request("m", -1, &Vec::from_iter((0..64).map(|partition| (partition, record()))));
    let cost = broker.cost(64, async || broker.produce(&mut clients, |_| request.clone()).await).await;
    assert!(cost.writes <= 1.5, "{cost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_costs_no_allocation_for_each_idle_partition_of_its_queue() {
    let mut allocations = Vec::new();
    for partitions in [4, 100] {
        let broker = Counted::start(partitions).await;
        let mut client = broker.clients(1).await.remove(0);
        let mut service = QueueServiceClient::new(broker.stage.channel());
        let create = CreateQueueRequest { queue: "q".into(), topics: vec!["t".into()], ..Default::default() };
        service.create_queue(create).await.unwrap();
        let jobs = async || {
            for partition in 0..4 {
                client.produce("t", partition, record()).await;
                assert_eq!(service.receive(queues::request("q", 1)).await.unwrap().get_ref().leased.len(), 1);
            }
        };
        allocations.push(broker.cost(4, jobs).await.allocations);
    }
    assert!(allocations[1] < allocations[0] + 96.0, "{allocations:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_waits_for_a_record_allocates_no_buffer_future_or_timer() {
    let broker = Counted::start(1).await;
    let (mut readers, mut writer) = (broker.clients(100).await, broker.clients(1).await.remove(0));
    let mut offset = 0;
    let deliver = async || {
        let mut numbers = Vec::new();
        for reader in &mut readers {
            numbers.push(reader.send(12, &fetch_request("t", 0, offset, 60_000)).await);
        }
        offset = writer.produce("t", 0, record()).await.base_offset + 1;
        for (reader, number) in readers.iter_mut().zip(numbers) {
            let response = reader.answer::<fetch::Request>(12, number).await;
            assert_eq!(response.responses[0].partitions[0].records.0[0].len(), record().len());
        }
    };
    let cost = broker.cost(100, deliver).await;
    assert!(cost.allocations <= 15.0 && cost.bytes <= 4096.0, "{cost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_copies_no_batch_and_changes_no_thread() {
    const BATCHES: usize = 3000;
    let mut broker = Counted::start(1).await;
    let request = produce_request("t", -1, &vec![(0, batch(&[&[7; 1000]], Codec::None)); BATCHES]);
    broker.clients(1).await[0].ask(9, &request).await;
    // Nothing is recent after a restart.
    broker.stage.broker.stop().unwrap();
    std::fs::remove_file(broker.directory.path().join("socket")).unwrap();
    broker.stage.restart().await;
    broker.stage.wait_until_usable();
    let mut client = broker.clients(1).await.remove(0);
    let replay = async || {
        for offset in [0, 1000] {
            assert!(client.fetch("t", 0, offset, 0).await.records.0[0].len() > 1_000_000);
        }
    };
    // A replay has a low priority. On a busy machine it takes so long that the shards' periodic tasks would outweigh it.
    broker.only_threads = Some("replay");
    let cost = broker.cost(2000, replay).await;
    assert!(cost.allocations <= 0.1 && cost.bytes <= 400.0 && cost.writes <= 0.02, "{cost:?}");
    assert!(cost.pool_switches == 0.0, "{cost:?}");
}
