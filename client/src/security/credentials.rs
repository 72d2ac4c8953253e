//! Turns settings, and the files that they name, into a TLS configuration and a way to log in.

use std::path::Path;
use std::sync::Arc;

use caudal_net::authority::{ClusterKey, Role};
use caudal_net::tls::{self, Certificates, PinnedVerifier, RootVerifier};
use caudal_proto::secret::Secret;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::login::Authorization;
use super::profile::{Key, Settings, read_text};
use crate::config::invalid;
use crate::error::Error;

/// Keys that exclude each other.
const EITHER: [(Key, Key); 4] = [
    (Key::Authority, Key::AuthorityFile),
    (Key::Password, Key::PasswordFile),
    (Key::User, Key::TokenFile),
    (Key::Cluster, Key::ClusterFile),
];

/// Keys that need one of some others.
const NEEDS: [(Key, &[Key]); 4] = [
    (Key::User, &[Key::Password, Key::PasswordFile]),
    (Key::Password, &[Key::User]),
    (Key::PasswordFile, &[Key::User]),
    (Key::CertificateKeyFile, &[Key::CertificateFile]),
];

/// Everything that credentials are made from. While it stays the same, they are not made again.
#[derive(PartialEq, Eq)]
pub(super) struct Texts {
    settings: Settings,
    /// The same keys, with the content of each file in place of its path.
    contents: Settings,
}

impl Texts {
    pub(super) fn read(settings: Settings) -> Result<Texts, Error> {
        let has = |key: &Key| settings.get(*key).is_some();
        if !settings.needs_tls() {
            return Err(invalid("the profile no longer has a CA or credentials"));
        }
        if let Some((a, b)) = EITHER.iter().find(|(a, b)| has(a) && has(b)) {
            return Err(invalid(format!(
                "both `{}` and `{}` are set: keep one (their environment variables are CAUDAL_{} and CAUDAL_{})",
                a.name(),
                b.name(),
                a.name().to_uppercase(),
                b.name().to_uppercase()
            )));
        }
        if let Some((key, others)) = NEEDS.iter().find(|(key, others)| has(key) && !others.iter().any(has)) {
            let others: Vec<&str> = others.iter().map(|other| other.name()).collect();
            return Err(invalid(format!("`{}` is set without `{}`", key.name(), others.join("` or `"))));
        }
        let mut contents = settings.clone();
        for (key, path) in settings.iter().filter(|(key, _)| key.is_file()) {
            let text = read_text(Path::new(path)).map_err(|error| error.about(key.name()))?;
            // Editors end a file with a line end, which is no part of a password.
            contents.set(key, text.trim_end_matches(['\r', '\n']));
        }
        let texts = Texts { settings, contents };
        let empty = texts
            .contents
            .iter()
            .find(|(_, text)| text.is_empty())
            .map(|(key, _)| texts.wrong(key, "it is empty"));
        empty.map_or(Ok(texts), Err)
    }

    /// The first of these keys that is set, with its content.
    fn first(&self, keys: &[Key]) -> Option<(Key, &str)> {
        keys.iter().find_map(|key| Some((*key, self.contents.get(*key)?)))
    }

    fn wrong(&self, key: Key, why: impl std::fmt::Display) -> Error {
        match self.settings.get(key).filter(|_| key.is_file()) {
            Some(path) => invalid(format!("{} {path}: {why}", key.name())),
            None => invalid(format!("{}: {why}", key.name())),
        }
    }

    fn certificates(&self, key: Key, text: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
        let all: Option<Vec<_>> = CertificateDer::pem_slice_iter(text.as_bytes()).map(Result::ok).collect();
        all.filter(|all| !all.is_empty()).ok_or_else(|| {
            self.wrong(key, "it contains no complete certificate in PEM format (BEGIN CERTIFICATE)")
        })
    }

