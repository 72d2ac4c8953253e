//! The schema registry: its REST API, its topic, and its ids through failures.

mod cluster;
mod rest;
mod storage;

use std::time::Duration;

use caudal_client::{
    Client, ErrorKind, Reason, RegisteredSchema, SchemaDefinition, SchemaExport, SchemaSubject, SchemaVersion,
};
use caudal_harness::broker_bin::Broker;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::suite::size;
use caudal_harness::wait;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) const LISTEN: &str = "registry.listen=127.0.0.1:0";
const TOPIC: &str = "__schemas";

/// Every number gives another schema, in canonical form.
fn schema(number: usize) -> SchemaDefinition {
    SchemaDefinition {
        format: "JSON".into(),
        text: format!(r#"{{"title":"s{number}"}}"#),
        ..Default::default()
    }
}

async fn connect(broker: &Broker) -> Client {
    Client::connect(broker.address()).await.unwrap()
}

async fn until<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let trying = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    wait::done(what, trying).await
}

/// `line` has the method and the path. Each of `headers` ends with CRLF.
pub(crate) fn request(line: &str, headers: &str, body: &str) -> String {
    format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// The response's body, or its `error_code`.
pub(crate) async fn exchange(
    mut io: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
) -> Result<Value, u64> {
    io.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    io.read_to_string(&mut response).await.unwrap();
    let body: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    let code = body["error_code"].as_u64();
    assert_eq!(response[9..12], code.unwrap_or(200).to_string()[..3], "{response}");
    code.map_or(Ok(body), Err)
}

async fn open(broker: &Broker) -> TcpStream {
    TcpStream::connect(broker.ready("registry").unwrap()).await.unwrap()
}

async fn get(broker: &Broker, path: &str) -> Result<Value, u64> {
    exchange(open(broker).await, &request(&format!("GET {path}"), "", "")).await
}
