//! A small cluster in this process: real gRPC, logs in memory, sequence numbers of producers checked as in a broker, and a
//! script of faults.

mod access;
mod fetch;
mod group_admin;
mod groups;
mod log;
mod meta;
mod produce;
mod stream;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use caudal_client::Client;
use caudal_proto::v1 as wire;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::Notify;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::service::interceptor::InterceptedService;
use uuid::Uuid;

pub(crate) use log::{Log, batch, values};
pub(crate) use meta::status;

/// The longest wait in a test: far more than any of them needs.
const PATIENCE: Duration = Duration::from_secs(60);

/// What the cluster does with one batch on a produce stream.
#[derive(Debug, Clone)]
pub(crate) enum Fault {
    /// It works normally.
    None,
    /// Answers with this error, and does not write.
    Refuse(wire::PartitionError),
    /// Answers with this error, although the batch is written.
    WriteAndRefuse(wire::PartitionError),
    /// Writes the batch, and breaks the stream without an answer.
    WriteAndCut,
    /// Breaks the stream, and does not write.
    Cut,
    /// Answers only when the test allows it: see [`Cluster::release`].
    Hold,
    /// Forgets the partition's producers, and then works normally.
    ForgetProducers,
}

/// A topic of the cluster.
pub(crate) struct FakeTopic {
    pub(crate) id: Uuid,
    pub(crate) max_message_bytes: u32,
    pub(crate) partitions: Vec<FakePartition>,
}

/// A partition of the cluster.
pub(crate) struct FakePartition {
    pub(crate) leader: i32,
    pub(crate) epoch: i32,
    pub(crate) shard: u32,
    pub(crate) log: Log,
}

/// The whole state, behind one lock.
pub(crate) struct State {
    /// The results of the next calls of `Publish`.
    pub(crate) publish_responses: VecDeque<Result<wire::PublishResponse, tonic::Status>>,
    pub(crate) addresses: Vec<String>,
    pub(crate) topics: BTreeMap<String, FakeTopic>,
    /// The faults of the next batches, in the order they arrive.
    pub(crate) faults: VecDeque<Fault>,
    /// The shards of the next produce and fetch streams, in the order in which they are opened. After these, always 0.
    pub(crate) landings: VecDeque<u32>,
    pub(crate) shards: u32,
    pub(crate) window_bytes: u64,
    /// After how many batches the next fetch streams break, in the order in which they are opened. After these, never.
    pub(crate) fetch_cuts: VecDeque<usize>,
    pub(crate) next_producer: i64,
    /// For every batch that arrived: its topic, its partition, and the shard of its stream.
    pub(crate) arrivals: Vec<(String, i32, u32)>,
    pub(crate) streams_opened: usize,
    pub(crate) metadata_calls: usize,
    /// All fetch messages except credit, as text.
    pub(crate) fetch_messages: Vec<String>,
    pub(crate) credit_messages: usize,
    /// The largest number of bytes that were sent without credit, for all fetch streams.
    pub(crate) fetch_uncredited_max: i64,
    /// The largest number of bytes that a produce stream sent beyond its window.
    pub(crate) window_overrun: u64,
    pub(crate) held: Vec<produce::Held>,
    pub(crate) topic_calls: Vec<String>,
    pub(crate) refuse_calls: VecDeque<tonic::Status>,
    /// How long the creation of topics takes.
    pub(crate) create_delay: Duration,
    /// Admin requests about groups, as text.
    pub(crate) group_requests: Vec<String>,
    /// The node that coordinates all groups.
    pub(crate) coordinator: i32,
    pub(crate) groups: BTreeMap<String, groups::Group>,
    /// A node that is cut off from the others: it names a coordinator that does not work any more, and refuses calls about
    /// topics.
    pub(crate) cut_off: Option<i32>,
    pub(crate) access: access::Access,
}

/// The cluster.
#[derive(Clone)]
pub(crate) struct Cluster {
    state: Arc<Mutex<State>>,
    /// Notified whenever a log has grown or a fault has changed.
    pub(crate) news: Arc<Notify>,
}

/// One broker of the cluster.
#[derive(Clone)]
pub(crate) struct Broker {
    pub(crate) cluster: Cluster,
    pub(crate) node: i32,
}

