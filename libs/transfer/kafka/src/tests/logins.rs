//! TLS and SASL.

use std::sync::Arc;

use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{sasl_authenticate, sasl_handshake};
use caudal_net::tls;
use caudal_proto::scram::{Challenge, ClientFirst, Keys, Mechanism};
use caudal_proto::secret::Secret;
use rcgen::generate_simple_self_signed;
use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;

use super::broker::Broker;
use super::files::{file, security};
use crate::{Client, Error};

async fn connect(broker: &Broker, properties: &str) -> Result<(), Error> {
    Client::connect(&broker.bootstrap(), security(properties).unwrap()).await.map(drop)
}

/// A PEM text as a value that continues over several lines.
fn inline(pem: &str) -> String {
    pem.trim().replace('\n', " \\\n  ")
}

#[tokio::test]
async fn tls_verifies_the_issuer_always_and_the_host_name_unless_that_is_disabled() {
    let [server, client] =
        ["kafka", "ana"].map(|name| generate_simple_self_signed([name.to_owned()]).unwrap());
    let mut clients = RootCertStore::empty();
    clients.add(client.cert.der().clone()).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(clients), tls::provider()).build();
    let key = tls::private_key(&server.signing_key.serialize_pem()).unwrap();
    let config = tls::server_builder().with_client_cert_verifier(clients.unwrap());
    let broker =
        Broker::start(Some(config.with_single_cert(vec![server.cert.der().clone()], key).unwrap())).await;

    let keystore = file(client.signing_key.serialize_pem() + &client.cert.pem());
    let keystore = format!("ssl.keystore.location={}\n", keystore.path().display());
    let trusting =
        |pem: String| format!("security.protocol=SSL\nssl.truststore.certificates={}\n", inline(&pem));
    let (trusted, untrusted) = (trusting(server.cert.pem()), trusting(client.cert.pem()));
    let any_host = "ssl.endpoint.identification.algorithm=\n";
    assert_eq!(connect(&broker, &format!("{trusted}{keystore}{any_host}")).await, Ok(()));
    for properties in [format!("{trusted}{keystore}"), format!("{untrusted}{keystore}{any_host}")] {
        assert!(matches!(connect(&broker, &properties).await, Err(Error::Tls { .. })));
    }
    assert!(connect(&broker, &format!("{trusted}{any_host}")).await.is_err());
}

/// A broker that offers one mechanism, and whose `step` returns the next message or rejects the client.
async fn with_sasl(
    name: &'static str,
    mut step: impl FnMut(&[u8]) -> Option<Vec<u8>> + Send + 'static,
) -> Broker {
    let broker = Broker::start(None).await;
    broker.on(move |request: sasl_handshake::Request| {
        let is_offered = request.mechanism == name;
        let error_code = if is_offered { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM };
        Some(sasl_handshake::Response { error_code, mechanisms: vec![name.into()] })
    });
    broker.on(move |request: sasl_authenticate::Request| {
        let (error_code, bytes) = match step(&request.auth_bytes) {
            Some(bytes) => (ErrorCode::NONE, bytes),
            None => (ErrorCode::SASL_AUTHENTICATION_FAILED, Vec::new()),
        };
        Some(sasl_authenticate::Response { error_code, auth_bytes: bytes.into(), ..Default::default() })
    });
    broker
}

async fn log_in(broker: &Broker, mechanism: &str, password: &str) -> Result<(), Error> {
    let user = format!("sasl.mechanism={mechanism}\nsasl.username=ana\nsasl.password={password}");
    connect(broker, &format!("security.protocol=SASL_PLAINTEXT\n{user}")).await
}

#[tokio::test]
async fn plain_needs_the_password_and_the_offered_mechanisms_are_named() {
    let broker = with_sasl("PLAIN", |message| (message == b"\0ana\0right").then(Vec::new)).await;
    assert_eq!(log_in(&broker, "PLAIN", "right").await, Ok(()));
    assert!(log_in(&broker, "PLAIN", "wrong").await.unwrap_err().is_denied());
    assert!(
        log_in(&broker, "SCRAM-SHA-256", "right").await.unwrap_err().to_string().ends_with("offers PLAIN")
    );
}

#[tokio::test]
async fn scram_authenticates_both_sides() {
    for (mechanism, is_genuine) in
        [(Mechanism::Sha256, true), (Mechanism::Sha512, true), (Mechanism::Sha256, false)]
    {
        let mut keys = Keys::derive(mechanism, &Secret::new("right"), b"salt", 4096);
        keys.server[0] ^= u8::from(!is_genuine);
        let mut pending: Option<Challenge> = None;
        let step = move |message: &[u8]| match pending.take() {
            Some(challenge) => challenge.verify(message, &keys).ok(),
            None => {
                let (challenge, sent) =
                    ClientFirst::parse(message).ok()?.challenge(mechanism, b"salt", 4096, "n");
                pending = Some(challenge);
                Some(sent)
            }
        };
        let broker = with_sasl(mechanism.name(), step).await;
        assert_eq!(log_in(&broker, mechanism.name(), "right").await.is_ok(), is_genuine);
        assert!(log_in(&broker, mechanism.name(), "wrong").await.unwrap_err().is_denied());
    }
}
