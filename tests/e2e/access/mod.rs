//! Users and rights, as clients of each listener meet them.

/// A message with these fields, and the defaults of the others.
macro_rules! with {
    ($($path:ident)::+ { $($field:ident: $value:expr),* $(,)? }) => {{
        #[allow(clippy::needless_update, clippy::useless_conversion, reason = "it depends on the message")]
        let message = $($path)::+ { $($field: $value.into(),)* ..Default::default() };
        message
    }};
}

mod certificates;
mod client_settings;
mod credentials;
mod failover;
mod grpc;
mod kafka;
mod kafka_admin;
mod kafka_share;
mod kafka_transactions;
mod oidc;
mod pki;
mod queues;
mod relay;
mod statistics;
mod table;
mod throttle;

use base64::Engine;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::{self, KeyFile};
use caudal_proto::authority::Role;
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::{self, AccessRule, Operation, ResourceType, UserChange};
use caudal_tests::api::named;
use caudal_tests::kafka::LISTEN;
use caudal_tests::kafka::client::Client;
use prost::Message;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_stream::StreamExt;
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use tonic_types::StatusExt;

const TOPIC: &str = "orders";
const GROUP: &str = "billing";
const PASSWORD: &str = "planted pässword";

/// Brokers with a key, and the topic [`TOPIC`].
struct Secured {
    cluster: Cluster,
    key: KeyFile,
    _folder: tempfile::TempDir,
}

impl Secured {
    async fn start(brokers: usize, settings: &[&str]) -> Secured {
        let folder = tempfile::tempdir().unwrap();
        let key = KeyFile::create(folder.path()).unwrap();
        let cluster =
            Cluster::start_with(folder.path(), brokers, &[settings, &[LISTEN, &key.setting()]].concat());
        let secured = Secured { cluster: cluster.unwrap(), key, _folder: folder };
        until(async || secured.operator().create(&[TOPIC]).await.ok()).await;
        secured
    }

    fn grpc(&self, broker: usize, client: ClientConfig) -> Grpc {
        Grpc {
            channel: cluster_key::channel(self.cluster.brokers[broker].address(), client),
            headers: Vec::new(),
        }
    }

    fn operator(&self) -> Grpc {
        self.grpc(0, self.key.client(Role::Operator))
    }

    fn plaintext(&self) -> Grpc {
        Grpc {
            channel: Channel::from_shared(self.cluster.brokers[0].uri()).unwrap().connect_lazy(),
            headers: Vec::new(),
        }
    }

    fn basic(&self, broker: usize, name: &str, password: &str) -> Grpc {
        self.grpc(broker, self.key.anonymous()).with("authorization", &basic(name, password))
    }

    async fn kafka(&self, broker: usize, client: ClientConfig) -> Client<TlsStream<TcpStream>> {
        Client::over(
            cluster_key::connect(self.cluster.brokers[broker].ready("kafka").unwrap(), client).await.unwrap(),
        )
    }

    fn access(&self) -> AccessServiceClient<Channel> {
        AccessServiceClient::new(self.operator().channel)
    }

    /// Creates a user with [`PASSWORD`] and these rules. Returns a client with its certificate.
    async fn user(&self, name: &str, rules: &[AccessRule]) -> ClientConfig {
        let request = v1::CreateUserRequest { name: name.into(), change: Some(password(PASSWORD, 0)) };
        let user = self.access().create_user(request).await.unwrap().into_inner().user.unwrap();
        self.add(name, rules).await;
        self.key.client(Role::User(user.id))
    }

    async fn add(&self, user: &str, rules: &[AccessRule]) {
        let add = rules.iter().map(|rule| AccessRule { user: user.into(), ..rule.clone() }).collect();
        self.access().alter_rules(v1::AlterRulesRequest { add, remove: Vec::new() }).await.unwrap();
    }

    async fn alter(&self, name: &str, change: UserChange) {
        self.access()
            .alter_user(v1::AlterUserRequest { name: name.into(), change: Some(change) })
            .await
            .unwrap();
    }
}

/// A gRPC connection, and the headers of its requests.
#[derive(Clone)]
struct Grpc {
    channel: Channel,
    headers: Vec<(&'static str, String)>,
}

impl Grpc {
    fn with(mut self, header: &'static str, value: &str) -> Grpc {
        self.headers.push((header, value.to_owned()));
        self
    }

