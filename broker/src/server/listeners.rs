//! The listeners. Their ports are bound at the start, before anything slow; each shard serves its own sockets of them.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::ServeError;
use crate::api::listener::{Listener, Method, Protocol};
use crate::api::{self, RequestContext};
use crate::config::Config;
use crate::config::sizing::Sizing;
use crate::limits::{CONNECTIONS_PER_SHARD_MAX, STOP_GRACE_MS, WAITS_QUIETLY_MS};
use crate::log::Fatal;
use crate::runtime::host::system_limits;
use crate::runtime::lifecycle::{Lifecycle, Phase};
use crate::runtime::meters::ShardMeter;
use crate::runtime::net::accepting::{
    ClientListener, ClientSockets, ConnectionLimit, FromBrokers, SocketMemory,
};
use crate::runtime::net::listener;
use crate::runtime::net::peers::Transport;
use crate::runtime::net::tls::{Acceptor, Tls};
use crate::{grpc, kafka, kinesis, pubsub, schemas};

/// Every listener for clients.
fn all(config: &Config) -> Vec<Arc<dyn Listener>> {
    vec![
        // The first one also serves the requests that other brokers forward.
        Arc::new(grpc::GrpcListener::new(config, grpc_extensions(config))),
        Arc::new(kafka::KafkaListener::new(config)),
        Arc::new(kinesis::KinesisListener::new(config)),
        Arc::new(schemas::RegistryListener::new(config)),
    ]
}

/// The protocols that share the gRPC port.
fn grpc_extensions(config: &Config) -> grpc::Extensions {
    grpc::Extensions::new(vec![Arc::new(pubsub::PubSub::new(config))])
}

/// The methods whose requests are counted. Those of the gRPC port come first.
pub(super) fn counted_methods(config: &Config) -> &'static [Method] {
    let kinesis = config.kinesis_listen.map(|_| kinesis::methods()).unwrap_or_default();
    let registry = config.registry_listen.map(|_| schemas::methods()).unwrap_or_default();
    [grpc_extensions(config).methods(), &kinesis, &registry].concat().leak()
}

/// The bound endpoints of all listeners. The first one is that of gRPC.
pub(super) struct Ports(Vec<Port>);

struct Port {
    listener: Arc<dyn Listener>,
    /// Its position among the listener's endpoints.
    endpoint: usize,
    /// With the real port.
    bound: SocketAddr,
    advertised: String,
    /// One for each shard.
    sockets: Vec<TcpListener>,
}

impl Ports {
    /// # Errors
    /// An address is in use, and its endpoint is not optional.
    pub(super) fn bind(config: &Config, shards: u32) -> Result<Ports, ServeError> {
        let mut ports = Vec::new();
        for listener in all(config) {
            ports.extend(bind(&listener, shards)?);
        }
        Ok(Ports(ports))
    }

    pub(super) fn grpc(&self) -> SocketAddr {
        self.0[0].bound
    }

    /// HOST:PORT of each endpoint as clients reach it, by protocol.
    pub(super) fn advertised(&self) -> BTreeMap<&'static str, Vec<String>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for port in &self.0 {
            all.entry(port.listener.protocol().name).or_default().push(port.advertised.clone());
        }
        all
    }

    /// How many connections all endpoints together may have at a time, if the process may open this many files.
    pub(super) fn connections(&self, files: u64, sizing: Sizing) -> usize {
        let by_shards = self.0.len() * sizing.shards as usize * CONNECTIONS_PER_SHARD_MAX;
        system_limits::connections(files).min(sizing.connections()).min(by_shards)
    }

    /// Tells gRPC clients what the broker waits for. Returns only if it cannot do so. It begins after a delay, so that the clients
    /// of a short start just wait.
    pub(super) async fn serve_starting(&self, life: &Arc<Lifecycle>, tls: &Arc<Tls>) -> io::Error {
        sleep(Duration::from_millis(WAITS_QUIETLY_MS)).await;
        let (mut serving, mut accepting) = (JoinSet::new(), JoinSet::new());
        for socket in &self.0[0].sockets {
            let meter = Arc::new(ShardMeter::new(&[]));
            let limit = ConnectionLimit::new(CONNECTIONS_PER_SHARD_MAX);
            let listener = |socket| client_listener(socket, grpc::PROTOCOL, tls, meter, limit);
            match socket.try_clone().map(listener).and_then(ClientListener::accepting) {
                Ok((connections, accept)) => {
                    accepting.spawn(accept);
                    serving.spawn(grpc::waiting::serve(connections, api::server::starting(life, tls)));
                }
                Err(error) => return error,
            }
        }
        serving
            .join_next()
            .await
            .map_or(io::ErrorKind::BrokenPipe.into(), |ended| ended.unwrap_or_else(io::Error::other))
    }

    /// The sockets of each shard. All endpoints and shards share `max` connections.
    pub(super) fn by_shard(self, transport: &Transport, max: usize, sizing: Sizing) -> Vec<Listeners> {
        let pool = ConnectionLimit::new(max);
        let memory = SocketMemory::new(sizing.socket_bytes());
        let of_shard = |_| Listeners {
            sockets: Vec::new(),
            tls: Arc::clone(transport.directory().tls()),
            from_brokers: transport.forwarding(),
            tracked: Arc::clone(transport.client_sockets()),
            memory: Arc::clone(&memory),
        };
        let mut shards: Vec<Listeners> = self.0[0].sockets.iter().map(of_shard).collect();
        for Port { listener, endpoint, sockets, .. } in self.0 {
            let limit = pool.for_listener();
            for (shard, socket) in shards.iter_mut().zip(sockets) {
                shard.sockets.push((Arc::clone(&listener), endpoint, socket, limit.clone()));
            }
        }
        shards
    }
}

