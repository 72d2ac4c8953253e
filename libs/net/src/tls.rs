//! TLS as brokers and clients use it: the cryptography, and trust in a cluster key.
//!
//! Both sides of a handshake name the cluster keys that they trust, and show a certificate of a key that the other side has
//! named. So one common key is enough while keys are changed.

mod explain;
mod roots;
#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::aws_lc_rs::{self, cipher_suite, kx_group};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, OtherError,
    ServerConfig, SignatureScheme, WantsVerifier,
};
use webpki::{EndEntityCert, KeyUsage};

pub use self::explain::{describe, explain, explained, private_key, subject_alt_name};
pub use self::roots::{RootVerifier, accept_self_signed};
use crate::authority::{Authority, AuthorityHash, ClusterKey, Issued, KeyError, Role};

/// The first byte of a TLS connection. No protocol of a broker begins with it in plaintext.
pub const FIRST_BYTE: u8 = 0x16;

/// The name of HTTP/2, and so of gRPC, in a handshake.
pub const ALPN_H2: &[u8] = b"h2";

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    let mut provider = aws_lc_rs::default_provider();
    // P-384 is left out: a client could ask for handshakes that cost several times as much.
    provider.kx_groups = vec![kx_group::X25519MLKEM768, kx_group::X25519, kx_group::SECP256R1];
    // AES-128 goes first: it is as strong as the keys, and faster than AES-256.
    provider.cipher_suites.sort_by_key(|suite| *suite != cipher_suite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
});

/// The cryptography of every connection.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::clone(&PROVIDER)
}

/// Begins a client's configuration, for TLS 1.2 and 1.3.
pub fn client_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    builder.expect("invariant: the provider has cipher suites for both versions")
}

/// Begins a listener's configuration, for TLS 1.2 and 1.3.
pub fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    builder.expect("invariant: the provider has cipher suites for both versions")
}

/// The configuration of a client that has the cluster key: it trusts that key, and proves `role`. It names no ALPN protocol.
///
/// # Errors
/// The system gives no random numbers.
pub fn key_holder(key: &ClusterKey, role: Role) -> Result<ClientConfig, KeyError> {
    Ok(client_builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(PinnedVerifier::new(key.hashes())))
        .with_client_cert_resolver(Arc::new(Certificates::new(key, |one| one.issue(role))?)))
}

/// One certificate from each line of a key file.
#[derive(Debug)]
pub struct Certificates(Vec<(DistinguishedName, Arc<CertifiedKey>)>);

impl Certificates {
    /// Lets `issue` make them.
    ///
    /// # Errors
    /// Those of `issue`.
    pub fn new(
        key: &ClusterKey,
        issue: impl Fn(&Authority) -> Result<Issued, KeyError>,
    ) -> Result<Certificates, KeyError> {
        let made = key.authorities().iter().map(|one| Ok((one.hash().name(), issue(one)?.certified()?)));
        made.collect::<Result<_, _>>().map(Certificates)
    }

    /// The certificate from the first line.
    pub fn first(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.0[0].1)
    }

    /// The certificate from the authority of this name.
    pub fn of(&self, authority: &DistinguishedName) -> Option<Arc<CertifiedKey>> {
        let found = self.0.iter().find(|(name, _)| name.as_ref() == authority.as_ref());
        found.map(|(_, certificate)| Arc::clone(certificate))
    }
}

impl ResolvesClientCert for Certificates {
    fn resolve(&self, trusted: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let found = self.0.iter().find(|(name, _)| trusted.contains(&name.as_ref()));
        found.map(|(_, certificate)| Arc::clone(certificate))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// The broker's certificate is from none of the trusted cluster keys.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "the broker's certificate is from {}, and only {} is trusted here: both sides need the same cluster key",
    found.map_or("no cluster key".to_owned(), |hash| format!("the cluster key {hash}")),
    trusted.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
)]
pub struct OtherAuthority {
    found: Option<AuthorityHash>,
    trusted: Vec<AuthorityHash>,
}

impl OtherAuthority {
    /// The cluster key that the broker's certificate is from; `None` for a certificate of another CA.
    pub fn found(&self) -> Option<AuthorityHash> {
        self.found
    }
}

/// Accepts a broker whose certificate is from one of some cluster keys, which are known by their hashes.
///
/// Host names and dates are not checked. Only holders of the key have a server's certificate, and they can make one for any
/// name and date.
#[derive(Debug)]
pub struct PinnedVerifier {
    trusted: Vec<AuthorityHash>,
    names: Vec<DistinguishedName>,
}

impl PinnedVerifier {
    /// Trusts these keys. A broker uses the first of them that it has.
    pub fn new(trusted: Vec<AuthorityHash>) -> PinnedVerifier {
        PinnedVerifier { names: trusted.iter().map(AuthorityHash::name).collect(), trusted }
    }
}

impl ServerCertVerifier for PinnedVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let found = AuthorityHash::of_issuer(certificate);
        let Some(hash) = found.filter(|hash| self.trusted.contains(hash)) else {
            return Err(invalid(OtherAuthority { found, trusted: self.trusted.clone() }));
        };
        let has_the_key = |one: &&CertificateDer<'_>| {
            webpki::anchor_from_trusted_cert(one)
                .is_ok_and(|anchor| AuthorityHash::of_public_key(&webpki::spki_for_anchor(&anchor)) == hash)
        };
        let authority = chain.iter().find(has_the_key).ok_or(CertificateError::UnknownIssuer)?;
        verify(certificate, authority, KeyUsage::server_auth(), now).map_err(invalid)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        (!self.names.is_empty()).then_some(&self.names)
    }
}

/// The role in a client's certificate, if `authority` has signed it.
///
/// # Errors
/// It has not, or the certificate is not a client's.
pub fn verify_role(
    certificate: &CertificateDer<'_>,
    authority: &Authority,
    now: UnixTime,
) -> Result<Role, rustls::Error> {
    verify(certificate, authority.certificate(), KeyUsage::client_auth(), now).map_err(invalid)?;
    Role::of(certificate).ok_or(CertificateError::InvalidPurpose.into())
}

/// Verifies that `authority` itself has signed a certificate for `usage`, whatever its dates are.
fn verify(
    certificate: &CertificateDer<'_>,
    authority: &CertificateDer<'_>,
    usage: KeyUsage,
    now: UnixTime,
) -> Result<(), webpki::Error> {
    let certificate = EndEntityCert::try_from(certificate)?;
    let anchors = [webpki::anchor_from_trusted_cert(authority)?];
    let algorithms = PROVIDER.signature_verification_algorithms.all;
    let at =
        |time| certificate.verify_for_usage(algorithms, &anchors, &[], time, usage, None, None).map(drop);
    match at(now) {
        Err(
            webpki::Error::CertExpired { not_after: valid, .. }
            | webpki::Error::CertNotValidYet { not_before: valid, .. },
        ) => at(valid),
        verified => verified,
    }
}

fn invalid(why: impl std::error::Error + Send + Sync + 'static) -> rustls::Error {
    CertificateError::Other(OtherError(Arc::new(why))).into()
}
