//! The CLI and the SDK work with a route to only one address, because any broker passes calls to the others.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use caudal_client::{Client, NewRecord};
use caudal_harness::{Cluster, Fixture, port, wait};
use caudal_proto::v1::{self, Operation, Reason};
use caudal_tests::access::{PASSWORD, Secured, TOPIC, on_topic, reason};
use caudal_tests::sdk;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tonic::Code;

/// Makes every broker advertise an address that refuses connections. The brokers of a secured cluster do not use it.
fn hide(cluster: &mut Cluster) {
    for broker in &mut cluster.brokers {
        let advertised = format!("127.0.0.1:{}", port::free().unwrap());
        broker.stop().unwrap();
        broker.restart_with(&[&format!("grpc.advertise={advertised}")]).unwrap();
        wait::until("the address is known", || {
            wait::contains(broker.run("cluster nodes").success()?, &advertised)
        });
    }
    cluster.wait_until_usable();
}

/// A TCP load balancer, which gives each connection to the next broker.
struct Balancer {
    address: String,
    bytes: Arc<AtomicUsize>,
}

impl Balancer {
    async fn start(cluster: &Cluster) -> Balancer {
        Balancer::limited(cluster, usize::MAX).await
    }

    /// It closes a connection whose client sends more than `limit` bytes.
    async fn limited(cluster: &Cluster, limit: usize) -> Balancer {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let brokers: Vec<String> = cluster.brokers.iter().map(|it| it.address().to_owned()).collect();
        let bytes = Arc::new(AtomicUsize::new(0));

        let counter = Arc::clone(&bytes);
        tokio::spawn(async move {
            for broker in brokers.iter().cycle() {
                let (client, _) = listener.accept().await.unwrap();
                let Ok(broker) = TcpStream::connect(broker).await else { continue };
                let (from_client, to_client) = client.into_split();
                let (from_broker, to_broker) = broker.into_split();
                let requests = copy(from_client, to_broker, limit, Arc::clone(&counter));
                let responses = copy(from_broker, to_client, usize::MAX, Arc::clone(&counter));
                tokio::spawn(async move {
                    tokio::select! {
                        () = requests => {}
                        () = responses => {}
                    }
                });
            }
        });
        Balancer { address, bytes }
    }
}

