//! Logins with a password over gRPC.

use base64::Engine;
use caudal_harness::wait;
use caudal_proto::scram::{Login, Mechanism};
use caudal_proto::secret::Secret;
use caudal_proto::v1::{self, UserChange};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::Grpc;

/// The salt and the iterations that the broker shows, and the token or the refusal.
pub async fn scram(client: &Grpc, name: &str, password: &str) -> (String, Result<String, Status>) {
    let (to, requests) = tokio::sync::mpsc::channel(2);
    let send = |message: Vec<u8>| {
        to.try_send(v1::AuthenticateRequest { mechanism: "SCRAM-SHA-256".into(), message: message.into() })
            .unwrap()
    };
    let (login, first) = Login::begin(Mechanism::Sha256, name, "nonce");
    send(first);
    let mut answers = client
        .open::<v1::AuthenticateResponse, _>("Authenticate", ReceiverStream::new(requests))
        .await
        .unwrap();
    let challenge = wait::done("a SCRAM message", answers.next()).await.unwrap().unwrap().message;
    let (signature, last) = login.prove(&challenge, &Secret::new(password)).unwrap();
    send(last);
    let answer = wait::done("a SCRAM message", answers.next())
        .await
        .unwrap()
        .inspect(|answer| signature.verify(&answer.message).unwrap());
    let salt = str::from_utf8(&challenge).unwrap().split_once(',').unwrap().1.to_owned();
    (salt, answer.map(|answer| format!("Bearer {}", answer.token)))
}

pub fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{name}:{password}")))
}

pub fn password(password: &str, keep_old_password_ms: u64) -> UserChange {
    UserChange { password: Some(password.into()), keep_old_password_ms, ..Default::default() }
}
