//! A cluster as a client knows it: addresses, control connections, and calls that any broker answers.

mod builder;
mod identity;
mod request;
mod route;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use caudal_proto::methods;
use caudal_proto::rpc::{Call, Method, MethodInfo};
use caudal_proto::v1::{BrokerMetadata, GetMetadataRequest, GetMetadataResponse, TopicRef};
use prost::Message;
use tonic::metadata::AsciiMetadataValue;

use crate::admin::Admin;
use crate::background::Background;
use crate::clock;
use crate::config::{BROKERS_DEFAULT, ClientConfig, METADATA_PATIENCE};
use crate::connection::Connection;
use crate::consumer::ConsumerBuilder;
use crate::delay::ForwardedTopics;
use crate::error::{Error, ErrorKind};
use crate::lookup::RESOLVER;
use crate::producer::ProducerBuilder;
use crate::queue::QueueReceiverBuilder;
use crate::retry;
use crate::security::{Profile, Security};
use crate::transaction::{ProcessorBuilder, TransactionalProducerBuilder};
use crate::unreached::Unreached;

pub use builder::ClientBuilder;
use request::{Failed, PendingResponse, decode, send_on};

/// A cluster. Cheap to clone; clones share their control connections.
#[derive(Clone)]
pub struct Client(Arc<Inner>);

struct Inner {
    config: ClientConfig,
    /// `None` without TLS.
    security: Option<Arc<Security>>,
    known: Mutex<KnownCluster>,
    unreached: Unreached,
    forwarded: ForwardedTopics,
    background: Mutex<Option<Background>>,
}

/// What the client has learned about the cluster.
#[derive(Default)]
struct KnownCluster {
    /// What the first response has reported; see `identity.rs`.
    cluster_id: Option<AsciiMetadataValue>,
    /// Advertised addresses whose brokers are reached through a configured one, and since when; see `route.rs`.
    avoided: BTreeMap<String, Instant>,
    /// How many connections have turned out to lead to another cluster.
    misdirected: u64,
    /// Open control connections by address.
    channels: BTreeMap<String, Connection>,
    /// Addresses that brokers have reported.
    learned: Vec<String>,
    /// The broker number of each address.
    nodes: BTreeMap<String, i32>,
    /// The address that answered last. It is tried first.
    preferred: Option<String>,
    /// Addresses that did not answer, or did not know enough; the newest is last. They are tried after all others.
    doubted: Vec<String>,
}

impl KnownCluster {
    fn doubt(&mut self, address: &str) {
        self.doubted.retain(|doubted| doubted != address);
        self.doubted.push(address.to_owned());
        self.preferred.take_if(|preferred| preferred == address);
    }

    fn answered(&mut self, address: &str) {
        self.doubted.retain(|doubted| doubted != address);
        self.preferred = Some(address.to_owned());
    }

    /// Every address to try, the most promising first.
    fn in_order(&self, given: &[String]) -> Vec<String> {
        let trusted = |address: &&String| !self.doubted.contains(address);
        let all = || self.preferred.iter().chain(given).chain(&self.learned);
        let doubted = self.doubted.iter().filter(|address| all().any(|known| known == *address));
        let mut addresses: Vec<String> = Vec::new();
        for address in all().filter(trusted).chain(doubted) {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("brokers", &self.0.config.brokers).finish_non_exhaustive()
    }
}

fn no_response(address: &str, waited: Duration) -> Error {
    let cause = RESOLVER.problem(address).map(|problem| format!(": {problem}")).unwrap_or_default();
    Error::new(
        ErrorKind::TimedOut,
        format!("{address} did not respond to a gRPC request within {waited:.1?}{cause}"),
    )
}

/// Every broker responds to these immediately, so a silent one is skipped soon.
const IMMEDIATE: [MethodInfo; 3] =
    [methods::GET_METADATA.info, methods::FIND_COORDINATOR.info, methods::FIND_TRANSACTION_COORDINATOR.info];

impl Client {
    /// Connects to a cluster through any of these brokers: `HOST:PORT`, several separated by commas.
    ///
    /// # Errors
    /// [`ErrorKind::Invalid`] for an address that is not valid, [`ErrorKind::Unreachable`] if no broker responds,
    /// [`ErrorKind::Denied`] if the cluster needs a login: see [`Client::from_profile`].
    pub async fn connect(brokers: &str) -> Result<Client, Error> {
        Client::builder(brokers).connect().await
    }