impl Cluster {
    /// Starts this many brokers, on ports that the system chooses.
    pub(crate) async fn start(brokers: usize) -> Cluster {
        let state = State {
            addresses: Vec::new(),
            topics: BTreeMap::new(),
            faults: VecDeque::new(),
            landings: VecDeque::new(),
            shards: 1,
            window_bytes: 16 << 20,
            fetch_cuts: VecDeque::new(),
            next_producer: 1000,
            arrivals: Vec::new(),
            streams_opened: 0,
            metadata_calls: 0,
            fetch_messages: Vec::new(),
            credit_messages: 0,
            fetch_uncredited_max: 0,
            window_overrun: 0,
            held: Vec::new(),
            topic_calls: Vec::new(),
            refuse_calls: VecDeque::new(),
            create_delay: Duration::ZERO,
            group_requests: Vec::new(),
            publish_responses: VecDeque::new(),
            coordinator: 0,
            groups: BTreeMap::new(),
            cut_off: None,
            access: access::Access::default(),
        };
        let cluster = Cluster { state: Arc::new(Mutex::new(state)), news: Arc::new(Notify::new()) };
        for node in 0..brokers {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            cluster.lock().addresses.push(listener.local_addr().unwrap().to_string());
            let broker = Broker { cluster: cluster.clone(), node: i32::try_from(node).unwrap() };
            let server = tonic::transport::Server::builder()
                .add_service(InterceptedService::new(produce::service(broker.clone()), broker.clone()))
                .add_service(InterceptedService::new(fetch::service(broker.clone()), broker.clone()))
                .add_service(InterceptedService::new(groups::service(broker.clone()), broker.clone()))
                .add_service(InterceptedService::new(meta::metadata_service(broker.clone()), broker.clone()))
                .add_service(InterceptedService::new(meta::topic_service(broker.clone()), broker.clone()))
                .add_service(stream::service(broker.clone()))
                .add_service(wire::access_service_server::AccessServiceServer::new(broker))
                .serve_with_incoming(TcpListenerStream::new(listener));
            tokio::spawn(server);
        }
        cluster
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A client that knows the first broker.
    pub(crate) async fn client(&self) -> Client {
        let address = self.lock().addresses[0].clone();
        Client::connect(&address).await.unwrap()
    }

    /// Creates a topic whose partitions are led by node 0, on shard 0.
    pub(crate) fn topic(&self, name: &str, partitions: usize) {
        let partition = || FakePartition { leader: 0, epoch: 1, shard: 0, log: Log::default() };
        let topic = FakeTopic {
            id: Uuid::new_v4(),
            max_message_bytes: 1_048_588,
            partitions: (0..partitions).map(|_| partition()).collect(),
        };
        self.lock().topics.insert(name.to_owned(), topic);
    }

    /// Sets the faults of the next batches, in the order in which they arrive.
    pub(crate) fn faults(&self, faults: impl IntoIterator<Item = Fault>) {
        self.lock().faults.extend(faults);
    }

    /// Makes another node the leader.
    pub(crate) fn move_leader(&self, topic: &str, partition: usize, node: i32) {
        let mut state = self.lock();
        let partition = &mut state.topics.get_mut(topic).unwrap().partitions[partition];
        partition.leader = node;
        partition.epoch += 1;
        drop(state);
        self.news.notify_waiters();
    }

    /// Appends batches to a log directly, for readers.
    pub(crate) fn append(&self, topic: &str, partition: usize, batch: &bytes::Bytes) -> i64 {
        let mut state = self.lock();
        let log = &mut state.topics.get_mut(topic).unwrap().partitions[partition].log;
        let offset = log.append(batch, 1);
        drop(state);
        self.news.notify_waiters();
        offset
    }

    /// The values of all records of a partition, in order.
    pub(crate) fn values(&self, topic: &str, partition: usize) -> Vec<String> {
        values(&self.lock().topics[topic].partitions[partition].log)
    }

    /// Waits until the state is as expected.
    pub(crate) async fn until(&self, what: &str, mut done: impl FnMut(&State) -> bool) {
        let wait = async {
            while !done(&self.lock()) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        soon(what, wait).await;
    }
}

/// The result of a future that must complete long before the longest wait of a test.
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(PATIENCE, future).await {
        Ok(answer) => answer,
        Err(_) => panic!("{what}: not within {PATIENCE:?}"),
    }
}

/// An address that refuses connections for as long as the socket exists: it is bound, but does not listen.
pub(crate) fn closed_port() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

/// A refusal with this reason.
pub(crate) fn refusal(reason: wire::Reason, retriable: bool) -> wire::PartitionError {
    wire::PartitionError {
        reason: reason as i32,
        message: format!("{} by script", reason.as_str_name()),
        metadata: [].into(),
        retriable,
        retry_after_ms: 0,
    }
}
