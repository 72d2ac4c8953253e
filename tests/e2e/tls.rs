//! Brokers with a cluster key: where it is found, TLS on every listener, forwarding, own certificates.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use caudal_harness::broker_bin::{Broker, binary};
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::{KeyFile, channel, connect};
use caudal_harness::port;
use caudal_proto::authority::{Authority, Role};
use caudal_proto::tls::client_builder;
use caudal_proto::v1;
use caudal_tests::api::{Api, start};
use rcgen::{CertificateParams, CertifiedIssuer, DnType, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{sleep, timeout};

const KAFKA: &str = "kafka.listen=127.0.0.1:0";

/// Longer than anything that works can take.
const LONG: Duration = Duration::from_secs(60);

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(LONG, waiting).await.expect(what);
}

/// A client that verifies names and dates, as those of other languages do.
fn trusting(authority: &CertificateDer<'static>) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone()).unwrap();
    client_builder().with_root_certificates(roots).with_no_client_auth()
}

/// At how many of the three listeners for clients a handshake succeeds.
async fn listeners_for(broker: &Broker, client: &ClientConfig) -> usize {
    let mut count = 0;
    for listener in ["grpc", "kafka", "http"] {
        count += usize::from(connect(broker.ready(listener).unwrap(), client.clone()).await.is_ok());
    }
    count
}

async fn metrics(broker: &Broker, key: &KeyFile) -> String {
    let mut io = connect(broker.ready("http").unwrap(), key.client(Role::Operator)).await.unwrap();
    io.write_all(b"GET /metrics HTTP/1.1\r\nhost: broker\r\n\r\n").await.unwrap();
    let mut page = String::new();
    io.read_to_string(&mut page).await.unwrap();
    page
}

/// Creates a topic; all brokers but one must forward that.
async fn create(channel: tonic::transport::Channel, name: String) {
    let topics = vec![v1::NewTopic { name, partitions: Some(1), ..Default::default() }];
    let (api, request) = (Api::over(channel), v1::CreateTopicsRequest { topics, ..Default::default() });
    until("the request is forwarded", async || {
        api.topics.clone().create_topics(request.clone()).await.is_ok()
    })
    .await;
}

