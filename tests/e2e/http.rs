//! The HTTP window of a running broker: its metrics tell what was done, readiness follows its life, and nonsense is
//! answered or closed.

use std::io::Write;
use std::net::TcpStream;

use caudal_harness::broker_bin::serve;
use caudal_harness::{Cli, Fixture, port, wait};
use caudal_tests::api::Stage;
use caudal_tests::http::{OWN_PARTITIONS, get, raw, samples, scrape, status, window};

#[tokio::test(flavor = "multi_thread")]
async fn metrics_tell_what_was_produced_and_fetched() {
    let stage = Stage::with(&["shards=2"]).await;
    stage.api.create("orders", 4, &[]).await;
    stage.api.create("idle", 1, &[]).await;
    let before = scrape(&stage.broker);
    for partition in 0..4 {
        stage.api.send_values("orders", partition, &["a", "b", "c"]).await;
    }
    // The SDK: a produce stream, and a fetch stream.
    stage.input("k\nl\nm\nn\no\n").ok("produce orders");
    assert_eq!(stage.ok("consume orders -e").lines().count(), 17);
    assert_eq!(stage.api.read_all("orders", 2).await.len() as u64, {
        let now = scrape(&stage.broker);
        now["caudal_partition_high_watermark{topic=\"orders\",partition=\"2\"}"] as u64
    });
    let refused = stage.api.try_create("orders", Some(1), &[]).await;
    assert!(refused.error.is_some());
    let after = scrape(&stage.broker);
    assert_eq!(after["caudal_topic_produced_records_total{topic=\"orders\"}"], 17.0);
    assert_eq!(after["caudal_topic_produced_records_total{topic=\"idle\"}"], 0.0);
    assert!(after["caudal_topic_produced_bytes_total{topic=\"orders\"}"] > 17.0);
    assert!(after["caudal_topic_fetched_records_total{topic=\"orders\"}"] > 17.0);
    let marks = (0..4).map(|partition| {
        after[&format!("caudal_partition_high_watermark{{topic=\"orders\",partition=\"{partition}\"}}")]
    });
    assert_eq!(marks.sum::<f64>(), 17.0);
    let rose = |name: &str| after[name] - before[name];
    assert_eq!(rose("caudal_requests_total{method=\"Produce\",outcome=\"OK\"}"), 4.0);
    assert!(rose("caudal_requests_total{method=\"ProduceStream\",outcome=\"OK\"}") >= 1.0);
    assert!(rose("caudal_batches_total{outcome=\"OK\"}") >= 5.0);
    assert_eq!(rose("caudal_batches_total{outcome=\"OK\"}"), rose("caudal_commit_duration_seconds_count"));
    assert!(rose("caudal_disk_round_duration_seconds_count") >= 1.0);
    assert!(after["caudal_request_duration_seconds_count{method=\"Produce\"}"] == 4.0);
    assert_eq!(after["caudal_leaders"], 5.0 + OWN_PARTITIONS, "five partitions, and the broker's own");
    assert_eq!(after["caudal_leaderless_partitions"] + after["caudal_under_replicated_partitions"], 0.0);
    assert_eq!((after["caudal_elections_won_total"], after["caudal_ready"]), (5.0 + OWN_PARTITIONS, 1.0));
    assert!(after["caudal_log_size_bytes"] > 0.0 && after["caudal_disk_free_bytes"] > 0.0);
    assert!(after["process_max_fds"] >= after["process_open_fds"]);
    assert!(after["caudal_connections"] >= 1.0 && after["process_resident_memory_bytes"] > 0.0);
    for (budget, used) in after.iter().filter(|(name, _)| name.starts_with("caudal_memory_bytes{")) {
        let limit = after[&budget.replace("_bytes{", "_limit_bytes{")];
        assert!(*used <= limit, "{budget}: {used} of {limit}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_counted_by_their_reason() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    let before = scrape(&stage.broker);
    stage.api.send_batch("t", 0, vec![0; 10]).await.unwrap_err();
    stage.api.send_batch("gone", 0, vec![0; 10]).await.unwrap_err();
    stage.fails("cluster drain 99", 1);
    let after = scrape(&stage.broker);
    assert_eq!(after["caudal_batches_total{outcome=\"CORRUPT_BATCH\"}"], 1.0);
    assert_eq!(after["caudal_batches_total{outcome=\"UNKNOWN_TOPIC\"}"], 1.0);
    assert_eq!(after["caudal_requests_total{method=\"DrainNode\",outcome=\"UNKNOWN_NODE\"}"], 1.0);
    assert_eq!(after["caudal_topic_produced_records_total{topic=\"t\"}"], 0.0);
    assert_eq!(after["caudal_batches_total{outcome=\"OK\"}"], 0.0);
    let refusals = after.iter().filter(|(name, count)| name.contains("outcome=") && **count > 0.0);
    for (name, _) in refusals {
        assert!(before.contains_key(name), "{name} is seen to rise from 0");
    }
}

#[test]
fn readiness_follows_the_broker_and_life_does_not() {
    let mut broker = Fixture::new().broker();
    let address = window(&broker).to_owned();
    assert_eq!(get(&address, "/healthz"), (200, "alive\n".to_owned()));
    assert_eq!(get(&address, "/readyz"), (200, "ready\n".to_owned()));
    let drain = |verb| broker.ok(format!("cluster {verb} {}", broker.node()));
    let until = |status: u16| {
        wait::until(&format!("/readyz responds with {status}"), || {
            wait::that(get(&address, "/readyz"), |(now, _)| *now == status)
        })
        .1
    };
    drain("drain");
    assert!(until(503).contains("is drained"), "it says why");
    assert_eq!(get(&address, "/healthz").0, 200);
    drain("undrain");
    until(200);
    assert!(broker.stop().unwrap().success());
}

#[test]
fn a_broker_that_waits_for_its_cluster_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let [http, peer, nobody] = [(); 3].map(|()| format!("127.0.0.1:{}", port::free().unwrap()));
    let settings = [
        format!("peer.listen={peer}"),
        format!("http.listen={http}"),
        format!("cluster.seeds={peer},{nobody}"),
    ];
    let _waiting = Cli::offline().spawn(serve(folder.path(), &settings.each_ref().map(String::as_str)));
    let (_, why) = wait::until("/readyz names the missing seed", || {
        TcpStream::connect(&http)?;
        wait::that(get(&http, "/readyz"), |(status, why)| *status == 503 && why.contains(&nobody))
    });
    assert!(why.starts_with("waiting for the cluster: "), "{why}");
    let alive = get(&http, "/healthz").0;
    let (status, page) = get(&http, "/metrics");
    assert_eq!((alive, status, samples(&page)["caudal_ready"]), (200, 200, 0.0));
}

#[test]
fn hostile_requests_are_answered_or_closed_and_others_are_served() {
    let mut broker = Fixture::new().broker();
    let address = window(&broker).to_owned();
    let long_path = format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(100_000));
    let large_head = format!("GET /healthz HTTP/1.1\r\nX: {}\r\n\r\n", "a".repeat(100_000));
    let many_headers = format!("GET /healthz HTTP/1.1\r\n{}\r\n", "X: y\r\n".repeat(500));
    let refused: [(&[u8], &[u16]); 8] = [
        (b"POST /metrics HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello", &[405]),
        (b"GET /nowhere HTTP/1.1\r\n\r\n", &[404]),
        (b"GET /../../etc/passwd HTTP/1.1\r\n\r\n", &[404]),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 a TLS hello", &[0, 400]),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &[0, 400]),
        (long_path.as_bytes(), &[0, 414, 431]),
        (large_head.as_bytes(), &[0, 431]),
        (many_headers.as_bytes(), &[0, 431]),
    ];
    for (sent, statuses) in refused {
        let answer = raw(&address, sent);
        let shown = String::from_utf8_lossy(&sent[..sent.len().min(60)]).into_owned();
        assert!(statuses.contains(&status(&answer)), "{shown}: {answer}");
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        // The HTTP library rejects a malformed head with a status alone.
        let is_routed = matches!(status(&answer), 404 | 405);
        assert!(!is_routed || !body.is_empty(), "{shown}: a refusal without words: {answer}");
    }
    // More than are kept, each with a head that never ends: the oldest gives way.
    let half: Vec<TcpStream> = (0..200)
        .map(|_| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream.write_all(b"GET /healthz HTTP/1.1\r\nX-Slow: ").unwrap();
            stream
        })
        .collect();
    assert_eq!(get(&address, "/healthz").0, 200);
    drop(half);
    // A second request on a connection finds it closed.
    let twice = raw(&address, b"GET /healthz HTTP/1.1\r\n\r\nGET /healthz HTTP/1.1\r\n\r\n");
    assert_eq!(twice.matches("HTTP/1.1 200").count(), 1, "{twice}");
    assert!(broker.stop().unwrap().success());
}
