//! A service whose certificate is mapped by `tls.user_rules`, and a tool that finds `SASL_PLAINTEXT` listeners.

use std::fs;

use caudal_client::{Client, Error, Operation, Resource, Rule};
use caudal_harness::wait::PATIENCE;
use caudal_harness::{Broker, Fixture};
use caudal_tests::pki::{Ca, params};

async fn operator(broker: &Broker) -> Result<Client, Error> {
    Client::builder(broker.address())
        .cluster_key_file(&broker.key().path)
        .request_timeout(PATIENCE)
        .connect()
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_map_certificates_to_users() -> Result<(), Error> {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::generate();
    let ca_file = directory.path().join("ca.pem");
    fs::write(&ca_file, ca.pem()).unwrap();
    let broker = Fixture::new()
        .secured()
        .setting(format!("tls.client_authority={}", ca_file.display()))
        .setting(r"tls.user_rules=RULE:^CN=(\w+)\.shop$/$1/L,DEFAULT")
        .broker();
    let admin = operator(&broker).await?.admin();
    let authority = admin.describe_security(None).await?.authorities.remove(0);
    for (common_name, user) in [("Billing.shop", "billing"), ("packing", "CN=packing")] {
        admin.user(user).create().await?;
        admin.alter_rules(&[], &[Rule::allow(user, Operation::Describe, Resource::Cluster, "")]).await?;
        let pair = ca.issue(&params(common_name, &[]));
        let file = directory.path().join(common_name);
        fs::write(&file, pair.certificate + &pair.key).unwrap();
        let builder = Client::builder(broker.address()).authority(&authority).request_timeout(PATIENCE);
        let client = builder.certificate_files(&file, &file).connect().await?;
        assert_eq!(client.admin().describe_security(None).await?.caller.as_deref(), Some(user));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn listeners_without_tls_are_described() -> Result<(), Error> {
    let broker = Fixture::new()
        .secured()
        .setting("kafka.listen=127.0.0.1:0")
        .setting("kafka.sasl_plaintext=127.0.0.1:0")
        .setting("kafka.sasl_plaintext_mechanisms=PLAIN")
        .broker();
    let described = operator(&broker).await?.admin().describe_sasl_plaintext(None).await?;
    assert_eq!(described.addresses, [broker.ready("kafka").unwrap()]);
    assert_eq!(described.mechanisms, ["PLAIN"]);
    Ok(())
}
