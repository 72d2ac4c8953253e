//! The listeners. Their ports are bound at the start, before anything slow; each shard serves its own sockets of them.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tonic_health::pb::health_server::{Health, HealthServer};

use super::{Broker, ServeError};
use crate::api::RequestContext;
use crate::api::clients::Clients;
use crate::api::slots::RequestSlots;
use crate::config::Config;
use crate::kafka::{Beginnings, Brokers, Kafka, NewTopics, Settings};
use crate::log::Fatal;
use crate::runtime::accepting::{ClientListener, FromBrokers};
use crate::runtime::lifecycle::Phase;
use crate::runtime::meters::kafka::ConnectedClient;
use crate::runtime::tls::{Acceptor, Port, Tls};
use crate::runtime::{listener, system_limits};
use crate::{grpc, kafka, limits};

/// The bound ports, each with its real address.
pub(super) struct Ports {
    /// One socket for each shard.
    pub(super) grpc: (SocketAddr, Vec<TcpListener>),
    pub(super) peer: (SocketAddr, TcpListener),
    pub(super) kafka: Option<KafkaPort>,
}

/// The listeners for Kafka clients.
pub(super) struct KafkaPort {
    /// For each address, one socket for each shard.
    sockets: Vec<Vec<TcpListener>>,
    /// HOST:PORT of each, as clients reach it.
    pub(super) addresses: Vec<String>,
    new_topics: NewTopics,
}

impl Ports {
    /// Binds one socket for each shard.
    ///
    /// # Errors
    /// An address is taken.
    pub(super) fn bind(config: &Config, shards: u32) -> Result<Ports, ServeError> {
        let bind = |key, address| move |source| ServeError::Bind { key, address, source };
        let grpc =
            listener::listen(config.grpc_listen, shards).map_err(bind("grpc.listen", config.grpc_listen))?;
        let peer =
            listener::listen_alone(config.peer_listen).map_err(bind("peer.listen", config.peer_listen))?;
        let kafka = KafkaPort::bind(config, shards)?;
        Ok(Ports { grpc, peer, kafka })
    }
}

impl KafkaPort {
    /// `None` if Kafka clients are not served, or only the default address was wanted and is taken.
    fn bind(config: &Config, shards: u32) -> Result<Option<KafkaPort>, ServeError> {
        if config.kafka_is_unreachable() {
            tracing::info!("Kafka's clients are not served: set kafka.listen to an address that they reach");
            return Ok(None);
        }
        let (create, partitions) = (config.kafka_auto_create_topics, config.kafka_partitions);
        let new_topics = NewTopics { create, partitions };
        let mut kafka = KafkaPort { sockets: Vec::new(), addresses: Vec::new(), new_topics };
        for (at, &address) in config.kafka_listen.iter().enumerate() {
            let (bound, sockets) = match listener::listen(address, shards) {
                Ok(listening) => listening,
                Err(error) if config.kafka_by_default => {
                    tracing::warn!(
                        "Kafka's clients are not served: cannot listen on {address} ({error}); set kafka.listen \
                         to another address"
                    );
                    return Ok(None);
                }
                Err(source) => return Err(ServeError::Bind { key: "kafka.listen", address, source }),
            };
            kafka.sockets.push(sockets);
            let told = config.kafka_advertise.get(at).cloned();
            kafka.addresses.push(told.unwrap_or_else(|| bound.to_string()));
        }
        Ok((!kafka.sockets.is_empty()).then_some(kafka))
    }
}

/// How many connections each listener of a shard may have at a time.
pub(super) fn connections_each(files: u64, shards: u32, kafka: Option<&KafkaPort>) -> usize {
    let listeners = 1 + kafka.map_or(0, |kafka| kafka.addresses.len() as u32);
    system_limits::connections(files, shards * listeners)
}

/// The sockets of one shard, and what serves their connections.
pub(super) struct Listeners {
    grpc: TcpListener,
    kafka: Vec<KafkaListener>,
    /// Shared by all shards.
    clients: Arc<Clients>,
    tls: Arc<Tls>,
    from_brokers: Arc<FromBrokers>,
}

struct KafkaListener {
    socket: TcpListener,
    brokers: Arc<Brokers>,
    new_topics: NewTopics,
    settings: Arc<Settings>,
    beginnings: Arc<Beginnings>,
}

