//! `tls.user_rules` names the users of certificates.

use caudal_harness::{Cli, Fixture};
use caudal_kafka::ErrorCode;
use caudal_tests::kafka::client::fetch_request;
use caudal_tests::outcome::Outcome;
use caudal_tests::pki::{Ca, params, set_file};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::*;

type Tls = Client<TlsStream<TcpStream>>;

/// The result of a fetch; `None` if the broker closes the connection.
async fn read(client: &mut Tls) -> Option<ErrorCode> {
    client.send(12, &fetch_request("orders", 0, 0, 0)).await;
    let (_, response): (_, caudal_kafka::messages::fetch::Response) =
        caudal_kafka::read_response(12, client.frame().await?).unwrap();
    Some(response.responses[0].partitions[0].error_code)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_names_an_existing_user_but_never_an_admin() {
    let (ca, directory) = (Ca::generate(), tempfile::tempdir().unwrap());
    let authority = set_file(directory.path(), "tls.client_authority", ca.pem());
    let rules = r"tls.user_rules=RULE:^CN=(\w+)\.shop$/$1/L";
    let broker =
        Fixture::new().secured().listener("kafka").settings(&[&authority, rules]).topic("orders").broker();
    for user in ["ann", "bob", "root --admin"] {
        broker.ok(("user create --no-password", user));
    }
    broker.ok("access allow ann read orders");
    let connect = async |name: &str| -> Tls {
        let pair = ca.issue(&params(name, &[]));
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
        let key = caudal_net::tls::provider().key_provider.load_private_key(key).unwrap();
        let mut client = broker.key().anonymous();
        client.client_auth_cert_resolver =
            std::sync::Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![pair.der()], key)));
        Client::over(cluster_key::connect(broker.ready("kafka").unwrap(), client).await.unwrap())
    };
    for name in ["root.shop", "eve.shop", "ann.shop.example", "ann"] {
        assert_eq!(read(&mut connect(name).await).await, None, "{name}");
    }
    assert!(broker.log().contains("who is an admin"));

    let mut ann = connect("Ann.shop").await;
    assert_eq!(read(&mut ann).await, Some(ErrorCode::NONE));
    broker.ok("user alter bob --certificate-subject CN=ann.shop");
    let mapped = read(&mut connect("ann.shop").await).await;
    assert_eq!(mapped, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED), "a mapped subject has priority");
    broker.ok("user alter ann --admin");
    assert_eq!(read(&mut ann).await, None, "the login ends when its user becomes an admin");

    Cli::offline()
        .run("serve --check --set tls.user_rules=RULE:CN=(.*/$1/")
        .assert_fails(1, "unclosed group");
}
