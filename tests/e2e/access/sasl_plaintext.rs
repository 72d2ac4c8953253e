//! A Kafka listener that accepts a login without TLS.

use caudal_harness::{Broker, Cli, Fixture};
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::sasl_handshake;
use caudal_proto::scram::Mechanism;
use caudal_tests::kafka::admin::{BROKER, configs, value};
use caudal_tests::kafka::client::fetch_request;
use caudal_tests::outcome::Outcome;

use super::*;

/// A broker whose second listener accepts `SASL_PLAINTEXT`, and the addresses of both. `ann` may read `orders`, but not `salaries`.
fn start(settings: &[&str]) -> (Broker, [String; 2]) {
    let listeners = ["kafka.listen=127.0.0.1:0,127.0.0.2:0", "kafka.sasl_plaintext=127.0.0.2:0"];
    let broker =
        Fixture::new().secured().settings(&listeners).settings(settings).topic("orders salaries").broker();
    broker.input(PASSWORD).ok("user create ann --password-stdin");
    broker.ok("access allow ann read orders");
    broker.ok("access allow ann describe-configs --cluster");
    let (first, second) = broker.ready("kafka").unwrap().split_once(',').unwrap();
    let addresses = [first, second].map(str::to_owned);
    (broker, addresses)
}

async fn mechanisms(address: &str) -> Vec<String> {
    let request = sasl_handshake::Request { mechanism: "GSSAPI".into() };
    Client::connect_to(address)
        .await
        .ask(1, &request)
        .await
        .mechanisms
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_chosen_listener_accepts_scram_and_it_still_checks_logins_and_acls() {
    let (broker, [encrypted, plaintext]) = start(&[]);
    assert_eq!(mechanisms(&encrypted).await, [""; 0]);
    assert_eq!(mechanisms(&plaintext).await, ["SCRAM-SHA-256", "SCRAM-SHA-512"]);
    let connect = async || Client::connect_to(&plaintext).await;
    assert_eq!(connect().await.shake_hands(1, "PLAIN").await, ErrorCode::UNSUPPORTED_SASL_MECHANISM);
    assert_eq!(
        connect().await.scram(Mechanism::Sha512, "ann", "wrong").await,
        ErrorCode::SASL_AUTHENTICATION_FAILED
    );
    let mut anonymous = connect().await;
    anonymous.send(12, &fetch_request("orders", 0, 0, 0)).await;
    assert_eq!(anonymous.frame().await, None);

    let mut ann = connect().await;
    assert_eq!(ann.scram(Mechanism::Sha512, "ann", PASSWORD).await, ErrorCode::NONE);
    assert_eq!(ann.fetch("orders", 0, 0, 0).await.error_code, ErrorCode::NONE);
    assert_eq!(ann.fetch("salaries", 0, 0, 0).await.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let described = configs(&mut ann, BROKER, "1").await;
    assert_eq!(value(&described, "advertised.listeners").0, format!("SASL_PLAINTEXT://{plaintext}"));
    let tls = cluster_key::connect(&encrypted, broker.key().client(Role::Operator)).await.unwrap();
    let described = configs(&mut Client::over(tls), BROKER, "1").await;
    assert_eq!(value(&described, "advertised.listeners").0, format!("SASL_SSL://{encrypted}"));

    let status = broker.ok("security status");
    assert!(
        status.contains(&format!("SASL_PLAINTEXT at {plaintext}: records are not encrypted")),
        "{status}"
    );
    assert!(broker.log().contains("accepts SASL_PLAINTEXT"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_is_sent_in_the_clear_only_by_choice() {
    let (broker, [encrypted, plaintext]) = start(&["kafka.sasl_plaintext_mechanisms=PLAIN"]);
    assert_eq!(mechanisms(&encrypted).await, [""; 0]);
    let mut ann = Client::connect_to(&plaintext).await;
    assert_eq!(ann.shake_hands(1, "PLAIN").await, ErrorCode::NONE);
    assert_eq!(ann.step(format!("\0ann\0{PASSWORD}")).await.error_code, ErrorCode::NONE);
    assert_eq!(broker.json("security status")["brokers"][0]["sasl_plaintext_mechanisms"][0], "PLAIN");

    let key = format!("--set {}", broker.key().setting());
    for (settings, error) in [
        ("--set kafka.sasl_plaintext=127.0.0.1:9092".to_owned(), "cluster key"),
        (format!("{key} --set kafka.sasl_plaintext=127.0.0.1:1"), "also in kafka.listen"),
        (format!("{key} --set kafka.sasl_plaintext_mechanisms=PLAIN"), "kafka.sasl_plaintext is not"),
        (format!("{key} --set kafka.sasl_plaintext_mechanisms=GSSAPI"), "OAUTHBEARER"),
    ] {
        Cli::offline().run(("serve --check", settings)).assert_fails(1, error);
    }
}
