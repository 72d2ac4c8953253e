//! TLS handshakes with the listeners of a broker.

use caudal_harness::cluster_key::connect;
use caudal_harness::{Broker, wait};
use caudal_net::tls::client_builder;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};

/// A client that verifies names and dates, as those of other languages do.
pub fn trusting(authority: &CertificateDer<'static>) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone()).unwrap();
    client_builder().with_root_certificates(roots).with_no_client_auth()
}

/// At how many of the three listeners for clients a handshake succeeds.
pub async fn listeners_for(broker: &Broker, client: &ClientConfig) -> usize {
    let mut count = 0;
    for listener in ["grpc", "kafka", "http"] {
        let handshake = connect(broker.ready(listener).unwrap(), client.clone());
        count += usize::from(wait::done("a handshake", handshake).await.is_ok());
    }
    count
}
