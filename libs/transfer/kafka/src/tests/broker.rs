//! A broker on the loopback interface whose responses a test scripts.

use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use caudal_kafka::messages::{api_versions, metadata};
use caudal_kafka::{Api, Output, Request, RequestHeader, next_request};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::{Client, Security, Uuid};

/// The newest versions of Kafka 2.1.
const KAFKA_2_1: &[(Api, i16)] = &[
    (Api::Fetch, 10),
    (Api::ListOffsets, 4),
    (Api::Metadata, 7),
    (Api::OffsetFetch, 5),
    (Api::DescribeGroups, 2),
    (Api::ListGroups, 2),
    (Api::SaslHandshake, 1),
    (Api::DescribeConfigs, 2),
    (Api::SaslAuthenticate, 0),
];

/// Returns a response, or `None` to close the connection.
type Handler = Box<dyn FnMut(&RequestHeader, Bytes) -> Option<Vec<u8>> + Send>;

#[derive(Clone)]
pub(super) struct Broker {
    pub(super) port: u16,
    handlers: Arc<Mutex<Vec<(Api, Handler)>>>,
}

impl Broker {
    /// A broker with the newest versions, which leads the only partition of `orders`.
    pub(super) async fn start(tls: Option<ServerConfig>) -> Broker {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let broker = Broker { port: listener.local_addr().unwrap().port(), handlers: Arc::default() };
        broker.on(|_: api_versions::Request| Some(api_versions::Response::of(Api::ALL)));
        broker.publish(cluster(&[&broker], &[0]));
        let (serving, tls) = (broker.clone(), tls.map(|config| TlsAcceptor::from(Arc::new(config))));
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (serving, tls) = (serving.clone(), tls.clone());
                tokio::spawn(async move {
                    match tls {
                        Some(tls) => serving.serve(tls.accept(socket).await.ok()?).await,
                        None => serving.serve(socket).await,
                    }
                });
            }
        });
        broker
    }

    async fn serve(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<()> {
        let mut received = BytesMut::new();
        while stream.read_buf(&mut received).await.ok()? > 0 {
            while let Some(frame) = next_request(&mut received).ok()? {
                let (header, body) = RequestHeader::read(frame).unwrap();
                let response = {
                    let mut handlers = self.handlers.lock().unwrap();
                    let (_, handler) = handlers.iter_mut().rfind(|(api, _)| *api == header.api)?;
                    handler(&header, body)?
                };
                stream.write_all(&response).await.ok()?;
                stream.flush().await.ok()?;
            }
        }
        None
    }

    /// Replaces the handler of an API.
    pub(super) fn on<R: Request>(&self, mut respond: impl FnMut(R) -> Option<R::Response> + Send + 'static) {
        self.on_bytes(R::API, move |header, body| {
            let mut output = Output::default();
            output.response(header.version, header.correlation_id, &respond(header.body(body).unwrap())?);
            Some(output.take().concat())
        });
    }

    pub(super) fn on_bytes(
        &self,
        api: Api,
        handler: impl FnMut(&RequestHeader, Bytes) -> Option<Vec<u8>> + Send + 'static,
    ) {
        self.handlers.lock().unwrap().push((api, Box::new(handler)));
    }

    pub(super) fn publish(&self, metadata: metadata::Response) {
        self.on(move |_: metadata::Request| Some(metadata.clone()));
    }

    pub(super) fn offer(&self, newest: &'static [(Api, i16)]) {
        let range = |&(api, max_version): &(Api, i16)| api_versions::ApiRange {
            api_key: api as i16,
            min_version: 0,
            max_version,
        };
        self.on(move |_: api_versions::Request| {
            Some(api_versions::Response {
                api_keys: newest.iter().map(range).collect(),
                ..Default::default()
            })
        });
    }

    pub(super) fn downgrade(&self) {
        self.offer(KAFKA_2_1);
    }

    pub(super) fn bootstrap(&self) -> [String; 1] {
        [format!("127.0.0.1:{}", self.port)]
    }

    pub(super) async fn client(&self) -> Client {
        Client::connect(&self.bootstrap(), Security::default()).await.unwrap()
    }
}

/// Metadata with the topic `orders`, whose partitions have these leaders.
pub(super) fn cluster(brokers: &[&Broker], leaders: &[i32]) -> metadata::Response {
    let brokers = brokers.iter().zip(0..).map(|(broker, node_id)| metadata::Broker {
        node_id,
        host: "127.0.0.1".into(),
        port: broker.port.into(),
        rack: None,
    });
    let partitions = leaders.iter().zip(0..).map(|(&leader_id, partition_index)| metadata::PartitionResult {
        partition_index,
        leader_id,
        leader_epoch: 7,
        replica_nodes: vec![leader_id],
        ..Default::default()
    });
    let topic = metadata::TopicResult {
        name: Some("orders".into()),
        topic_id: Uuid::from_u128(1),
        partitions: partitions.collect(),
        ..Default::default()
    };
    let cluster_id = Some("first".into());
    metadata::Response { brokers: brokers.collect(), cluster_id, topics: vec![topic], ..Default::default() }
}
