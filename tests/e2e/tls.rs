//! Brokers with a cluster key: where it is found, TLS on every listener, own certificates.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use caudal_harness::cluster_key::{KeyFile, connect};
use caudal_harness::{Cli, Fixture, wait};
use caudal_net::authority::{Authority, Role};
use caudal_tests::api::Api;
use caudal_tests::pki::{Ca, Pair, set_file, start_error};
use caudal_tests::tls::{listeners_for, trusting};
use rcgen::{CertificateParams, DnType, KeyPair};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket};

#[tokio::test(flavor = "multi_thread")]
async fn every_listener_takes_a_new_key_without_a_restart() {
    let mut broker = Fixture::new().secured().listener("kafka").broker();
    let mut key = KeyFile { path: broker.key().path.clone(), key: broker.key().key.clone() };
    let (old, new, by_old_hash) = (key.key.signer().clone(), Authority::generate().unwrap(), key.anonymous());
    assert_eq!(listeners_for(&broker, &trusting(old.certificate())).await, 3);
    assert_eq!(listeners_for(&broker, &trusting(new.certificate())).await, 0);
    key.replace(&[&new, &old]).unwrap();
    wait::until_async("the first line signs", async || {
        wait::equal(listeners_for(&broker, &trusting(new.certificate())).await, 3)
    })
    .await;
    assert_eq!(listeners_for(&broker, &by_old_hash).await, 3);
    key.replace(&[&new]).unwrap();
    wait::until_async("the old key is withdrawn", async || {
        wait::equal(listeners_for(&broker, &by_old_hash).await, 0)
    })
    .await;
    assert!(!broker.log().contains("chmod") && !broker.log().contains(&old.secret_line()[62..100]));
    assert!(broker.stop().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn large_kafka_answers_arrive_whole_at_a_slow_reader() {
    let broker = Fixture::new().secured().listener("kafka").topic("large").broker();
    let (key, api) = (broker.key(), Api::over(broker.channel()));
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
        // The slow reader lets the socket fill up.
        wait::pause_async(Duration::from_millis(100)).await;
        let mut answer = vec![0; wait::done("the response", io.read_u32()).await.unwrap() as usize];
        wait::done("the end of the response", io.read_exact(&mut answer)).await.unwrap();
        assert_eq!(answer.len() / 30_000, records as usize);
    }
}

#[test]
fn an_own_certificate_that_cannot_work_stops_the_start() {
    let authority = Ca::generate();
    let Pair { certificate: chain, key: private } = authority.issue_until("127.0.0.1", 2100);
    let other = authority.issue_until("example.org", 2100).certificate;
    for (chain, private, says) in [
        (other.as_bytes(), &private, "does not cover the advertised host 127.0.0.1"),
        (private.as_bytes(), &chain, "no PEM certificate"),
        (authority.0.der(), &private, "convert DER"),
        (chain.as_bytes(), &private.replace("PRIVATE", "ENCRYPTED PRIVATE"), "without a password"),
    ] {
        let error = start_error(chain, private);
        assert!(error.contains(says), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_authority_proves_a_subject_and_never_a_role() {
    use caudal_broker::runtime::net::tls::{Acceptor, Port, Proof, Renewal};
    let folder = tempfile::tempdir().unwrap();
    let (key, authority) = (KeyFile::create(folder.path()).unwrap(), Ca::generate());
    let sets = [key.setting(), set_file(folder.path(), "tls.client_authority", authority.pem())];
    let config = caudal_broker::config::Config::parse(None, &sets).unwrap();
    let renewal = Renewal::open(&config, uuid::Uuid::nil(), 0).unwrap().unwrap();
    let (tls, listener) = (renewal.tls(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let _renewing = renewal.start(caudal_broker::runtime::clock::Clock::start(), &Arc::default()).unwrap();
    let handshake = async |port, by: &Ca, role: Role| {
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
    assert!(handshake(Port::Grpc, &Ca::generate(), Role::Operator).await.0.is_err());
    let (server, _client) = handshake(Port::Grpc, &authority, Role::Operator).await;
    let mut server = server.unwrap();
    let in_java = Some(r"CN=a\,O\=b,O=Shop".into());
    assert_eq!(server.proof(), Proof::Subject { subject: r"CN=a\,O=b,O=Shop".into(), in_java });
    set_file(folder.path(), "tls.client_authority", Ca::generate().pem());
    wait::done("the connection to end with its authority", server.read_u8()).await.unwrap_err();
}

#[test]
fn the_key_is_found_in_five_places_in_their_order() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name| folder.path().join(name);
    let keys = ["working", "etc", "credentials", "variable", "named"]
        .map(|name| KeyFile::create(&at(name)).unwrap());
    fs::write(at("etc/broker.toml"), "").unwrap();
    let takes = |output: String, key: &KeyFile| {
        assert!(
            output.contains(&key.key.signer().hash().to_string()) && !output.contains("caudal-key"),
            "{output}"
        );
    };
    let cli = Cli::offline().in_directory(&at("working"));
    takes(cli.ok("serve --check"), &keys[0]);
    let check = ("serve --check -c", [at("etc/broker.toml")]);
    takes(cli.ok(&check), &keys[1]);
    let cli = cli.env("CREDENTIALS_DIRECTORY", at("credentials"));
    takes(cli.ok(&check), &keys[2]);
    cli.env("CAUDAL_CLUSTER_KEY", "").fails(&check, 1);
    let cli = cli.with_key(&keys[3].path);
    takes(cli.ok(&check), &keys[3]);
    let in_utf16: Vec<u8> = format!("\u{feff}{}", keys[4].key.signer().secret_line())
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    fs::write(&keys[4].path, in_utf16).unwrap();
    let check = (check, ["--set".to_owned(), keys[4].setting()]);
    takes(cli.ok(&check), &keys[4]);
    fs::remove_file(&keys[4].path).unwrap();
    cli.fails(&check, 1);
}

#[test]
fn data_is_closed_to_other_users_and_an_open_key_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let key = KeyFile::create(folder.path()).unwrap();
    fs::set_permissions(&key.path, fs::Permissions::from_mode(0o644)).unwrap();
    let error = caudal_tests::secured::rejected(&folder.path().join("data"), &[&key.setting()]);
    assert!(error.contains("chmod 600"), "{error}");
    fs::set_permissions(&key.path, fs::Permissions::from_mode(0o640)).unwrap();
    let mut broker = Fixture::new().setting(key.setting()).without_waiting().broker();
    let mut paths = vec![broker.data().to_owned()];
    broker.stop().unwrap();
    while let Some(path) = paths.pop() {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{path:?}");
        paths.extend(path.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path()));
    }
}
