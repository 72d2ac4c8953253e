//! A Kinesis client that opens a connection for each request, and never retries.

use std::collections::BTreeMap;

use aws_lc_rs::{digest, hmac};
use bytes::{Buf, Bytes};
use caudal_harness::cluster_key;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite};

use super::*;

/// An error is `TYPE: MESSAGE`.
pub type Outcome<T = Value> = Result<T, String>;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

#[derive(Clone, Default)]
pub struct Client {
    pub address: String,
    pub is_http2: bool,
    pub is_firehose: bool,
    pub tls: Option<rustls::ClientConfig>,
    pub key_id: String,
    pub secret: String,
    /// The date of its signatures: the broker's time when it created the key.
    pub signed_ms: i64,
}

impl Client {
    pub fn to(broker: &Broker) -> Client {
        Client { address: broker.ready("kinesis").unwrap().to_owned(), ..Client::default() }
    }

    /// A signed request.
    pub fn request(&self, operation: &str, body: impl Into<Bytes>) -> Request<Bytes> {
        let hash = |bytes: &[u8]| hex::encode(digest::digest(&digest::SHA256, bytes).as_ref());
        let sign = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let (Client { address, key_id, secret, .. }, body) = (self, body.into());
        let time = jiff::Timestamp::from_millisecond(self.signed_ms).unwrap();
        let (service, prefix) = if self.is_firehose {
            ("firehose", "Firehose_20150804")
        } else {
            ("kinesis", "Kinesis_20131202")
        };
        let (time, target) = (time.strftime("%Y%m%dT%H%M%SZ").to_string(), format!("{prefix}.{operation}"));
        let (scope, names) =
            (format!("{}/eu-west-1/{service}/aws4_request", &time[..8]), "host;x-amz-date;x-amz-target");
        let headers = format!("host:{address}\nx-amz-date:{time}\nx-amz-target:{target}\n");
        let canonical = hash(format!("POST\n/\n\n{headers}\n{names}\n{}", hash(&body)).as_bytes());
        let key = scope.split('/').fold(format!("AWS4{secret}").into_bytes(), sign);
        let signature = hex::encode(sign(key, &format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{canonical}")));
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature}"
        );
        let request = match self.is_http2 {
            true => Request::post(format!("http://{address}/")),
            false => Request::post("/").header("host", address),
        };
        request
            .header("authorization", authorization)
            .header("x-amz-date", time)
            .header("x-amz-target", target)
            .body(body)
            .unwrap()
    }

    pub async fn exchange(&self, request: Request<Bytes>) -> Outcome<Response<Incoming>> {
        let socket: Box<dyn Socket> = match self.tls.clone() {
            Some(mut tls) => {
                let protocol = if self.is_http2 { "h2" } else { "http/1.1" };
                tls.alpn_protocols = vec![protocol.into()];
                let socket = cluster_key::connect(&self.address, tls).await.unwrap();
                assert_eq!(socket.get_ref().1.alpn_protocol(), Some(protocol.as_bytes()));
                Box::new(socket)
            }
            None => Box::new(tokio::net::TcpStream::connect(&self.address).await.unwrap()),
        };
        let (socket, request) = (TokioIo::new(socket), request.map(Full::new));
        let response = if self.is_http2 {
            let (mut sender, connection) = http2::handshake(TokioExecutor::new(), socket).await.unwrap();
            tokio::spawn(connection);
            wait::done("a response", sender.send_request(request)).await.unwrap()
        } else {
            let (mut sender, connection) = http1::handshake(socket).await.unwrap();
            tokio::spawn(connection);
            wait::done("a response", sender.send_request(request)).await.unwrap()
        };
        let status = response.status();
        if status == 200 {
            return Ok(response);
        }
        let error = error_text(&decoded(response).await);
        let expected = match &error {
            error if error.starts_with("InternalFailure") => 500,
            error if error.starts_with("ServiceUnavailable") => 503,
            _ => 400,
        };
        assert_eq!(status, expected, "{error}");
        Err(error)
    }

    pub async fn send(&self, request: Request<Bytes>) -> Outcome {
        Ok(decoded(self.exchange(request).await?).await)
    }

    /// The stream is `orders`, unless the request names another.
    pub async fn call(&self, operation: &str, mut request: Value) -> Outcome {
        let field = if self.is_firehose { "DeliveryStreamName" } else { "StreamName" };
        request.as_object_mut().unwrap().entry(field).or_insert("orders".into());
        self.send(self.request(operation, request.to_string())).await
    }

    pub async fn subscribe(&self, consumer: &Value, shard: usize, position: Value) -> Outcome<Events> {
        let request =
            json!({"ConsumerARN": consumer, "ShardId": shard_id(shard), "StartingPosition": position});
        let body = self.exchange(self.request("SubscribeToShard", request.to_string())).await?.into_body();
        let mut events = Events { body, buffer: Vec::new() };
        assert_eq!(events.message().await.unwrap().0[":event-type"], "initial-response");
        Ok(events)
    }
}

async fn decoded(response: Response<Incoming>) -> Value {
    let is_cbor = response.headers()["content-type"] == CBOR;
    let body = wait::done("the body of a response", response.collect()).await.unwrap().to_bytes();
    if is_cbor { ciborium::from_reader(&body[..]).unwrap() } else { serde_json::from_slice(&body).unwrap() }
}

fn error_text(error: &Value) -> String {
    format!("{}: {}", error["__type"].as_str().unwrap(), error["message"])
}

pub struct Events {
    body: Incoming,
    buffer: Vec<u8>,
}

impl Events {
    /// `None` at the end of the subscription.
    pub async fn next(&mut self) -> Option<Outcome> {
        let (headers, payload) = self.message().await?;
        Some(if headers[":message-type"] == "event" { Ok(payload) } else { Err(error_text(&payload)) })
    }

    /// The next event with records or child shards.
    pub async fn news(&mut self) -> Outcome {
        let reading = async {
            loop {
                let event = self.next().await.unwrap()?;
                if !texts(&event).is_empty() || event["ContinuationSequenceNumber"].is_null() {
                    return Ok(event);
                }
            }
        };
        wait::done("an event with records or child shards", reading).await
    }

    async fn message(&mut self) -> Option<(BTreeMap<String, String>, Value)> {
        let number = |bytes: &[u8], at: usize| (&bytes[at..]).get_u32() as usize;
        while self.buffer.len() < 4 || self.buffer.len() < number(&self.buffer, 0) {
            self.buffer
                .extend(wait::done("an event", self.body.frame()).await?.unwrap().into_data().unwrap());
        }
        let frame: Vec<u8> = self.buffer.drain(..number(&self.buffer, 0)).collect();
        for end in [8, frame.len() - 4] {
            assert_eq!(crc32fast::hash(&frame[..end]) as usize, number(&frame, end));
        }
        let ((mut rest, payload), mut headers) =
            (frame[12..frame.len() - 4].split_at(number(&frame, 4)), BTreeMap::new());
        let text = |rest: &mut &[u8], width| {
            let length = rest.get_uint(width) as usize;
            String::from_utf8(rest.copy_to_bytes(length).into()).unwrap()
        };
        while !rest.is_empty() {
            let name = text(&mut rest, 1);
            assert_eq!(rest.get_u8(), 7);
            headers.insert(name, text(&mut rest, 2));
        }
        Some((headers, serde_json::from_slice(payload).unwrap()))
    }
}
