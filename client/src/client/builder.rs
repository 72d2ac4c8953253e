//! Builds a client: one method for each setting that can differ from the defaults.

use std::error::Error as _;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{Client, Inner};
use crate::config::ClientConfig;
use crate::delay::ForwardedTopics;
use crate::error::{Error, ErrorKind};
use crate::health::Outage;
use crate::security::{Key, Profile, Security, Source};
use crate::unreached::Unreached;
use crate::{clock, retry};

/// Builds a [`Client`]; see [`Client::builder`].
///
/// With a CA or credentials, the client uses TLS, and never falls back to plaintext. With credentials but no CA, it trusts the
/// system's roots. Files are read again for each new connection and each login, so they may change while the program runs.
#[derive(Debug, Clone)]
pub struct ClientBuilder {
    config: ClientConfig,
    security: Source,
    cluster_wait: Duration,
}

impl ClientBuilder {
    pub(super) fn new(config: ClientConfig) -> Self {
        ClientBuilder { config, security: Source::default(), cluster_wait: Duration::ZERO }
    }

    /// Replaces the entire [`ClientConfig`], including the brokers.
    pub fn config(self, config: ClientConfig) -> Self {
        ClientBuilder { config, ..self }
    }

    /// How long one connection attempt may take.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.config.connect_timeout = timeout;
        self
    }

    /// How long one request may take, including retries.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.config.request_timeout = timeout;
        self
    }

    /// Makes [`ClientBuilder::connect`] try again for this long while no broker can be reached, for a service that may start
    /// before its cluster. `Duration::MAX` waits indefinitely. Rejected credentials and invalid settings still fail at once.
    pub fn wait_for_cluster(self, limit: Duration) -> Self {
        ClientBuilder { cluster_wait: limit, ..self }
    }

    /// A name for the user agent, to distinguish clients in a broker's log.
    pub fn client_id(mut self, id: impl Into<String>) -> Self {
        self.config.client_id = id.into();
        self
    }

    /// Connects only to the configured addresses, such as a load balancer's, and never to those that the brokers advertise.
    pub fn one_address(mut self, one_address: bool) -> Self {
        self.config.one_address = one_address;
        self
    }

    /// Takes the CA and the credentials from a profile, unless other methods set them. The brokers stay.
    pub fn profile(mut self, profile: Profile) -> Self {
        self.security.profile = profile;
        self
    }

    /// Trusts the brokers that have the cluster key with this hash, which `caudal security authority` prints. While the key is
    /// being changed, give several, separated by commas.
    pub fn authority(self, hashes: impl Into<String>) -> Self {
        self.set(Key::Authority, hashes)
    }

    /// Trusts the certificate authorities (CAs) in a PEM file. A broker's certificate must list its host name.
    pub fn authority_file(self, path: impl AsRef<Path>) -> Self {
        self.file(Key::AuthorityFile, path)
    }

    /// Trusts the certificate authorities (CAs) of the operating system.
    pub fn system_roots(self) -> Self {
        self.set(Key::Authority, "system")
    }

    /// Logs in by SCRAM, which does not send the password.
    pub fn password(self, user: impl Into<String>, password: impl Into<String>) -> Self {
        self.set(Key::User, user).set(Key::Password, password)
    }

    /// Logs in with the password in a file. Line ends after it do not count.
    pub fn password_file(self, user: impl Into<String>, path: impl AsRef<Path>) -> Self {
        self.set(Key::User, user).file(Key::PasswordFile, path)
    }

    /// Logs in with the OpenID token in a file, which another program keeps fresh.
    pub fn token_file(self, path: impl AsRef<Path>) -> Self {
        self.file(Key::TokenFile, path)
    }

    /// Logs in with a certificate and its private key, both as PEM. They may be in the same file.
    pub fn certificate_files(self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.file(Key::CertificateFile, certificate).file(Key::CertificateKeyFile, key)
    }

    /// Logs in as the operator, who may do everything, and trusts the brokers that have this key.
    pub fn cluster_key_file(self, path: impl AsRef<Path>) -> Self {
        self.file(Key::ClusterFile, path)
    }

    /// Like [`ClientBuilder::cluster_key_file`], with the file's text.
    pub fn cluster_key(self, text: impl Into<String>) -> Self {
        self.set(Key::Cluster, text)
    }

    fn set(mut self, key: Key, value: impl Into<String>) -> Self {
        self.security.own.set(key, value);
        self
    }

    fn file(self, key: Key, path: impl AsRef<Path>) -> Self {
        self.set(key, path.as_ref().to_string_lossy())
    }

    /// Connects to the cluster.
    ///
    /// # Errors
    /// See [`Client::connect`]. Also [`ErrorKind::Invalid`] for a file that cannot be used, and [`ErrorKind::Denied`] if the
    /// broker is not trusted or rejects the credentials.
    pub async fn connect(self) -> Result<Client, Error> {
        self.config.check()?;
        let security = Security::open(self.security).await?;
        let (known, unreached, background) = (Mutex::default(), Unreached::default(), Mutex::default());
        let forwarded = ForwardedTopics::default();
        let client = Client(Arc::new(Inner {
            config: self.config,
            security,
            known,
            unreached,
            forwarded,
            background,
        }));
        reach_cluster(&client, self.cluster_wait).await?;
        Ok(client)
    }
}

/// Makes the first request. No further attempt begins after `limit`.
async fn reach_cluster(client: &Client, limit: Duration) -> Result<(), Error> {
    let began = clock::now();
    let mut outage = Outage::default();
    let mut round = 0_u32;
    while let Err(error) = client.get_metadata(Vec::new()).await.map_err(or_other_port) {
        let remaining = limit.saturating_sub(clock::now().saturating_duration_since(began));
        if remaining.is_zero() || !error.is_retriable() {
            return Err(error);
        }
        if round == 0 {
            tracing::warn!("waiting for the cluster: {error}");
        }
        outage.note(error, began);
        tokio::time::sleep(retry::backoff(round, clock::random()).min(remaining)).await;
        round = round.saturating_add(1);
    }
    outage.end("the connection to the cluster", clock::now());
    Ok(())
}

/// If a program at the address accepts the connection but ends the call, the error says so: another port of a broker does that.
fn or_other_port(error: Error) -> Error {
    let status = error.source().and_then(|source| source.downcast_ref::<tonic::Status>());
    // A status without a cause is a broker's own answer, such as that it is starting.
    let is_cut = status.is_some_and(|status| status.source().is_some());
    if error.kind() != ErrorKind::Unreachable || !is_cut {
        return error;
    }
    error.followed_by(
        "check that this is the broker's gRPC port (grpc.listen), or a proxy with a running broker",
    )
}
