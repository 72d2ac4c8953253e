//! Handshakes over loopback, with time as an argument. `tests/e2e/tls.rs` has whole brokers and own certificates.

use std::sync::atomic::{AtomicUsize, Ordering};

use caudal_broker_config::Config;
use caudal_net::authority::{Authority, LISTENER_VALIDITY, Role};
use caudal_net::tls::{PinnedVerifier, client_builder, key_holder};
use rustls::ClientConfig;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use uuid::Uuid;

use super::*;
use crate::limits::TLS_RENEW_MS;

const NOW_MS: i64 = 1_800_000_000_000;

pub(crate) fn key() -> Authority {
    Authority::generate().unwrap()
}

/// The TLS of one broker, with its key file.
pub(crate) struct Keyed {
    pub(crate) tls: Arc<Tls>,
    renewal: Renewal,
    file: tempfile::NamedTempFile,
}

impl Keyed {
    pub(crate) fn new(key: &Authority, identity: Uuid, mode: Mode) -> Keyed {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, key.secret_line()).unwrap();
        let sets = [
            format!("security.key={}", file.path().display()),
            format!("security.require={}", mode == Mode::Required),
        ];
        let renewal = Renewal::open(&Config::parse(None, &sets).unwrap(), identity, NOW_MS).unwrap().unwrap();
        Keyed { tls: renewal.tls(), renewal, file }
    }

    /// Writes the key file, and lets the broker act on it.
    pub(crate) fn change(&mut self, keys: &[&Authority]) {
        std::fs::write(&self.file, keys.iter().map(|key| key.secret_line()).collect::<String>()).unwrap();
        std::fs::set_permissions(&self.file, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        self.renewal.step(NOW_MS);
        self.renewal.step(NOW_MS);
    }

    /// How many open connections rely on a key.
    pub(crate) fn connections_of(&self, key: &Authority) -> usize {
        let relies = |one: &&Verified| AuthorityHash::of_issuer(&one.chain[0]) == Some(key.hash());
        self.tls.verified().iter().filter(relies).filter(|one| one.closer.strong_count() > 0).count()
    }

    /// Both ends of a connection; `None` if one of them refuses it.
    async fn pair(&self, port: Port, client: ClientConfig) -> Option<Pair> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, acceptor) = (listener.local_addr().unwrap(), Acceptor::new(&self.tls, port));
        let tcp = TcpStream::connect(address).await.unwrap();
        let connecting = TlsConnector::from(Arc::new(client)).connect(address.ip().into(), tcp);
        let (server, client) = tokio::join!(acceptor.accept(listener.accept().await.unwrap().0), connecting);
        server.ok().zip(client.ok())
    }
}

type Pair = (Stream, tokio_rustls::client::TlsStream<TcpStream>);

fn broker(key: &Authority) -> Keyed {
    Keyed::new(key, Uuid::nil(), Mode::Required)
}

fn holder(key: &Authority, role: Role) -> ClientConfig {
    key_holder(&key.clone().into(), role).unwrap()
}

fn anonymous(key: &Authority) -> ClientConfig {
    let verifier = Arc::new(PinnedVerifier::new(vec![key.hash()]));
    client_builder().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()
}

/// Both ends of some TLS connection.
pub(crate) async fn pair() -> Pair {
    let key = key();
    broker(&key).pair(Port::Kafka, anonymous(&key)).await.unwrap()
}

#[tokio::test]
async fn brokers_are_taken_at_the_peer_port_and_only_they() {
    let key = key();
    let broker = broker(&key);
    for (client, proof) in [
        (anonymous(&key), Proof::Encrypted),
        (holder(&key, Role::Operator), Proof::Operator),
        (holder(&key, Role::User(7)), Proof::User(7)),
        (holder(&key, Role::Node(1)), Proof::Broker),
    ] {
        for port in [Port::Grpc, Port::Kafka, Port::Http, Port::Peer] {
            let found = broker.pair(port, client.clone()).await.map(|(server, _)| server.proof());
            let belongs = (port == Port::Peer) == (proof == Proof::Broker);
            assert_eq!(found, belongs.then(|| proof.clone()), "{port:?}");
        }
    }
}