    fn trust(&self, cluster: Option<&ClusterKey>) -> Result<Trust, Error> {
        Ok(match (self.first(&[Key::Authority, Key::AuthorityFile]), cluster) {
            (None, Some(cluster)) => Trust::Hashes(PinnedVerifier::new(cluster.hashes())),
            (None | Some((Key::Authority, "system")), _) => Trust::Roots(RootVerifier::system()),
            (Some((key @ Key::Authority, hashes)), _) => {
                let hashes = hashes.split(',').map(str::parse).collect::<Result<_, _>>();
                let hashes =
                    hashes.map_err(|why| self.wrong(key, format!("{why}; separate several with commas")))?;
                Trust::Hashes(PinnedVerifier::new(hashes))
            }
            (Some((key, pem)), _) => {
                Trust::Roots(RootVerifier::from_pem(pem).map_err(|why| self.wrong(key, why))?)
            }
        })
    }

    /// The setting that decides which brokers are trusted; `None` if the cluster key or the system's CAs decide by default.
    pub(super) fn trust_setting(&self) -> Option<Key> {
        self.first(&[Key::Authority, Key::AuthorityFile]).map(|(key, _)| key)
    }

    fn login(&self) -> Result<Login, Error> {
        if let Some((key, token)) = self.first(&[Key::TokenFile]) {
            let header = Authorization::bearer(token.trim());
            return header
                .map(Login::Token)
                .ok_or_else(|| self.wrong(key, "it must contain only the token, without spaces"));
        }
        Ok(match (self.contents.get(Key::User), self.first(&[Key::Password, Key::PasswordFile])) {
            (Some(user), Some((_, password))) => Login::Password(user.to_owned(), Secret::new(password)),
            _ => Login::Connection,
        })
    }
}

enum Trust {
    Hashes(PinnedVerifier),
    Roots(RootVerifier),
}

/// What proves the user of a request.
pub(super) enum Login {
    /// The connection's certificate, if it has one.
    Connection,
    /// A user's name and password.
    Password(String, Secret),
    /// A token of an OpenID provider.
    Token(Authorization),
}

/// What a connection and a request need.
pub(super) struct Credentials {
    pub(super) texts: Texts,
    pub(super) tls: Arc<ClientConfig>,
    /// Brokers are verified by the hash of a cluster key.
    pub(super) is_pinned: bool,
    pub(super) login: Login,
}

impl Credentials {
    pub(super) fn new(texts: Texts) -> Result<Credentials, Error> {
        let cluster = texts.first(&[Key::Cluster, Key::ClusterFile]);
        let cluster = cluster
            .map(|(key, text)| ClusterKey::parse(text).map_err(|why| texts.wrong(key, why)))
            .transpose()?;
        let (trust, login) = (texts.trust(cluster.as_ref())?, texts.login()?);
        let is_pinned = matches!(trust, Trust::Hashes(_));
        let builder = match trust {
            Trust::Hashes(verifier) => {
                tls::client_builder().dangerous().with_custom_certificate_verifier(Arc::new(verifier))
            }
            Trust::Roots(verifier) => verifier.client_builder(),
        };
        let mut tls = match (texts.first(&[Key::CertificateFile]), cluster, &login) {
            (Some((file, pem)), ..) => {
                let chain = texts.certificates(file, pem)?;
                let (key_file, pem) = texts.first(&[Key::CertificateKeyFile]).unwrap_or((file, pem));
                let key = tls::private_key(pem).map_err(|why| texts.wrong(key_file, why))?;
                builder.with_client_auth_cert(chain, key).map_err(|error| {
                    let is_certificate = matches!(error, rustls::Error::InvalidCertificate(_));
                    texts.wrong(if is_certificate { file } else { key_file }, tls::describe(&error))
                })?
            }
            // Beside a user, the key only verifies the brokers.
            (None, Some(cluster), Login::Connection) => {
                let certificates = Certificates::new(&cluster, |one| one.issue(Role::Operator));
                builder.with_client_cert_resolver(Arc::new(
                    certificates.map_err(|why| texts.wrong(Key::Cluster, why))?,
                ))
            }
            (None, ..) => builder.with_no_client_auth(),
        };
        tls.alpn_protocols = vec![tls::ALPN_H2.to_vec()];
        Ok(Credentials { texts, tls: Arc::new(tls), is_pinned, login })
    }
}