async fn copy(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut allowed: usize,
    counter: Arc<AtomicUsize>,
) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        counter.fetch_add(length, Ordering::Relaxed);
        let Some(rest) = allowed.checked_sub(length) else { return };
        allowed = rest;
        if to.write_all(&buffer[..length]).await.is_err() {
            return;
        }
    }
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_groups_queues_and_transactions_work_through_each_single_broker() {
    let mut cluster = Fixture::new().secured().topic("t -p 3").cluster(3);
    cluster.ok("queue create jobs --topic t");
    hide(&mut cluster);

    for (turn, broker) in cluster.brokers.iter().enumerate() {
        let client = sdk::connect(broker).await;
        let mut producer = client.transactional_producer("writer").build().await.unwrap();
        producer.begin().unwrap();
        producer.send(NewRecord::to("t").value(&format!("{turn}t"))).await.unwrap();
        producer.commit().await.unwrap();
        for partition in 0..3 {
            broker.input(format!("{turn}{partition}\n")).ok(format!("produce t -p {partition}"));
        }

        let expected = ["0", "1", "2", "t"].map(|last| format!("{turn}{last}"));
        assert_eq!(sorted(&broker.ok("consume t -g readers -n 4")), expected);
        assert_eq!(sorted(&broker.ok("consume --queue jobs -n 4")), expected);
    }

    // Streams that a broker passes on do not hold up its shutdown.
    let follower = cluster.brokers[0].spawn("consume t");
    wait::until("the consumer follows", || wait::equal(follower.stdout().lines().count(), 12));
    assert!(cluster.brokers[0].stop().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_behind_a_balancer_writes_each_record_once_and_in_order_while_brokers_are_killed() {
    let mut secured = Secured::start(3, &[]);
    secured.create_topic("t -p 3");
    secured.input(PASSWORD).ok("user create ann --password-stdin --admin");
    hide(&mut secured);
    let balancer = Balancer::start(&secured).await;
    let authority = secured.ok("security authority");

    let builder = Client::builder(&balancer.address).request_timeout(wait::PATIENCE);
    let client = builder.authority(authority.trim()).password("ann", PASSWORD).connect().await.unwrap();
    let producer = client.producer().build().await.unwrap();
    let mut deliveries = Vec::new();
    for number in 0..900 {
        let value = number.to_string();
        let record = NewRecord::to("t").partition(number % 3).value(&value);
        deliveries.push(producer.send(record).await.unwrap());

        // Each broker dies once, with writes in flight.
        let victim = usize::try_from(number / 300).unwrap();
        match number % 300 {
            100 => drop(secured.brokers[victim].kill().unwrap()),
            200 => {
                wait::done("the writes", producer.flush()).await.unwrap();
                secured.restart(&[victim]);
                secured.wait_until_usable();
            }
            _ => {}
        }
    }
    for delivery in deliveries {
        wait::done("the write", delivery).await.unwrap();
    }

    for partition in 0..3 {
        let expected: Vec<String> = (partition..900).step_by(3).map(|number| number.to_string()).collect();
        let read = secured.at(&balancer.address).ok(format!("consume t -p {partition} -e"));
        assert_eq!(read.lines().collect::<Vec<_>>(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reachable_brokers_are_used_directly_unless_one_address_is_required() {
    const BYTES: usize = 500_000;
    let cluster = Fixture::new().topic("t -p 3").cluster(3);
    let balancer = Balancer::start(&cluster).await;
    let record = format!("{}\n", "x".repeat(BYTES));

    for (flag, is_passed) in [("", false), ("--one-address", true)] {
        for partition in 0..3 {
            balancer.bytes.store(0, Ordering::Relaxed);
            let command = format!("produce t -p {partition} {flag}");
            cluster.at(&balancer.address).input(&record).ok(command.trim());
            assert_eq!(balancer.bytes.load(Ordering::Relaxed) > BYTES, is_passed, "{command}");
        }
    }

    balancer.bytes.store(0, Ordering::Relaxed);
    let read = cluster.at(&balancer.address).env("CAUDAL_ONE_ADDRESS", "true").ok("consume t -e");
    assert!(read == record.repeat(6));
    assert!(balancer.bytes.load(Ordering::Relaxed) > 6 * BYTES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_passes_a_proxy_that_ends_each_stream_after_one_mebibyte() {
    let cluster = Fixture::new().topic("t -p 1").cluster(1);
    let balancer = Balancer::limited(&cluster, 1024 * 1024).await;
    let lines: String = (0..8_000).map(|number| format!("{number:01000}\n")).collect();

    cluster.at(&balancer.address).input(&lines).ok("produce t --one-address");
    assert!(cluster.ok("consume t -e") == lines);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_named_broker_serves_a_call_with_the_permissions_of_its_caller() {
    let mut secured = Secured::start(3, &[]);
    secured.user("ann", &[on_topic(Operation::Read)]).await;
    let leader = secured.leader(TOPIC, 0);
    let entry = (leader + 1) % 3;
    let node = secured.brokers[leader].node().to_string();
    let ann = secured.basic(entry, "ann", PASSWORD);

    assert_eq!(ann.fetch(TOPIC).await.error.unwrap().reason(), Reason::NotLeader);
    let passed = ann.clone().with("caudal-broker", &node);
    assert_eq!(passed.fetch(TOPIC).await.error, None);

    // The connection between the brokers proves the cluster key, which must not rub off on a caller.
    let liar = passed.clone().with("caudal-caller", "operator 127.0.0.1 grpc");
    assert_eq!(liar.create(&["other"]).await.unwrap(), [Reason::NotAllowed]);
    assert_eq!(secured.anonymous(entry).with("caudal-broker", &node).refusal().await, "NOT_AUTHENTICATED");

    let list = async |broker: &str| {
        let named = ann.clone().with("caudal-broker", broker);
        named.ask::<v1::ListTopicsResponse>("ListTopics", ()).await.unwrap_err()
    };
    assert_eq!(reason(&list("first").await), "INVALID_ARGUMENT");
    assert_eq!(list("99").await.code(), Code::Unavailable);
    secured.brokers[leader].kill().unwrap();
    assert_eq!(list(&node).await.code(), Code::Unavailable);
}
