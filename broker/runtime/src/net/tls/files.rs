//! Reads the cluster key and the operator's own certificates: at the start, and again when their files change.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_config::{Config, ConfigError, KeySource, read_text};
use caudal_net::authority::{ClusterKey, KEY_VARIABLE, KeyError};
use caudal_net::tls::{describe, private_key, provider, subject_alt_name};
use rustls::RootCertStore;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use x509_cert::der::Decode;

use super::trust::ClientAuthority;

/// Why a broker cannot use TLS as it is configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read, or holds something else.
    #[error("{setting} ({}): {why}", path.display())]
    File {
        /// Its key in the configuration.
        setting: &'static str,
        path: PathBuf,
        why: String,
    },
    /// The environment variable holds no key.
    #[error("{KEY_VARIABLE} must contain the text of the key file: {0}")]
    Variable(KeyError),
    /// A certificate cannot be made.
    #[error(transparent)]
    Certificate(#[from] KeyError),
}

/// The operator's own certificate.
#[derive(Debug, Clone)]
pub(super) struct OwnCertificate {
    pub(super) certified: Arc<CertifiedKey>,
    /// Since 1970.
    pub(super) expires: Duration,
}

/// The last good content of each file.
#[derive(Debug, Clone)]
pub(super) struct Contents {
    pub(super) key: ClusterKey,
    pub(super) own: Option<OwnCertificate>,
    pub(super) client_authority: Option<ClientAuthority>,
}

/// The files that the configuration names.
pub(super) struct Files {
    /// `None` if the key is in the environment.
    key: Option<File>,
    /// The certificate and its key.
    own: Option<(File, File)>,
    client_authority: Option<File>,
    /// The hosts that an own certificate must name.
    advertised: Vec<String>,
    pub(super) contents: Contents,
}

impl Files {
    /// Reads them all.
    pub(super) fn read(source: &KeySource, config: &Config) -> Result<Files, TlsError> {
        let file = |setting, path: &Option<PathBuf>| path.as_deref().map(|path| File::read(setting, path));
        let (security, advertised) = (&config.security, config.advertised_hosts());
        let key = match source {
            KeySource::File(path) => Some(File::read("security.key", path)),
            KeySource::Variable => None,
        };
        let own =
            file("tls.certificate", &security.certificate).zip(file("tls.key", &security.certificate_key));
        let client_authority = file("tls.client_authority", &security.client_authority);
        let in_variable = || {
            ClusterKey::parse(&std::env::var(KEY_VARIABLE).unwrap_or_default()).map_err(TlsError::Variable)
        };
        let contents = Contents {
            key: key.as_ref().map_or_else(in_variable, File::cluster_key)?,
            own: own.as_ref().map(|(chain, key)| chain.own_certificate(key, &advertised)).transpose()?,
            client_authority: client_authority.as_ref().map(File::authorities).transpose()?,
        };
        Ok(Files { key, own, client_authority, advertised, contents })
    }

    /// Reads them again. Returns whether there is new content. A wrong file is logged once, and does not hold up the others.
    pub(super) fn read_again(&mut self) -> bool {
        let (contents, mut is_new) = (&mut self.contents, false);
        if let Some(file) = &mut self.key
            && file.has_changed()
        {
            is_new |= replace(&mut contents.key, file.cluster_key());
        }
        if let Some((chain, key)) = &mut self.own
            && (chain.has_changed() | key.has_changed())
        {
            is_new |= replace(&mut contents.own, chain.own_certificate(key, &self.advertised).map(Some));
        }
        if let Some(file) = &mut self.client_authority
            && file.has_changed()
        {
            is_new |= replace(&mut contents.client_authority, file.authorities().map(Some));
        }
        is_new
    }
}

fn replace<T>(old: &mut T, new: Result<T, TlsError>) -> bool {
    let new = new.inspect_err(|error| tracing::warn!("{error}; the previous contents stay in use"));
    new.map(|new| *old = new).is_ok()
}

/// One file as it was read last.
struct File {
    setting: &'static str,
    path: PathBuf,
    /// A pipe can be read only once.
    is_regular: bool,
    text: Result<String, String>,
}

