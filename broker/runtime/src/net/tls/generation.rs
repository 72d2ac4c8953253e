//! The certificates and TLS settings of all listeners. They are replaced together, so no listener lags behind another.

use std::sync::Arc;
use std::time::Duration;

use caudal_net::authority::{AuthorityHash, KeyError, LISTENER_VALIDITY, Role};
use caudal_net::tls::{ALPN_H2, Certificates, key_holder, server_builder};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ServerConfig};
use uuid::Uuid;

use super::Port;
use super::files::Contents;
use super::trust::Trust;

/// What is made from the files at one moment.
#[derive(Debug)]
pub(super) struct Generation {
    /// Since 1970.
    pub(super) made: Duration,
    /// When the certificate for clients expires, since 1970.
    pub(super) expires: Duration,
    pub(super) authorities: Vec<AuthorityHash>,
    /// All authorities, those of brokers among them.
    pub(super) trust: Arc<Trust>,
    /// For connections to other brokers.
    pub(super) outgoing: ClientConfig,
    without_alpn: Arc<ServerConfig>,
    any_http: Arc<ServerConfig>,
    peer: Arc<ServerConfig>,
}

impl Generation {
    /// Makes certificates for the broker with this identity, which clients reach at `hosts`.
    pub(super) fn new(
        contents: &Contents,
        identity: Uuid,
        hosts: &[String],
        now: Duration,
    ) -> Result<Generation, KeyError> {
        let (key, role) = (&contents.key, Role::Node(identity.as_u128()));
        let trust = Arc::new(Trust::in_clients(key, contents.client_authority.clone()));
        let own = contents.own.as_ref().map(|own| Arc::clone(&own.certified));
        let to_clients = Shown { made: Certificates::new(key, |one| one.issue_listener(hosts, now))?, own };
        let to_brokers = Shown { made: Certificates::new(key, |one| one.issue(role))?, own: None };
        let mut any_http = listener(Arc::clone(&trust), to_clients);
        let mut without_alpn = any_http.clone();
        without_alpn.alpn_protocols.clear();
        any_http.alpn_protocols.push(b"http/1.1".to_vec());
        Ok(Generation {
            made: now,
            expires: contents.own.as_ref().map_or(now + LISTENER_VALIDITY, |own| own.expires),
            authorities: key.hashes(),
            trust,
            outgoing: key_holder(key, role)?,
            without_alpn: Arc::new(without_alpn),
            any_http: Arc::new(any_http),
            peer: Arc::new(listener(Arc::new(Trust::in_brokers(key)), to_brokers)),
        })
    }

    pub(super) fn listener(&self, port: Port) -> Arc<ServerConfig> {
        Arc::clone(match port {
            Port::Kafka | Port::Http => &self.without_alpn,
            Port::Grpc | Port::Kinesis | Port::Registry => &self.any_http,
            Port::Peer => &self.peer,
        })
    }
}

fn listener(trust: Arc<Trust>, shown: Shown) -> ServerConfig {
    let mut config = server_builder().with_client_cert_verifier(trust).with_cert_resolver(Arc::new(shown));
    config.alpn_protocols = vec![ALPN_H2.to_vec()];
    // No session is resumed: it would outlive the key by which it was verified.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}

/// Chooses the certificate to show: from a cluster key that the client names, else the operator's own, else from the first key.
#[derive(Debug)]
struct Shown {
    made: Certificates,
    own: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for Shown {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let named =
            hello.certificate_authorities().unwrap_or_default().iter().find_map(|name| self.made.of(name));
        Some(named.or_else(|| self.own.clone()).unwrap_or_else(|| self.made.first()))
    }
}