#[tokio::test]
async fn a_certificate_without_its_private_key_proves_nothing() {
    let key = key();
    let [seen, own] =
        [Role::Operator, Role::User(1)].map(|role| key.issue(role).unwrap().certified().unwrap());
    let copied = rustls::sign::CertifiedKey::new(seen.cert.clone(), Arc::clone(&own.key));
    let mut client = anonymous(&key);
    client.client_auth_cert_resolver = Arc::new(rustls::sign::SingleCertAndKey::from(copied));
    assert!(broker(&key).pair(Port::Grpc, client).await.is_none());
}

#[tokio::test]
async fn every_line_is_trusted_and_a_withdrawn_one_ends_its_connections() {
    let (old, new) = (key(), key());
    let mut broker = broker(&old);
    let (of_old, of_new) = (holder(&old, Role::Operator), holder(&new, Role::Operator));
    assert!(broker.pair(Port::Grpc, of_new.clone()).await.is_none());
    broker.change(&[&old, &new]);
    let mut stays = broker.pair(Port::Grpc, of_new).await.unwrap();
    broker.change(&[&new, &old]);
    let (mut ends, mut client) = broker.pair(Port::Grpc, of_old.clone()).await.unwrap();
    // Tickets for resumption would arrive with this byte.
    ends.write_u8(1).await.unwrap();
    client.read_u8().await.unwrap();
    assert_eq!(client.get_ref().1.tls13_tickets_received(), 0);
    let reading =
        tokio::spawn(async move { ends.read_u8().await.is_err() && ends.write_u8(1).await.is_err() });
    tokio::task::yield_now().await;
    broker.change(&[&new]);
    assert!(reading.await.unwrap());
    assert!(broker.pair(Port::Grpc, of_old).await.is_none());
    stays.1.write_u8(2).await.unwrap();
    assert_eq!(stays.0.read_u8().await.unwrap(), 2);
}

#[test]
fn an_empty_or_missing_key_file_withdraws_nothing() {
    let (old, new) = (key(), key());
    let mut broker = broker(&old);
    broker.change(&[]);
    std::fs::remove_file(&broker.file).unwrap();
    broker.renewal.step(NOW_MS);
    assert_eq!(broker.tls.signer(), Some(old.hash()));
    broker.change(&[&new]);
    assert_eq!(broker.tls.signer(), Some(new.hash()));
}

#[tokio::test]
async fn certificates_are_renewed_daily_without_anybody_else() {
    use x509_cert::der::Decode;
    let key = key();
    let (mut broker, day) = (broker(&key), TLS_RENEW_MS as i64);
    std::fs::remove_file(&broker.file).unwrap();
    for (now, made) in [(day - 1, 0), (day, day), (1100 * day, 1100 * day), (0, 0)] {
        broker.renewal.step(NOW_MS + now);
        let (_, client) = broker.pair(Port::Grpc, anonymous(&key)).await.unwrap();
        let shown =
            x509_cert::Certificate::from_der(&client.get_ref().1.peer_certificates().unwrap()[0]).unwrap();
        let expires = Duration::from_millis((NOW_MS + made) as u64) + LISTENER_VALIDITY;
        assert_eq!(shown.tbs_certificate.validity.not_after.to_unix_duration(), expires);
        assert_eq!(broker.tls.expires(), Some(expires));
    }
}

#[tokio::test]
async fn bytes_that_tls_has_decrypted_already_are_readable() {
    let (mut server, mut client) = pair().await;
    client.write_all(b"ab").await.unwrap();
    server.read_u8().await.unwrap();
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(server.poll_readable(&mut cx).is_ready());
    let mut moved = server.detach().unwrap().attach().unwrap();
    assert_eq!(moved.read_u8().await.unwrap(), b'b');
    assert!(moved.poll_readable(&mut cx).is_pending());
}

#[tokio::test]
async fn other_tasks_run_between_many_handshakes() {
    let (acceptor, done) =
        (Arc::new(Acceptor::new(&Arc::default(), Port::Grpc)), Arc::new(AtomicUsize::new(0)));
    for _ in 0..10_000 {
        let (acceptor, done) = (Arc::clone(&acceptor), Arc::clone(&done));
        tokio::spawn(async move { acceptor.in_turn(|| done.fetch_add(1, Ordering::Relaxed)).await });
    }
    let other = tokio::spawn(async move {
        let mut before = 0;
        while before < 10_000 {
            let now = done.load(Ordering::Relaxed);
            assert!(now - before <= 2 * TLS_HANDSHAKES_AT_ONCE, "{before} to {now}");
            before = now;
            tokio::task::yield_now().await;
        }
    });
    other.await.unwrap();
}
