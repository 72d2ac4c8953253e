//! The SASL exchange of a Kafka client.

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{sasl_authenticate, sasl_handshake};
use caudal_proto::scram::{Login, Mechanism};
use caudal_proto::secret::Secret;
use tokio::io::{AsyncRead, AsyncWrite};

use super::client::Client;

impl<Io: AsyncRead + AsyncWrite + Unpin> Client<Io> {
    pub async fn shake_hands(&mut self, version: i16, mechanism: &str) -> ErrorCode {
        self.ask(version, &sasl_handshake::Request { mechanism: mechanism.into() }).await.error_code
    }

    pub async fn step(&mut self, message: impl Into<bytes::Bytes>) -> sasl_authenticate::Response {
        self.ask(2, &sasl_authenticate::Request { auth_bytes: message.into() }).await
    }

    pub async fn scram(&mut self, mechanism: Mechanism, name: &str, password: &str) -> ErrorCode {
        self.shake_hands(1, mechanism.name()).await;
        let (login, first) = Login::begin(mechanism, name, "nonce");
        let (_, last) = login.prove(&self.step(first).await.auth_bytes, &Secret::new(password)).unwrap();
        self.step(last).await.error_code
    }
}