impl Listeners {
    /// The listeners of each shard.
    pub(super) fn by_shard(
        grpc: Vec<TcpListener>,
        kafka: Option<KafkaPort>,
        broker: &Broker,
    ) -> Vec<Listeners> {
        let clients = Arc::<Clients>::default();
        let of_shard = |grpc| Listeners {
            grpc,
            kafka: Vec::new(),
            clients: Arc::clone(&clients),
            tls: Arc::clone(&broker.tls),
            from_brokers: broker.transport.forwarding(),
        };
        let mut shards: Vec<Listeners> = grpc.into_iter().map(of_shard).collect();
        let Some(KafkaPort { sockets, addresses, new_topics }) = kafka else { return shards };
        let (data_dir, topics) = (broker.folder.root().to_owned(), broker.config.topic.clone());
        let (settings, beginnings) = (Arc::new(Settings { data_dir, topics }), Arc::default());
        for (at, (sockets, address)) in sockets.into_iter().zip(addresses).enumerate() {
            let (transport, views) = (Arc::clone(&broker.transport), Arc::clone(&broker.views));
            let brokers = Arc::new(Brokers::new((at, address), transport, views));
            for (shard, socket) in shards.iter_mut().zip(sockets) {
                shard.kafka.push(KafkaListener {
                    socket,
                    brokers: Arc::clone(&brokers),
                    new_topics,
                    settings: Arc::clone(&settings),
                    beginnings: Arc::clone(&beginnings),
                });
            }
        }
        shards
    }

    fn access(&self, context: &RequestContext) -> grpc::Access {
        let brokers = self.kafka.first().map(|listener| Arc::clone(&listener.brokers));
        let kafka_addresses =
            Box::new(move || brokers.as_deref().map(Brokers::addresses).unwrap_or_default());
        grpc::Access { context: context.clone(), tls: Arc::clone(&self.tls), kafka_addresses }
    }

    /// Serves at most `max` connections of each listener at a time, until the broker stops and the clients' open requests are
    /// answered. Returns `false` if the broker has failed.
    pub(super) async fn serve<H: Health>(
        self,
        context: RequestContext,
        health: HealthServer<H>,
        max: usize,
    ) -> bool {
        let (life, access) = (Arc::clone(&context.life), self.access(&context));
        let slots = Arc::new(RequestSlots::new(Arc::clone(&context.meter), self.clients));
        let mut servers = JoinSet::new();
        let accept = |socket, greeting, port, brokers| {
            let (acceptor, meter) = (Acceptor::new(&self.tls, port), Arc::clone(&context.meter));
            ClientListener { socket, max, greeting, acceptor, meter, brokers }.accept(Arc::clone(&life))
        };
        match accept(self.grpc, grpc::GREETING, Port::Grpc, Some(self.from_brokers)) {
            Ok(connections) => {
                let served = grpc::serve(context.clone(), Arc::clone(&slots), connections, health, access);
                servers.spawn(async { served.await.map_err(|error| ("gRPC", io::Error::other(error))) })
            }
            Err(error) => return fail(&context, Fatal::new("use", "the gRPC listener", error)),
        };
        for KafkaListener { socket, brokers, new_topics, settings, beginnings } in self.kafka {
            match accept(socket, kafka::GREETING, Port::Kafka, None) {
                Ok(connections) => {
                    let client = Arc::new(ConnectedClient::new(Arc::clone(&context.meter)));
                    let of_shard = Kafka {
                        context: context.clone(),
                        brokers,
                        new_topics,
                        settings,
                        beginnings,
                        client,
                        holdings: Arc::default(),
                        generations: Arc::default(),
                        session: Arc::default(),
                        redirect: Arc::default(),
                    };
                    let served = kafka::serve(of_shard, Arc::clone(&slots), connections);
                    servers.spawn(async {
                        served.await;
                        Ok(())
                    })
                }
                Err(error) => return fail(&context, Fatal::new("use", "the Kafka listener", error)),
            };
        }
        let serving = async {
            while let Some(ended) = servers.join_next().await {
                match ended {
                    Ok(Ok(())) => {}
                    Ok(Err((protocol, error))) => {
                        return fail(&context, Fatal::new("serve", protocol, error));
                    }
                    Err(_) => {
                        life.panicked("the server of a listener");
                        return false;
                    }
                }
            }
            true
        };
        let overdue = async {
            life.reached(Phase::Stopping).await;
            tokio::time::sleep(Duration::from_millis(limits::STOP_GRACE_MS)).await;
        };
        let in_order = tokio::select! {
            in_order = serving => in_order,
            () = overdue => true,
        };
        // The end of the runtime closes the streams of clients that keep them open.
        servers.detach_all();
        in_order
    }
}

fn fail(context: &RequestContext, fatal: Fatal) -> bool {
    context.life.fail(fatal);
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_clients_are_served_by_default_where_that_can_be() {
        let bind = |config: &Config| KafkaPort::bind(config, 2);
        let free: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let config = Config { kafka_listen: vec![free], ..Config::default() };
        let first = bind(&config).unwrap().expect("a free port");
        let taken: SocketAddr = first.addresses[0].parse().unwrap();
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