/// The ports of a listener; none if an optional address is in use.
fn bind(listener: &Arc<dyn Listener>, shards: u32) -> Result<Vec<Port>, ServeError> {
    let (key, mut ports) = (listener.protocol().greeting.key, Vec::new());
    for (endpoint, wanted) in listener.endpoints().into_iter().enumerate() {
        let address = wanted.address;
        let (bound, sockets) = match listener::listen(address, shards) {
            Ok(listening) => listening,
            Err(error) if wanted.optional => {
                let name = listener.protocol().name;
                tracing::warn!(
                    "the {name} listener is off: cannot listen on {address} ({error}); set {key} to another address"
                );
                return Ok(Vec::new());
            }
            Err(source) => return Err(ServeError::Bind { key, address, source }),
        };
        let advertised = wanted.advertised.unwrap_or_else(|| bound.to_string());
        ports.push(Port { listener: Arc::clone(listener), endpoint, bound, advertised, sockets });
    }
    Ok(ports)
}

fn client_listener(
    socket: TcpListener,
    protocol: Protocol,
    tls: &Arc<Tls>,
    meter: Arc<ShardMeter>,
    limit: ConnectionLimit,
) -> ClientListener {
    let acceptor = Acceptor::new(tls, protocol.tls);
    ClientListener {
        socket,
        limit,
        greeting: protocol.greeting,
        acceptor,
        meter,
        brokers: None,
        sockets: Arc::default(),
        memory: None,
    }
}

/// The sockets of one shard, each with its listener, the position of its endpoint and its limit.
pub(super) struct Listeners {
    sockets: Vec<(Arc<dyn Listener>, usize, TcpListener, ConnectionLimit)>,
    tls: Arc<Tls>,
    from_brokers: Arc<FromBrokers>,
    tracked: Arc<ClientSockets>,
    memory: Arc<SocketMemory>,
}

impl Listeners {
    /// Serves until the broker stops and the clients' open requests are answered. Returns `false` if the broker has failed.
    pub(super) async fn serve(self, context: RequestContext, life: &Arc<Lifecycle>) -> bool {
        let mut maintaining = api::server::maintain(&context);
        caudal_broker_api_queues::server::maintain(&context, &mut maintaining);
        let (mut servers, mut from_brokers) = (JoinSet::new(), Some(self.from_brokers));
        for (listener, endpoint, socket, limit) in self.sockets {
            if context.shard() == 0 {
                for task in listener.background_tasks(&api::server::broker_handle(&context)) {
                    maintaining.spawn(task);
                }
            }
            let protocol = listener.protocol();
            let clients = client_listener(socket, protocol, &self.tls, Arc::clone(context.meter()), limit);
            let accepted = ClientListener {
                brokers: from_brokers.take(),
                sockets: Arc::clone(&self.tracked),
                memory: Some(Arc::clone(&self.memory)),
                ..clients
            }
            .accept(Arc::clone(life));
            let serving = accepted.map(|connections| listener.serve(endpoint, context.clone(), connections));
            servers.spawn(async move {
                async { serving?.await }
                    .await
                    .map_err(|error| Fatal::new("serve", protocol.greeting.key, error))
            });
        }
        let serving = async {
            while let Some(ended) = servers.join_next().await {
                match ended {
                    Ok(Ok(())) => continue,
                    Ok(Err(fatal)) => life.fail(fatal),
                    Err(_) => life.panicked("the server of a listener"),
                }
                return false;
            }
            true
        };
        let overdue = async {
            life.reached(Phase::Stopping).await;
            sleep(Duration::from_millis(STOP_GRACE_MS)).await;
        };
        let is_graceful = tokio::select! {
            is_graceful = serving => is_graceful,
            () = overdue => true,
        };
        // The end of the runtime closes the streams of clients that keep them open.
        servers.detach_all();
        is_graceful
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_stops_only_a_broker_that_set_the_registrys_address() {
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        let config = Config { registry_listen: other.local_addr().ok(), ..Config::default() };
        assert!(bind(&all(&config)[3], 2).unwrap().is_empty());
        let set = Config { registry_by_default: false, ..config };
        assert!(matches!(bind(&all(&set)[3], 2), Err(ServeError::Bind { key: "registry.listen", .. })));
    }

    #[test]
    fn kafka_clients_are_served_by_default_where_that_can_be() {
        let bind = |config: &Config| bind(&all(config)[1], 2).map(|mut ports| ports.pop());
        let free: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let config = Config { kafka_listen: vec![free], ..Config::default() };
        let first = bind(&config).unwrap().expect("a free port");
        let taken: SocketAddr = first.advertised.parse().unwrap();
        let second = Config { kafka_listen: vec![taken], ..config.clone() };
        assert!(bind(&second).unwrap().is_none(), "a broker beside another, or beside Kafka, starts");
        let asked = Config { kafka_by_default: false, ..second };
        assert!(matches!(bind(&asked), Err(ServeError::Bind { key: "kafka.listen", .. })));

        let of_many = Config { peer_listen: "192.0.2.1:7172".parse().unwrap(), ..config };
        assert!(bind(&of_many).unwrap().is_none(), "the others are on other machines");
        let asked = Config { kafka_by_default: false, ..of_many };
        assert!(bind(&asked).unwrap().is_some());
    }
}