/// An authority of the operator's own.
struct OwnAuthority(CertifiedIssuer<'static, KeyPair>);

impl OwnAuthority {
    fn new() -> OwnAuthority {
        let mut params = CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        OwnAuthority(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    /// A certificate and its key, as PEM.
    fn issue(&self, host: &str, until_year: i32) -> [String; 2] {
        let (mut params, key) =
            (CertificateParams::new([host.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        [params.signed_by(&key, &self.0).unwrap().pem(), key.serialize_pem()]
    }
}

/// Writes a file that is named as its configuration key, and returns the setting.
fn set_file(folder: &Path, key: &str, bytes: impl AsRef<[u8]>) -> String {
    fs::write(folder.join(key), bytes).unwrap();
    format!("{key}={}", folder.join(key).display())
}

#[tokio::test]
async fn every_listener_takes_a_new_key_without_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let mut key = KeyFile::create(folder.path()).unwrap();
    let broker = start(&folder.path().join("data"), &[&key.setting(), KAFKA]);
    let (old, new, by_old_hash) = (key.key.signer().clone(), Authority::generate().unwrap(), key.anonymous());
    assert_eq!(listeners_for(&broker, &trusting(old.certificate())).await, 3);
    assert_eq!(listeners_for(&broker, &trusting(new.certificate())).await, 0);
    key.replace(&[&new, &old]).unwrap();
    until("the first line signs", async || listeners_for(&broker, &trusting(new.certificate())).await == 3)
        .await;
    assert_eq!(listeners_for(&broker, &by_old_hash).await, 3);
    key.replace(&[&new]).unwrap();
    until("the old key is withdrawn", async || listeners_for(&broker, &by_old_hash).await == 0).await;
    assert!(!broker.log().contains("chmod") && !broker.log().contains(&old.secret_line()[62..100]));
    assert!(broker.stop().unwrap().success());
}

#[tokio::test]
async fn large_kafka_answers_arrive_whole_at_a_slow_reader() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    let broker = start(&folder.path().join("data"), &[&key.setting(), KAFKA]);
    let api = Api::over(key.operator(broker.address()));
    api.create("large", 1, &[]).await;
    for _ in 0..8 {
        api.send_values("large", 0, &[&"x".repeat(30_000)]).await;
    }
    let address: SocketAddr = broker.ready("kafka").unwrap().parse().unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(key.client(Role::Operator)));
    // Small segments keep the broker's socket small. Some of these answers then end in the buffer of TLS, behind a full socket.
    for records in 1..=8 {
        let socket = TcpSocket::new_v4().unwrap();
        socket2::SockRef::from(&socket).set_tcp_mss(536).unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        let mut io =
            connector.connect(address.ip().into(), socket.connect(address).await.unwrap()).await.unwrap();
        let mut output = caudal_kafka::Output::default();
        output.request(
            12,
            1,
            "test",
            &caudal_tests::kafka::client::fetch_request("large", 0, 8 - records, 0),
        );
        io.write_all(&output.take().concat()).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        let mut answer = vec![0; io.read_u32().await.unwrap() as usize];
        timeout(LONG, io.read_exact(&mut answer)).await.expect("its end is sent").unwrap();
        assert_eq!(answer.len() / 30_000, records as usize);
    }
}

#[tokio::test]
async fn handshakes_that_stop_halfway_are_closed_and_hold_nobody_up() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    let broker = start(&folder.path().join("data"), &[&key.setting(), KAFKA, "shards=1"]);
    let mut hello = Vec::new();
    let client = rustls::ClientConnection::new(Arc::new(key.anonymous()), "localhost".try_into().unwrap());
    client.unwrap().write_tls(&mut hello).unwrap();
    let mut slow = Vec::new();
    for listener in ["grpc"; 40].into_iter().chain(["kafka", "http", "peer"]) {
        for sent in [&hello[..100], &hello] {
            let mut tcp = TcpStream::connect(broker.ready(listener).unwrap()).await.unwrap();
            tcp.write_all(sent).await.unwrap();
            slow.push(tcp);
        }
    }
    slow.push(connect(broker.address(), key.client(Role::Operator)).await.unwrap().into_inner().0);
    assert_eq!(listeners_for(&broker, &key.anonymous()).await, 3);
    for mut tcp in slow {
        let _reset = timeout(LONG, tcp.read_to_end(&mut Vec::new())).await.expect("it is closed");
    }
}

#[tokio::test]
async fn requests_are_forwarded_over_the_peer_port_by_members_only() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    // As behind a firewall: the address for clients answers no broker.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let advertise = format!("grpc.advertise={}", silent.local_addr().unwrap());
    let cluster = Cluster::start_with(folder.path(), 3, &[&key.setting(), &advertise]).unwrap();
    for (at, broker) in cluster.brokers.iter().enumerate() {
        create(key.operator(broker.address()), format!("topic-{at}")).await;
    }
    for client in [key.client(Role::Node(1)), key.client(Role::Operator), key.anonymous()] {
        let mut api = Api::over(channel(cluster.brokers[0].ready("peer").unwrap(), client));
        assert!(api.topics.list_topics(v1::ListTopicsRequest::default()).await.is_err());
    }
    cluster.stop().unwrap();
}

#[tokio::test]
async fn brokers_with_and_without_a_key_share_a_cluster_until_it_is_required() {
    for first_has_it in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let key = KeyFile::create(folder.path()).unwrap();
        let peer = format!("127.0.0.1:{}", port::free().unwrap());
        let places =
            [(format!("peer.listen={peer}"), first_has_it), (format!("cluster.seeds={peer}"), !first_has_it)];
        let brokers = places.map(|(place, has_it)| {
            // A broker that starts without the key in a cluster with an audit log must confirm that.
            let key = if has_it { key.setting() } else { "security.disabled=true".to_owned() };
            start(&folder.path().join(has_it.to_string()), &[&place, "security.require=false", &key])
        });
        for (at, broker) in brokers.iter().enumerate() {
            let plaintext = tonic::transport::Channel::from_shared(broker.uri()).unwrap().connect_lazy();
            create(plaintext, format!("topic-{at}")).await;
        }
    }
}

#[tokio::test]
async fn an_own_certificate_is_replaced_only_by_a_whole_pair() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, old, new) = (folder.path(), OwnAuthority::new(), OwnAuthority::new());
    let key = KeyFile::create(folder).unwrap();
    let [chain, private] = old.issue("127.0.0.1", 2100);
    let as_notepad = format!("\u{feff}{}", chain.replace('\n', "\r\n"));
    let own = [set_file(folder, "tls.certificate", as_notepad), set_file(folder, "tls.key", private)];
    let broker = start(&folder.join("data"), &[&key.setting(), KAFKA, &own[0], &own[1]]);
    let [chain, private] = new.issue("127.0.0.1", 2101);
    for (written, warning) in [(&chain[..200], "truncated"), (&chain, "not the key of the first certificate")]
    {
        set_file(folder, "tls.certificate", written);
        until(warning, async || broker.log().contains(warning)).await;
        assert_eq!(listeners_for(&broker, &trusting(old.0.der())).await, 3);
    }
    assert!(metrics(&broker, &key).await.contains("expiry_timestamp_seconds 4102444800\n"));
    set_file(folder, "tls.key", private);
    until("all listeners show the new one", async || {
        listeners_for(&broker, &trusting(new.0.der())).await == 3
    })
    .await;
    assert!(metrics(&broker, &key).await.contains("expiry_timestamp_seconds 4133980800\n"));
}

