//! Connections to a name with two addresses, of which the first drops packets or never responds.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use caudal_harness::cluster_key::KeyFile;
use caudal_harness::{Broker, Cli, Fixture, environment, port, wait};
use caudal_tests::pki::{Ca, params};
use caudal_tests::push::{self, Webhook};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use socket2::{Domain, Socket, Type};
use tempfile::TempDir;

/// It resolves to 127.0.0.2, where the fault is, and then to 127.0.0.1.
const NAME: &str = "two.test";

#[derive(Clone, Copy)]
enum Fault {
    Drops,
    Silent,
}

const FAULTS: [Fault; 2] = [Fault::Drops, Fault::Silent];

/// A name server, a CA, and the sockets at the first address.
struct Network {
    directory: TempDir,
    /// Its commands, and the brokers that it starts, can resolve [`NAME`].
    cli: Cli,
    ca: Ca,
    listeners: Vec<TcpListener>,
    queued: Vec<TcpStream>,
}

impl Network {
    fn new() -> Network {
        let directory = tempfile::tempdir().unwrap();
        let library = directory.path().join("name_server.so");
        let source = caudal_tests::repository::in_repository("tests/faults/name_server.c");
        let mut compiler = environment::command("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).args([&library, &source]).arg("-ldl");
        assert!(compiler.status().unwrap().success());
        std::fs::write(directory.path().join(NAME), "0 127.0.0.2 127.0.0.1").unwrap();

        let ca = Ca::generate();
        let ca_file = directory.path().join("ca.pem");
        std::fs::write(&ca_file, ca.pem()).unwrap();
        let cli = Cli::offline().env("LD_PRELOAD", &library).env("NAME_SERVER", directory.path());
        let cli = cli.env("SSL_CERT_FILE", &ca_file);
        Network { directory, cli, ca, listeners: Vec::new(), queued: Vec::new() }
    }

    /// Puts the fault at this port of the first address, and returns `NAME:PORT`.
    fn obstruct(&mut self, fault: Fault, port: u16) -> String {
        let address = SocketAddr::from(([127, 0, 0, 2], port));
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&address.into()).unwrap();
        match fault {
            Fault::Silent => socket.listen(1024).unwrap(),
            // Linux drops the packets for a listener whose backlog is full.
            Fault::Drops => {
                socket.listen(0).unwrap();
                self.queued.push(TcpStream::connect(address).unwrap());
            }
        }
        self.listeners.push(socket.into());
        format!("{NAME}:{port}")
    }

    /// The setting of a listener on a free port, and its obstructed name.
    fn listener(&mut self, fault: Fault, listener: &str) -> (String, String) {
        let port = port::free().unwrap();
        (format!("{listener}.listen=127.0.0.1:{port}"), self.obstruct(fault, port))
    }

    fn tls(&self) -> Arc<ServerConfig> {
        let pair = self.ca.issue(&params(NAME, &[NAME]));
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
        let builder = caudal_net::tls::server_builder().with_no_client_auth();
        Arc::new(builder.with_single_cert(vec![pair.der()], key).unwrap())
    }

    /// Starts a server that rejects every request with the code `Reached`, and returns its obstructed URL.
    fn http_server(&mut self, fault: Fault, scheme: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = self.obstruct(fault, listener.local_addr().unwrap().port());
        let tls = (scheme == "https").then(|| self.tls());
        std::thread::spawn(move || {
            for tcp in listener.incoming().flatten() {
                match &tls {
                    Some(tls) => reject(StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), tcp)),
                    None => reject(tcp),
                }
            }
        });
        format!("{scheme}://{address}")
    }
}

fn reject(mut stream: impl Read + Write) {
    let head = BufReader::new(&mut stream).lines().map_while(Result::ok);
    head.take_while(|line| !line.is_empty()).for_each(drop);
    let body = "<Error><Code>Reached</Code></Error>";
    let head = format!("HTTP/1.1 403 Forbidden\r\nconnection: close\r\ncontent-length: {}", body.len());
    let _ = write!(stream, "{head}\r\n\r\n{body}").and_then(|()| stream.flush());
}

#[test]
fn commands_reach_a_broker_with_and_without_tls() {
    let mut network = Network::new();
    for fault in FAULTS {
        for is_secured in [false, true] {
            let (listen, address) = network.listener(fault, "grpc");
            let fixture = Fixture::new().setting(listen).setting(format!("grpc.advertise={address}"));
            let fixture = fixture.launcher(network.cli.clone()).without_waiting();
            let broker = if is_secured { fixture.secured() } else { fixture }.broker();
            let cli = network.cli.at(&address);
            let cli = broker.key_file().map_or(cli.clone(), |file| cli.with_key(file));
            cli.ok("topic create t");
            cli.input("a\n").ok("produce t");
            assert_eq!(cli.ok("consume t -e"), "a\n");
        }
    }
}

