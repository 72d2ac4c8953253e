//! A Kafka client that has only the settings from `caudal user create --for` can log in.

use std::collections::BTreeMap;

use caudal_harness::cluster_key::connect;
use caudal_kafka::ErrorCode;
use caudal_net::tls::client_builder;
use caudal_proto::scram::Mechanism;
use caudal_tests::kafka::client::Client;
use caudal_tests::pki::{Ca, assert_explains, params};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::site::{Site, error};

fn properties(text: &str) -> BTreeMap<&str, &str> {
    text.lines().map(|line| line.split_once('=').expect("a property")).collect()
}

/// Creates a topic with librdkafka's properties.
async fn use_settings(text: &str) {
    let (settings, mut roots) = (properties(text), RootCertStore::empty());
    roots.add(CertificateDer::from_pem_file(settings["ssl.ca.location"]).unwrap()).unwrap();
    let tls = client_builder().with_root_certificates(roots);
    let tls = match settings["security.protocol"] {
        "SSL" => {
            let chain = vec![CertificateDer::from_pem_file(settings["ssl.certificate.location"]).unwrap()];
            tls.with_client_auth_cert(
                chain,
                PrivateKeyDer::from_pem_file(settings["ssl.key.location"]).unwrap(),
            )
            .unwrap()
        }
        _ => tls.with_no_client_auth(),
    };
    let mut client = Client::over(connect(settings["bootstrap.servers"], tls).await.unwrap());
    if let Some(mechanism) = settings.get("sasl.mechanism") {
        let mechanism = Mechanism::named(mechanism).unwrap();
        assert_eq!(
            client.scram(mechanism, settings["sasl.username"], settings["sasl.password"]).await,
            ErrorCode::NONE
        );
    }
    assert_eq!(client.topics(&["t"], true).await.topics[0].error_code, ErrorCode::NONE);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_trust_the_ca_of_the_brokers_own_certificate() {
    let ca = Ca::generate();
    let own = ca.issue(&params("broker", &["127.0.0.1"]));
    let site = Site::start(&[("tls.certificate", &own.certificate), ("tls.key", &own.key)]);
    site.write("ca.pem", &ca.pem());
    site.write("other.pem", &Ca::generate().pem());
    let create = "user create ann --admin --for librdkafka";
    assert_explains(&error(site.run(create)), &["tls.certificate", "--ca-file"]);
    assert_explains(&error(site.run((create, "--ca-file other.pem"))), &["other.pem"]);
    // The failures have not created the user.
    use_settings(&site.ok((create, "--ca-file ca.pem"))).await;
    use_settings(&site.env("CAUDAL_AUTHORITY_FILE", "ca.pem").ok("user password ann --for librdkafka")).await;

    let public = site.env("SSL_CERT_FILE", "ca.pem").ok("user password ann --for kafka");
    assert!(
        public.contains("SASL_SSL") && !public.contains("truststore"),
        "the system's CAs verify it: {public}"
    );
    let variables = site.ok("user password ann --for env --ca-file ca.pem");
    assert!(variables.contains("CAUDAL_AUTHORITY_FILE="), "{variables}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_a_password_gets_settings_for_its_certificate_or_token() {
    let site = Site::start(&[]);
    let create = "user create --admin --no-password";
    use_settings(&site.ok((create, "ann --for librdkafka"))).await;
    let variables = site.ok((create, "bob --for env")).replace("export ", "");
    let bob =
        properties(&variables).into_iter().fold(site.clone(), |cli, (name, value)| cli.env(name, value));
    assert!(bob.ok("security status --json").contains("\"bob\""));

    let own = site.ok((create, "cy --certificate-subject CN=cy --for kafka"));
    let (own, file) = (properties(&own), site.broker.path("cy.pem"));
    assert_eq!((own["security.protocol"], own["ssl.keystore.location"]), ("SSL", file.to_str().unwrap()));
    assert!(!file.exists(), "that certificate comes from the operator's CA");
    let token = site.ok((create, "dee --oidc-subject s --for kafka"));
    assert_eq!(properties(&token)["sasl.mechanism"], "OAUTHBEARER");

    site.write("eve.pem", "precious");
    assert_explains(&error(site.run((create, "eve --for kafka"))), &["eve.pem already exists"]);
    assert!(!site.ok("user list").contains("eve"));
}
