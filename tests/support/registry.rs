//! A client of the schema registry's REST API, and schemas to register.

use caudal_client::SchemaDefinition;
use caudal_harness::{Broker, wait};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

pub const TOPIC: &str = "__schemas";

/// Every number gives another schema, in canonical form.
pub fn schema(number: usize) -> SchemaDefinition {
    SchemaDefinition {
        format: "JSON".into(),
        text: format!(r#"{{"title":"s{number}"}}"#),
        ..Default::default()
    }
}

/// `line` has the method and the path. Each of `headers` ends with CRLF.
pub fn request(line: &str, headers: &str, body: &str) -> String {
    format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// The response's body, or its `error_code`.
pub async fn exchange(mut io: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> Result<Value, u64> {
    io.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    wait::done("the response", io.read_to_string(&mut response)).await.unwrap();
    let body: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    let code = body["error_code"].as_u64();
    assert_eq!(response[9..12], code.unwrap_or(200).to_string()[..3], "{response}");
    code.map_or(Ok(body), Err)
}

pub async fn open(broker: &Broker) -> TcpStream {
    TcpStream::connect(broker.ready("registry").unwrap()).await.unwrap()
}

pub async fn get(broker: &Broker, path: &str) -> Result<Value, u64> {
    exchange(open(broker).await, &request(&format!("GET {path}"), "", "")).await
}
