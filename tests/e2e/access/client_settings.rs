//! A Kafka client that has only the settings from `caudal user create --for` can log in.

use std::collections::BTreeMap;

use caudal_harness::cluster_key::connect;
use caudal_kafka::ErrorCode;
use caudal_proto::scram::Mechanism;
use caudal_proto::tls::client_builder;
use caudal_tests::kafka::client::Client;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::pki::{Ca, Site, assert_explains, params};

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

#[tokio::test]
async fn the_settings_trust_the_ca_of_the_brokers_own_certificate() {
    let (mut site, ca) = (Site::new(), Ca::new());
    let own = ca.issue(&params("broker", &["127.0.0.1"]));
    site.start(&[("tls.certificate", &own.certificate), ("tls.key", &own.key)]).unwrap();
    site.write("ca.pem", &ca.pem());
    site.write("other.pem", &Ca::new().pem());
    let create = "user create ann --admin --for librdkafka";
    assert_explains(&site.line(create).unwrap_err(), &["tls.certificate", "--ca-file"]);
    assert_explains(&site.line(&format!("{create} --ca-file other.pem")).unwrap_err(), &["other.pem"]);
    // The failures have not created the user.
    use_settings(&site.line(&format!("{create} --ca-file ca.pem")).unwrap()).await;
    use_settings(&site.line("CAUDAL_AUTHORITY_FILE=ca.pem user password ann --for librdkafka").unwrap())
        .await;

    let public = site.line("SSL_CERT_FILE=ca.pem user password ann --for kafka").unwrap();
    assert!(
        public.contains("SASL_SSL") && !public.contains("truststore"),
        "the system's CAs verify it: {public}"
    );
    let variables = site.line("user password ann --for env --ca-file ca.pem").unwrap();
    assert!(variables.contains("CAUDAL_AUTHORITY_FILE="), "{variables}");
}

#[tokio::test]
async fn a_user_without_a_password_gets_settings_for_its_certificate_or_token() {
    let mut site = Site::new();
    site.start(&[]).unwrap();
    let create = |rest: &str| site.line(&format!("user create --admin --no-password {rest}"));
    use_settings(&create("ann --for librdkafka").unwrap()).await;
    let variables = create("bob --for env").unwrap().replace("export ", "").replace('\n', " ");
    assert!(site.line(&format!("{variables}security status --json")).unwrap().contains("\"bob\""));

    let own = create("cy --certificate-subject CN=cy --for kafka").unwrap();
    let (own, file) = (properties(&own), site.path("cy.pem"));
    assert_eq!((own["security.protocol"], own["ssl.keystore.location"]), ("SSL", file.to_str().unwrap()));
    assert!(!file.exists(), "that certificate comes from the operator's CA");
    let token = create("dee --oidc-subject s --for kafka").unwrap();
    assert_eq!(properties(&token)["sasl.mechanism"], "OAUTHBEARER");

    site.write("eve.pem", "precious");
    assert_explains(&create("eve --for kafka").unwrap_err(), &["eve.pem already exists"]);
    assert!(!site.line("user list").unwrap().contains("eve"));
}