fn form_a_cluster_and_forward(fault: Fault, is_secured: bool) {
    let mut network = Network::new();
    let peers = [(); 3].map(|()| network.listener(fault, "peer"));
    let seeds = format!("cluster.seeds={}", peers.each_ref().map(|(_, address)| address.as_str()).join(","));
    let key = is_secured.then(|| KeyFile::create(network.directory.path()).unwrap());
    let mut starting = Vec::new();
    for (number, (peer_listen, peer)) in peers.into_iter().enumerate() {
        let (grpc_listen, grpc) = network.listener(fault, "grpc");
        let mut settings = vec![seeds.clone(), peer_listen, grpc_listen];
        settings.extend([format!("peer.advertise={peer}"), format!("grpc.advertise={grpc}")]);
        settings.extend(key.as_ref().map(KeyFile::setting));
        let launcher = network.cli.clone();
        let data = network.directory.path().join(format!("broker{number}"));
        starting.push(std::thread::spawn(move || {
            let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
            (Broker::start_through(&launcher, &data, &settings).unwrap(), grpc)
        }));
    }
    let brokers: Vec<_> = starting.into_iter().map(|thread| thread.join().unwrap()).collect();

    // These commands cannot resolve the advertised name, so only forwarding gets them to the controller.
    let cli = network.cli.env("NAME_SERVER", network.directory.path().join("empty"));
    let cli = key.as_ref().map_or(cli.clone(), |key| cli.with_key(&key.path));
    let mut topics = 0;
    for (_, address) in &brokers {
        let cli = cli.at(&address.replace(NAME, "127.0.0.1"));
        wait::until("the broker gets a request to the controller", || {
            topics += 1;
            Ok(cli.run(format!("topic create t{topics} -r 1")).success()?)
        });
    }
}

#[test]
fn brokers_form_a_cluster_and_forward_past_an_address_that_drops_packets() {
    form_a_cluster_and_forward(Fault::Drops, true);
}

#[test]
fn brokers_form_a_cluster_and_forward_past_a_silent_address() {
    form_a_cluster_and_forward(Fault::Silent, false);
}

#[test]
fn brokers_with_tls_form_a_cluster_and_forward_past_a_silent_address() {
    form_a_cluster_and_forward(Fault::Silent, true);
}

#[test]
fn a_broker_reaches_its_oidc_provider() {
    let mut network = Network::new();
    for fault in FAULTS {
        let url = format!("oidc.keys_url={}/keys", network.http_server(fault, "https"));
        let fixture = Fixture::new().secured().settings(&[&url, "oidc.issuer=idp", "oidc.audience=caudal"]);
        let broker = fixture.launcher(network.cli.clone()).without_waiting().broker();
        wait::until("the provider responds", || {
            wait::that(broker.log(), |log| log.contains("HTTP status 403"))
        });
    }
}

#[test]
fn a_migration_reaches_its_source_and_its_registry() {
    let mut network = Network::new();
    let target = Fixture::new().broker();
    let (registry_listen, registry) = network.listener(Fault::Drops, "registry");
    let (kafka_listen, kafka) = network.listener(Fault::Silent, "kafka");
    let hosts = format!("http.hosts={NAME}");
    let _source = Fixture::new().settings(&[&registry_listen, &kafka_listen, &hosts]).topic("t").broker();
    let cli = network.cli.at(target.address());
    let plan = cli.json(format!("migrate --dry-run --from {kafka} --from-registry http://{registry}"));
    assert_eq!(plan["schemas"], 0, "{plan}");
}

#[test]
fn a_backup_reaches_its_bucket() {
    let mut network = Network::new();
    let mut cli = network.cli.clone();
    for name in ["AWS_ALLOW_HTTP", "AWS_EC2_METADATA_DISABLED"] {
        cli = cli.env(name, "true");
    }
    for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION"] {
        cli = cli.env(name, "dummy");
    }

    // Without TLS, only the timeout reveals a silent address.
    for (fault, scheme, timeout) in
        [(Fault::Drops, "http", "60s"), (Fault::Silent, "https", "60s"), (Fault::Silent, "http", "3s")]
    {
        let cli = cli.env("AWS_ENDPOINT_URL", network.http_server(fault, scheme));
        let output = cli.run(format!("backup list s3://bucket/backup --timeout {timeout}"));
        assert!(output.stderr.contains("Reached"), "{scheme}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_subscription_reaches_its_endpoint_only_at_allowed_addresses() {
    for (allowed, is_first_contacted) in [("127.0.0.0/30", true), ("127.0.0.1", false)] {
        let mut network = Network::new();
        let mut webhook = Webhook::start(Some(network.tls().into())).await;
        let url = format!("https://{}/", network.obstruct(Fault::Silent, webhook.port));
        let allow = format!("pubsub.push.allow={allowed}:{}", webhook.port);
        let broker = Fixture::new().launcher(network.cli.clone()).setting(allow).broker();
        let client = push::Client::to(&broker);
        client.create_topic(push::TOPIC).await;
        client.subscribe(push::subscription(&url)).await.unwrap();
        client.publish([push::message("", "a")]).await;
        assert_eq!(webhook.next().await.data(), "a");

        network.listeners[0].set_nonblocking(true).unwrap();
        assert_eq!(network.listeners[0].accept().is_ok(), is_first_contacted);
    }
}