    /// Builds a client of the cluster to which any of these brokers belongs: set what differs from the defaults, then call
    /// `connect`.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn run() -> Result<(), caudal_client::Error> {
    /// # use caudal_client::Client;
    /// let client = Client::builder("a:7171,b:7171").request_timeout(Duration::from_secs(5)).connect().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn builder(brokers: &str) -> ClientBuilder {
        ClientBuilder::new(ClientConfig::new(brokers))
    }

    /// Like [`Client::builder`], with the brokers, the CA and the credentials of a profile.
    pub fn from_profile(profile: Profile) -> ClientBuilder {
        Client::builder(profile.brokers().unwrap_or(BROKERS_DEFAULT)).profile(profile)
    }

    pub(crate) fn forwarded_topics(&self) -> &ForwardedTopics {
        &self.0.forwarded
    }

    /// Builds a producer: set what differs from the defaults, then call `build`.
    pub fn producer(&self) -> ProducerBuilder {
        ProducerBuilder::new(self.clone())
    }

    /// Builds a consumer: set what differs from the defaults, then call `build`.
    pub fn consumer(&self) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone())
    }

    /// Builds a worker of an existing queue: set what differs from the defaults, then call `build`.
    pub fn queue_receiver(&self, queue: impl Into<String>) -> QueueReceiverBuilder {
        QueueReceiverBuilder::new(self.clone(), queue.into())
    }

    /// Builds a producer of transactions. Its transactional id has 1 to 1024 bytes, and only one producer can have it at a time.
    pub fn transactional_producer(
        &self,
        transactional_id: impl Into<String>,
    ) -> TransactionalProducerBuilder {
        TransactionalProducerBuilder::new(self.clone(), transactional_id.into())
    }

    /// Builds an exactly-once processor with this transactional id: set its `group`, `subscribe` to its input, then call `build`.
    pub fn processor(&self, transactional_id: impl Into<String>) -> ProcessorBuilder {
        ProcessorBuilder::new(self.clone(), transactional_id.into())
    }

    /// Manages topics, partitions, offsets, brokers and consumer groups.
    pub fn admin(&self) -> Admin {
        Admin::new(self.clone())
    }

    /// The configuration of this client.
    pub fn config(&self) -> &ClientConfig {
        &self.0.config
    }

    pub(crate) fn security(&self) -> Option<&Arc<Security>> {
        self.0.security.as_ref()
    }

    /// Asks any broker for brokers and partition leaders. Also remembers the brokers' addresses.
    pub(crate) async fn get_metadata(&self, topics: Vec<TopicRef>) -> Result<GetMetadataResponse, Error> {
        let response = self.call(methods::GET_METADATA, GetMetadataRequest { topics }).await?;
        self.check_response(&response.cluster_id)?;
        self.learn(&response.brokers);
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        if partitions.any(|partition| partition.leader_node.is_none()) {
            self.doubt_answer();
        }
        Ok(response)
    }

    /// A runtime for tasks that must not wait for the application; its thread starts with the first call.
    ///
    /// # Errors
    /// The system cannot start another thread.
    pub(crate) fn background(&self) -> Result<tokio::runtime::Handle, Error> {
        let mut background = self.0.background.lock().unwrap_or_else(PoisonError::into_inner);
        let running = match background.take() {
            Some(running) => running,
            None => Background::start()?,
        };
        Ok(background.insert(running).handle().clone())
    }

    /// Opens a connection or stream to an address that a broker has reported. If no broker can be reached there, a warning is
    /// logged.
    pub(crate) async fn watch<T>(
        &self,
        address: &str,
        open: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let node = self.known().nodes.get(address).copied();
        self.0.unreached.watch(node, address, open).await
    }

    /// The broker at this address may be out of date or unreachable: others are asked first.
    pub(crate) fn doubt(&self, address: &str) {
        self.known().doubt(address);
    }

    /// The last answer was wrong, so its broker may be cut off from the others: they are asked first.
    pub(crate) fn doubt_answer(&self) {
        let mut known = self.known();
        if let Some(answered) = known.preferred.clone() {
            known.doubt(&answered);
        }
    }

    fn learn(&self, brokers: &[BrokerMetadata]) {
        let mut known = self.known();
        known.nodes = brokers.iter().map(|broker| (broker.address.clone(), broker.node_id)).collect();
        known.learned =
            brokers.iter().map(|b| b.address.clone()).filter(|address| !address.is_empty()).collect();
        let keep: Vec<String> = self.addresses(&known);
        known.channels.retain(|address, _| keep.contains(address));
    }

    /// Makes a call that any broker accepts. After a lost response, it is repeated only if [`Call::is_repeatable`].
    pub(crate) async fn call<Q: Message + 'static, R: Message + Default>(
        &self,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        decode(self.send(method.call(request)).await?)
    }

    /// Like [`Client::call`]. With `is_idempotent`, this request may be repeated although others of its method may not.
    pub(crate) async fn call_idempotent_if<Q: Message + 'static, R: Message + Default>(
        &self,
        is_idempotent: bool,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        let mut call = method.call(request);
        call.is_repeatable |= is_idempotent;
        decode(self.send(call).await?)
    }

    fn send(&self, call: Call) -> PendingResponse<'_> {
        Box::pin(self.call_with_retries(call))
    }

    /// Tries one address after the other until a broker is reached. While brokers respond *try later*, it repeats this, within
    /// the request timeout.
    async fn call_with_retries(&self, call: Call) -> Result<Bytes, Error> {
        let deadline = clock::now() + self.0.config.request_timeout;
        let (mut round, mut slow_failure) = (0, None);
        loop {
            let error = match self.call_once(&call, round, deadline).await {
                Ok(answer) => return Ok(answer),
                // Remote storage fails slowly, and an acceptance waits for its recovery, so the deadline usually ends the last
                // attempt. That is not the broker's fault.
                Err(error) if error.reason().is_none() && clock::now() >= deadline && call.is_repeatable => {
                    return Err(slow_failure.unwrap_or(error));
                }
                Err(error) => error,
            };
            let wait = error.retry_after().unwrap_or(Duration::ZERO);
            let wait = wait.max(retry::backoff(round, clock::random()));
            let again = error.kind() == ErrorKind::Busy && error.is_retriable()
                || IMMEDIATE.contains(&call.method) && is_late(&error);
            if !again || clock::now() + wait >= deadline {
                return Err(error);
            }
            tokio::time::sleep(wait).await;
            round += 1;
            let is_slow = error.reason() == Some(crate::Reason::RemoteUnavailable)
                || call.method == methods::ACCEPT_LOSS.info;
            slow_failure = is_slow.then_some(error);
        }
    }

    /// Tries each address once.
    async fn call_once(&self, call: &Call, round: u32, deadline: Instant) -> Result<Bytes, Error> {
        let attempt = &|channel| send_on(channel, call);
        let addresses = self.known_addresses();
        let mut errors = Vec::new();
        for (tried, address) in addresses.iter().enumerate() {
            // The remaining time is divided among the remaining addresses, so that a silent broker cannot use it all.
            let left = u32::try_from(addresses.len() - tried).unwrap_or(u32::MAX);
            let fair = deadline.saturating_duration_since(clock::now()) / left;
            let share = match IMMEDIATE.contains(&call.method) {
                // Also if there is only one address: a new connection to it may work.
                true => fair.min(METADATA_PATIENCE.saturating_mul(1 << round.min(16))),
                false => fair,
            };
            let began = deadline.checked_sub(self.0.config.request_timeout);
            let silent = || {
                let waited = began.map_or(share, |began| clock::now().saturating_duration_since(began));
                no_response(address, waited)
            };
            let until = clock::now() + share;
            let request = match tokio::time::timeout_at(until.into(), self.patient_connection(address)).await
            {
                Ok(Ok(connection)) => self.try_request(address, connection, attempt),
                Ok(Err(error)) => {
                    errors.push(error);
                    continue;
                }
                Err(_) => {
                    self.doubt(address);
                    errors.push(silent());
                    continue;
                }
            };
            // No other broker will get a request that cannot be repeated, so this one has all the remaining time.
            let until = if call.is_repeatable { until } else { deadline };
            let (error, sent) = match tokio::time::timeout_at(until.into(), request).await {
                Ok(Ok(answer)) => {
                    self.known().answered(address);
                    return Ok(answer);
                }
                Ok(Err(Failed::Connection(error))) => {
                    self.lost(address);
                    errors.push(error);
                    continue;
                }
                Ok(Err(Failed::Login(error))) => (error, false),
                Ok(Err(Failed::Request(error))) => (error, true),
                Err(_) => (silent(), true),
            };
            let lost = error.kind() == ErrorKind::Unreachable || error.reason().is_none() && is_late(&error);
            if !lost {
                if error.kind() == ErrorKind::Busy {
                    // Another broker may already know.
                    self.doubt(address);
                }
                return Err(error);
            }
            self.lost(address);
            if sent && !call.is_repeatable {
                return Err(error.of_kind(ErrorKind::UnknownOutcome));
            }
            errors.push(error);
        }
        Err(none_reached(&addresses, errors))
    }

    /// Closes a connection that does not work.
    pub(crate) fn lost(&self, address: &str) {
        let mut known = self.known();
        known.channels.remove(address);
        known.doubt(address);
    }

    /// The control connection to an address. It is opened if there is none.
    pub(crate) async fn connection(&self, address: &str) -> Result<Connection, Error> {
        if let Some(channel) = self.known().channels.get(address) {
            return Ok(channel.clone());
        }
        let channel = self.new_connection(address).await?;
        self.known().channels.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }

    /// Every address to try, the most promising first.
    fn addresses(&self, known: &KnownCluster) -> Vec<String> {
        known.in_order(&self.0.config.brokers)
    }

    pub(crate) fn known_addresses(&self) -> Vec<String> {
        self.addresses(&self.known())
    }

    fn known(&self) -> std::sync::MutexGuard<'_, KnownCluster> {
        self.0.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One error for those of all addresses.