#[test]
fn an_own_certificate_that_cannot_work_stops_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, authority) = (folder.path(), OwnAuthority::new());
    let key = KeyFile::create(folder).unwrap();
    let ([chain, private], [other, _]) =
        (authority.issue("127.0.0.1", 2100), authority.issue("example.org", 2100));
    for (chain, private, says) in [
        (other.as_bytes(), &private, "does not cover the advertised host 127.0.0.1"),
        (private.as_bytes(), &chain, "no PEM certificate"),
        (authority.0.der(), &private, "convert DER"),
        (chain.as_bytes(), &private.replace("PRIVATE", "ENCRYPTED PRIVATE"), "without a password"),
    ] {
        let own = [set_file(folder, "tls.certificate", chain), set_file(folder, "tls.key", private)];
        let error = Broker::start(&folder.join("data"), &[&key.setting(), &own[0], &own[1]]).err().unwrap();
        assert!(error.to_string().contains(says), "{error}");
    }
}

#[tokio::test]
async fn a_client_authority_proves_a_subject_and_never_a_role() {
    use caudal_broker::runtime::tls::{Acceptor, Port, Proof, Renewal};
    let folder = tempfile::tempdir().unwrap();
    let (key, authority) = (KeyFile::create(folder.path()).unwrap(), OwnAuthority::new());
    let sets = [key.setting(), set_file(folder.path(), "tls.client_authority", authority.0.pem())];
    let config = caudal_broker::config::Config::parse(None, &sets).unwrap();
    let renewal = Renewal::open(&config, uuid::Uuid::nil(), 0).unwrap().unwrap();
    let (tls, listener) = (renewal.tls(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let _renewing = renewal.start(caudal_broker::runtime::clock::Clock::start(), &Arc::default()).unwrap();
    let handshake = async |port, by: &OwnAuthority, role: Role| {
        let (mut params, private) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Shop");
        params.distinguished_name.push(DnType::CommonName, "a,O=b");
        params.subject_alt_names =
            vec![rcgen::SanType::URI(format!("urn:caudal:{role}").try_into().unwrap())];
        let chain = vec![params.signed_by(&private, &by.0).unwrap().into()];
        let mut client = key.anonymous();
        let own =
            rustls::sign::CertifiedKey::from_der(chain, private.into(), client.crypto_provider()).unwrap();
        client.client_auth_cert_resolver = Arc::new(rustls::sign::SingleCertAndKey::from(own));
        let accepted = async { Acceptor::new(&tls, port).accept(listener.accept().await?.0).await };
        let address = listener.local_addr().unwrap().to_string();
        tokio::join!(accepted, connect(&address, client))
    };
    assert!(handshake(Port::Peer, &authority, Role::Node(1)).await.0.is_err());
    assert!(handshake(Port::Grpc, &OwnAuthority::new(), Role::Operator).await.0.is_err());
    let (server, _client) = handshake(Port::Grpc, &authority, Role::Operator).await;
    let mut server = server.unwrap();
    assert_eq!(server.proof(), Proof::Subject("CN=a\\,O=b,O=Shop".into()));
    set_file(folder.path(), "tls.client_authority", OwnAuthority::new().0.pem());
    timeout(LONG, server.read_u8()).await.expect("it ends with its authority").unwrap_err();
}

#[test]
fn the_key_is_found_in_five_places_in_their_order() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name| folder.path().join(name);
    let keys = ["working", "etc", "credentials", "variable", "named"]
        .map(|name| KeyFile::create(&at(name)).unwrap());
    fs::write(at("etc/broker.toml"), "").unwrap();
    let takes = |command: &mut Command, key: &KeyFile| {
        let output = command.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(
            said.contains(&key.key.signer().hash().to_string()) && !said.contains("caudal-key"),
            "{output:?}"
        );
    };
    let mut check = Command::new(binary());
    takes(check.args(["serve", "--check"]).current_dir(at("working")), &keys[0]);
    takes(check.arg("-c").arg(at("etc/broker.toml")), &keys[1]);
    takes(check.env("CREDENTIALS_DIRECTORY", at("credentials")), &keys[2]);
    assert_eq!(check.env("CAUDAL_CLUSTER_KEY", "").output().unwrap().status.code(), Some(1));
    takes(check.env("CAUDAL_CLUSTER_KEY", keys[3].key.signer().secret_line()), &keys[3]);
    let in_utf16: Vec<u8> =
        keys[4].key.signer().secret_line().encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(&keys[4].path, in_utf16).unwrap();
    takes(check.args(["--set", &keys[4].setting()]), &keys[4]);
    fs::remove_file(&keys[4].path).unwrap();
    assert_eq!(check.output().unwrap().status.code(), Some(1));
}

#[test]
fn data_is_closed_to_other_users_and_an_open_key_is_a_warning() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    fs::set_permissions(&key.path, fs::Permissions::from_mode(0o644)).unwrap();
    let broker = start(&folder.path().join("data"), &[&key.setting()]);
    let mut paths = vec![broker.data().to_owned()];
    broker.stop().unwrap();
    assert!(fs::read_to_string(folder.path().join("data.log")).unwrap().contains("chmod 600"));
    while let Some(path) = paths.pop() {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{path:?}");
        paths.extend(path.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path()));
    }
}

#[test]
fn no_cryptography_of_the_building_machine_is_linked() {
    assert_eq!(option_env!("AWS_LC_SYS_USE_SYSTEM"), Some("0"), ".cargo/config.toml sets it");
}
