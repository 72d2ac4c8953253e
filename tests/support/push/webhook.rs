//! An HTTP endpoint on loopback whose responses the test chooses.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_harness::wait;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_rustls::TlsAcceptor;

pub struct Webhook {
    pub port: u16,
    pub requests: mpsc::Receiver<Post>,
}

/// Dropping it closes the connection without a response.
pub struct Post {
    /// The request line and the headers.
    pub head: String,
    pub body: Vec<u8>,
    status: oneshot::Sender<u16>,
}

impl Webhook {
    pub async fn start(tls: Option<TlsAcceptor>) -> Webhook {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, (sender, requests)) = (listener.local_addr().unwrap().port(), mpsc::channel(1024));
        tokio::spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                let (sender, tls) = (sender.clone(), tls.clone());
                tokio::spawn(async move {
                    match tls {
                        Some(tls) => serve(tls.accept(tcp).await.ok()?, sender).await,
                        None => serve(tcp, sender).await,
                    }
                });
            }
        });
        Webhook { port, requests }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }

    /// The broker setting that allows only this endpoint.
    pub fn setting(&self) -> String {
        format!("pubsub.push.allow=127.0.0.1:{}", self.port)
    }

    pub async fn next(&mut self) -> Post {
        wait::done("a push request", self.requests.recv()).await.unwrap()
    }
}

impl Post {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }

    pub fn data(&self) -> String {
        String::from_utf8(STANDARD.decode(self.json()["message"]["data"].as_str().unwrap()).unwrap()).unwrap()
    }

    pub fn respond(self, status: u16) {
        self.status.send(status).unwrap();
    }
}

async fn serve(stream: impl AsyncRead + AsyncWrite + Unpin, requests: mpsc::Sender<Post>) -> Option<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|bytes| *bytes > 0)?;
        }
        let mut body =
            vec![0; head.lines().find_map(|line| line.strip_prefix("content-length: "))?.parse().ok()?];
        stream.read_exact(&mut body).await.ok()?;
        let (status, chosen) = oneshot::channel();
        requests.send(Post { head, body, status }).await.ok()?;
        let response =
            format!("HTTP/1.1 {} X\r\nlocation: /moved\r\ncontent-length: 0\r\n\r\n", chosen.await.ok()?);
        stream.write_all(response.as_bytes()).await.ok()?;
    }
}