fn none_reached(addresses: &[String], mut errors: Vec<Error>) -> Error {
    // A refused handshake says more than a broker that is down.
    if let Some(refused) = errors.iter().find(|error| error.kind() == ErrorKind::Denied) {
        return match errors.iter().find(|error| is_late(error)) {
            // The slow broker may accept this client.
            Some(late) => late.clone().followed_by(refused.message()),
            None => refused.clone(),
        };
    }
    // The check of a new connection was told to try later.
    if let Some(busy) = errors.iter().find(|error| error.kind() == ErrorKind::Busy) {
        return busy.clone();
    }
    let last =
        errors.pop().unwrap_or_else(|| Error::new(ErrorKind::Unreachable, "no broker address is known"));
    if errors.is_empty() {
        return last;
    }
    let kind = if is_late(&last) { ErrorKind::TimedOut } else { ErrorKind::Unreachable };
    let message = format!("cannot connect to any of {}; the last error: {last}", addresses.join(", "));
    Error::new(kind, message).caused_by(last)
}

fn is_late(error: &Error) -> bool {
    error.kind() == ErrorKind::TimedOut
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(known: &KnownCluster) -> Vec<String> {
        known.in_order(&["a".to_owned(), "b".to_owned()])
    }

    #[test]
    fn who_is_doubted_is_asked_last_until_it_answers() {
        let mut known =
            KnownCluster { learned: vec!["b".to_owned(), "c".to_owned()], ..KnownCluster::default() };
        known.answered("c");
        assert_eq!(names(&known), ["c", "a", "b"]);
        known.doubt("c");
        assert_eq!(names(&known), ["a", "b", "c"]);
        known.doubt("a");
        known.doubt("b");
        assert_eq!(names(&known), ["c", "a", "b"], "of those in doubt the one longest so comes first");
        known.answered("a");
        assert_eq!(names(&known), ["a", "c", "b"]);
        known.doubt("gone");
        assert!(!names(&known).contains(&"gone".to_owned()), "an address that nobody names any more");
    }
}