impl File {
    fn read(setting: &'static str, path: &Path) -> File {
        let text = read_text(path).map_err(|error| match error {
            ConfigError::Read { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => {
                format!(
                    "cannot read the file: {source}: check that the broker's user may read it and enter its directories"
                )
            }
            ConfigError::Read { source, .. } => format!("cannot read the file: {source}"),
            ConfigError::Encoding { .. } => {
                "it is not a text file: convert DER, PKCS #12 or a key store to PEM".to_owned()
            }
            other => other.to_string(),
        });
        File { setting, path: path.to_owned(), is_regular: path.is_file(), text }
    }

    fn has_changed(&mut self) -> bool {
        self.is_regular
            && std::mem::replace(&mut self.text, File::read(self.setting, &self.path).text) != self.text
    }

    fn wrong(&self, why: impl ToString) -> TlsError {
        TlsError::File { setting: self.setting, path: self.path.clone(), why: why.to_string() }
    }

    fn text(&self) -> Result<&str, TlsError> {
        self.text.as_deref().map_err(|why| self.wrong(why))
    }

    fn check_private(&self) -> Result<(), TlsError> {
        if self.path.metadata().is_ok_and(|facts| facts.is_file() && facts.permissions().mode() & 0o004 != 0)
        {
            return Err(self.wrong("other users of this machine can read it: run chmod 600 on it"));
        }
        Ok(())
    }

    /// The text of a certificate's key. A wrong mode is no error, because the tools that renew it choose that mode.
    fn secret_text(&self) -> Result<&str, TlsError> {
        if let Err(error) = self.check_private() {
            tracing::warn!("{error}");
        }
        self.text()
    }

    /// The key gives full access to the cluster, so a file that anyone can read is rejected.
    fn cluster_key(&self) -> Result<ClusterKey, TlsError> {
        let key = ClusterKey::parse(self.text()?).map_err(|error| self.wrong(error))?;
        self.check_private().map(|()| key)
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        match CertificateDer::pem_slice_iter(self.text()?.as_bytes()).collect::<Result<Vec<_>, _>>() {
            Ok(none) if none.is_empty() => {
                Err(self.wrong("it contains no PEM certificate (BEGIN CERTIFICATE)"))
            }
            Ok(all) => Ok(all),
            Err(_) => Err(self.wrong("its PEM data is truncated or corrupt")),
        }
    }

    fn own_certificate(&self, key: &File, hosts: &[String]) -> Result<OwnCertificate, TlsError> {
        let chain = self.certificates()?;
        let first = ParsedCertificate::try_from(&chain[0]).map_err(|error| self.wrong(describe(&error)))?;
        let is_named = |host: &str| {
            ServerName::try_from(host).is_ok_and(|name| verify_server_name(&first, &name).is_ok())
        };
        if let Some(host) = hosts.iter().find(|host| !is_named(host)) {
            return Err(self.wrong(format!(
                "its first certificate does not cover the advertised host {host}: issue it again with \
                 `openssl req -x509 -addext subjectAltName={}`, or set node.host, grpc.advertise or \
                 kafka.advertise to a name in its subjectAltName (the common name is ignored)",
                subject_alt_name(host)
            )));
        }
        let fields = x509_cert::Certificate::from_der(&chain[0]).map_err(|error| self.wrong(error))?;
        let expires = fields.tbs_certificate.validity.not_after.to_unix_duration();
        let private = private_key(key.secret_text()?).map_err(|why| key.wrong(why))?;
        let certified = CertifiedKey::from_der(chain, private, &provider()).map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                key.wrong("it is not the key of the first certificate in tls.certificate")
            }
            other => key.wrong(describe(&other)),
        })?;
        Ok(OwnCertificate { certified: Arc::new(certified), expires })
    }

    fn authorities(&self) -> Result<ClientAuthority, TlsError> {
        let (mut roots, certificates) = (RootCertStore::empty(), self.certificates()?);
        for certificate in &certificates {
            roots.add(certificate.clone()).map_err(|error| self.wrong(describe(&error)))?;
        }
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build();
        Ok(ClientAuthority { verifier: verifier.map_err(|error| self.wrong(error))?, certificates })
    }
}
