//! TLS between brokers, and on listeners where a test must outlast a timer of the broker.

use std::sync::Arc;

use caudal_harness::cluster_key::{channel, connect};
use caudal_harness::{Broker, Fixture, wait};
use caudal_net::authority::Role;
use caudal_proto::v1;
use caudal_tests::api::Api;
use caudal_tests::pki::{Ca, Pair, set_file};
use caudal_tests::tls::{listeners_for, trusting};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

async fn metrics(broker: &Broker) -> String {
    let mut io = connect(broker.ready("http").unwrap(), broker.key().client(Role::Operator)).await.unwrap();
    io.write_all(b"GET /metrics HTTP/1.1\r\nhost: broker\r\n\r\n").await.unwrap();
    let mut page = String::new();
    wait::done("the metrics", io.read_to_string(&mut page)).await.unwrap();
    page
}

/// Creates a topic; all brokers but one must forward that.
async fn create(channel: tonic::transport::Channel, name: String) {
    let topics = vec![v1::NewTopic { name, partitions: Some(1), ..Default::default() }];
    let (api, request) = (Api::over(channel), v1::CreateTopicsRequest { topics, ..Default::default() });
    wait::until_async("the request is forwarded", async || {
        Ok(api.topics.clone().create_topics(request.clone()).await?)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn handshakes_that_stop_halfway_are_closed_and_hold_nobody_up() {
    let broker = Fixture::new().secured().listener("kafka").setting("shards=1").broker();
    let key = broker.key();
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
        let _reset = wait::done("the end of the connection", tcp.read_to_end(&mut Vec::new())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_forwarded_over_the_peer_port_by_members_only() {
    // As behind a firewall: the address for clients answers no broker.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let advertise = format!("grpc.advertise={}", silent.local_addr().unwrap());
    let mut cluster = Fixture::new().secured().setting(advertise).cluster(3);
    let key = cluster.key();
    for (at, broker) in cluster.brokers.iter().enumerate() {
        create(broker.channel(), format!("topic-{at}")).await;
    }
    for client in [key.client(Role::Node(1)), key.client(Role::Operator), key.anonymous()] {
        let mut api = Api::over(channel(cluster.brokers[0].ready("peer").unwrap(), client));
        assert!(api.topics.list_topics(v1::ListTopicsRequest::default()).await.is_err());
    }
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_with_and_without_a_key_share_a_cluster_until_it_is_required() {
    for first_has_it in [true, false] {
        let fixture = |has_it| {
            let fixture = Fixture::new().setting("security.require=false").without_waiting();
            // A broker that starts without the key in a cluster with an audit log must confirm that.
            if has_it { fixture.secured() } else { fixture.setting("security.disabled=true") }
        };
        let first = fixture(first_has_it).broker();
        let second = fixture(!first_has_it)
            .setting(format!("cluster.seeds={}", first.ready("peer").unwrap()))
            .broker();
        for (at, broker) in [first, second].iter().enumerate() {
            let plaintext = tonic::transport::Channel::from_shared(broker.uri()).unwrap().connect_lazy();
            create(plaintext, format!("topic-{at}")).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_own_certificate_is_replaced_only_by_a_whole_pair() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, old, new) = (folder.path(), Ca::generate(), Ca::generate());
    let Pair { certificate: chain, key: private } = old.issue_until("127.0.0.1", 2100);
    let as_notepad = format!("\u{feff}{}", chain.replace('\n', "\r\n"));
    let own = [set_file(folder, "tls.certificate", as_notepad), set_file(folder, "tls.key", private)];
    let broker = Fixture::new().secured().listener("kafka").settings(&[&own[0], &own[1]]).broker();
    let Pair { certificate: chain, key: private } = new.issue_until("127.0.0.1", 2101);
    for (written, warning) in [(&chain[..200], "truncated"), (&chain, "not the key of the first certificate")]
    {
        set_file(folder, "tls.certificate", written);
        wait::until("the broker warns", || wait::contains(broker.log(), warning));
        assert_eq!(listeners_for(&broker, &trusting(old.0.der())).await, 3);
    }
    assert!(metrics(&broker).await.contains("expiry_timestamp_seconds 4102444800\n"));
    set_file(folder, "tls.key", private);
    wait::until_async("all listeners show the new one", async || {
        wait::equal(listeners_for(&broker, &trusting(new.0.der())).await, 3)
    })
    .await;
    assert!(metrics(&broker).await.contains("expiry_timestamp_seconds 4133980800\n"));
}