    /// Calls a method by its name or its path: on the wire a unary call is a stream of one message.
    async fn open<A: Message + Default + 'static, Q: Message + 'static>(
        &self,
        method: &str,
        requests: impl tokio_stream::Stream<Item = Q> + Send + 'static,
    ) -> Result<Streaming<A>, Status> {
        let mut request = Request::new(requests);
        for (header, value) in &self.headers {
            request.metadata_mut().insert(*header, value.parse().unwrap());
        }
        let known = caudal_broker::grpc::METHODS.iter().find(|known| known.name == method);
        let path = known
            .map_or(method.to_owned(), |known| format!("/caudal.v1.{}/{method}", known.service))
            .parse()
            .unwrap();
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(client.streaming(request, path, tonic_prost::ProstCodec::default()).await?.into_inner())
    }

    async fn ask<A: Message + Default + 'static>(
        &self,
        method: &str,
        request: impl Message + 'static,
    ) -> Result<A, Status> {
        self.open(method, tokio_stream::once(request)).await?.next().await.unwrap()
    }

    /// The reason why a call that any user may make is refused; empty if it is not.
    async fn refusal(&self) -> String {
        self.ask::<()>("DescribeCluster", ()).await.err().as_ref().map(reason).unwrap_or_default()
    }

    async fn create(&self, names: &[&str]) -> Result<Vec<v1::Reason>, Status> {
        let topics =
            names.iter().map(|name| v1::NewTopic { name: (*name).into(), ..Default::default() }).collect();
        let request = v1::CreateTopicsRequest { topics, if_not_exists: true, validate_only: false };
        let answer: v1::CreateTopicsResponse = self.ask("CreateTopics", request).await?;
        Ok(answer.results.into_iter().map(|result| result.error.unwrap_or_default().reason()).collect())
    }

    async fn fetch(&self, topic: &str) -> v1::FetchResult {
        let item = v1::FetchItem { topic: Some(named(topic)), partition: Some(0), ..Default::default() };
        let request = v1::FetchRequest {
            items: vec![item],
            format: v1::FetchFormat::Records.into(),
            ..Default::default()
        };
        self.ask::<v1::FetchResponse>("Fetch", request).await.unwrap().results.remove(0)
    }
}

fn reason(status: &Status) -> String {
    status.get_details_error_info().map_or_else(|| format!("{status:?}"), |info| info.reason)
}

fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{name}:{password}")))
}

fn password(password: &str, keep_old_password_ms: u64) -> UserChange {
    UserChange { password: Some(password.into()), keep_old_password_ms, ..Default::default() }
}

fn rule(resource: ResourceType, name: &str, operation: Operation) -> AccessRule {
    AccessRule {
        resource_type: resource.into(),
        name: name.into(),
        operation: operation.into(),
        ..Default::default()
    }
}

fn on_topic(operation: Operation) -> AccessRule {
    rule(ResourceType::Topic, TOPIC, operation)
}

fn on_group(operation: Operation) -> AccessRule {
    rule(ResourceType::Group, GROUP, operation)
}

fn on_cluster(operation: Operation) -> AccessRule {
    rule(ResourceType::Cluster, "", operation)
}

fn denying(rule: AccessRule) -> AccessRule {
    AccessRule { deny: true, ..rule }
}

fn record() -> bytes::Bytes {
    caudal_tests::batches::batch(&[&[7; 1000]], caudal_proto::batch::Codec::None)
}

fn produce(topic: &str) -> v1::ProduceRequest {
    let data = Some(v1::produce_item::Data::Batch(record()));
    v1::ProduceRequest {
        items: vec![v1::ProduceItem { topic: Some(named(topic)), partition: Some(0), data }],
        acks: 0,
    }
}

/// The messages that open a fetch stream and subscribe to these topics.
fn subscribe(topics: &[&str]) -> Vec<v1::FetchStreamRequest> {
    use v1::fetch_stream_request::Message::{Open, Subscribe};
    let open = Open(v1::FetchOpen { credit_bytes: 1 << 20, heartbeat_ms: 30_000, ..Default::default() });
    let subscriptions = (0..).zip(topics).map(|(subscription, topic)| {
        Subscribe(v1::FetchSubscribe {
            subscription,
            topic: Some(named(topic)),
            partition: Some(0),
            ..Default::default()
        })
    });
    [open]
        .into_iter()
        .chain(subscriptions)
        .map(|message| v1::FetchStreamRequest { message: Some(message) })
        .collect()
}

/// Waits for what must come.
async fn until<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    for _ in 0..1200 {
        if let Some(found) = look().await {
            return found;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    panic!("it has not come within a minute");
}
