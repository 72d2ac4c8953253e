//! Verifies servers against a list of CA certificates.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WantsClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};
use webpki::EndEntityCert;

use super::{PROVIDER, client_builder};

/// Accepts a server whose certificate is valid for its name, and is from one of some CAs or is itself among them.
#[derive(Debug)]
pub struct RootVerifier {
    roots: RootCertStore,
    certificates: Vec<CertificateDer<'static>>,
    checks_issuer: bool,
    checks_name: bool,
}

impl RootVerifier {
    /// Trusts the CAs of the operating system, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`. This reads files.
    pub fn system() -> RootVerifier {
        RootVerifier::new(rustls_native_certs::load_native_certs().certs)
    }

    /// Trusts the certificates in a PEM text.
    ///
    /// # Errors
    /// It has none that can be used.
    pub fn from_pem(pem: &str) -> Result<RootVerifier, &'static str> {
        let all: Option<Vec<_>> = CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::ok).collect();
        let all = all.filter(|all| !all.is_empty());
        let verifier = RootVerifier::new(
            all.ok_or("it contains no complete certificate in PEM format (BEGIN CERTIFICATE)")?,
        );
        if verifier.roots.is_empty() { Err("none of its certificates is valid") } else { Ok(verifier) }
    }

    fn new(certificates: Vec<CertificateDer<'static>>) -> RootVerifier {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates.iter().cloned());
        RootVerifier { roots, certificates, checks_issuer: true, checks_name: true }
    }

    /// Trusts the CAs of both verifiers, with all checks.
    #[must_use]
    pub fn merge(self, other: RootVerifier) -> RootVerifier {
        RootVerifier::new([self.certificates, other.certificates].concat())
    }

    /// Accepts a trusted certificate for any name.
    #[must_use]
    pub fn accepting_any_name(self) -> RootVerifier {
        RootVerifier { checks_name: false, ..self }
    }

    /// Accepts any certificate, so the server is not authenticated.
    pub fn accepting_any_certificate() -> RootVerifier {
        RootVerifier { checks_issuer: false, ..RootVerifier::new(Vec::new()) }
    }

    /// Begins the configuration of a client with this verifier.
    pub fn client_builder(self) -> ConfigBuilder<ClientConfig, WantsClientCert> {
        client_builder().dangerous().with_custom_certificate_verifier(Arc::new(self))
    }
}

/// Overrules `error` for a self-signed certificate that is itself among the `trusted` ones.
///
/// `openssl req -x509` marks such a certificate as a CA, and path validation rejects a CA as the end of a path. It checks the
/// dates before that, so an expired certificate has another error.
///
/// # Errors
/// `error`, or an unknown issuer for a self-signed certificate that is not trusted.
pub fn accept_self_signed(
    error: Error,
    certificate: &CertificateDer<'_>,
    trusted: &[CertificateDer<'_>],
) -> Result<(), Error> {
    let Error::InvalidCertificate(CertificateError::Other(other)) = &error else { return Err(error) };
    let is_ca = matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity));
    if !is_ca || !EndEntityCert::try_from(certificate).is_ok_and(|parsed| parsed.issuer() == parsed.subject())
    {
        return Err(error);
    }
    let is_trusted = trusted.iter().any(|one| one.as_ref() == certificate.as_ref());
    if is_trusted { Ok(()) } else { Err(CertificateError::UnknownIssuer.into()) }
}

impl ServerCertVerifier for RootVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.checks_issuer {
            return Ok(ServerCertVerified::assertion());
        }

        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = PROVIDER.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, chain, now, algorithms)
            .or_else(|error| accept_self_signed(error, certificate, &self.certificates))?;
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &PROVIDER.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        PROVIDER.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    #[test]
    fn a_self_signed_ca_is_a_server_only_if_trusted_valid_and_named() {
        let generate = || {
            let mut params = CertificateParams::new(["broker".to_owned()]).unwrap();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            (params.not_before, params.not_after) =
                (rcgen::date_time_ymd(2000, 1, 1), rcgen::date_time_ymd(2010, 1, 1));
            params.self_signed(&KeyPair::generate().unwrap()).unwrap()
        };
        let (trusted, other) = (generate(), generate());
        let verifier = RootVerifier::from_pem(&trusted.pem()).unwrap();
        let accepts = |certificate: &rcgen::Certificate, host: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 365 * 86_400));
            verifier.verify_server_cert(certificate.der(), &[], &host.try_into().unwrap(), &[], now).is_ok()
        };
        assert!(accepts(&trusted, "broker", 2005));
        assert!(!accepts(&other, "broker", 2005), "the same name with another key");
        assert!(!accepts(&trusted, "elsewhere", 2005));
        assert!(!accepts(&trusted, "broker", 1995) && !accepts(&trusted, "broker", 2015));
    }

    #[test]
    fn each_option_skips_only_its_own_check() {
        let generate = || rcgen::generate_simple_self_signed(["broker".to_owned()]).unwrap().cert;
        let (first, second) = (generate(), generate());
        let trusting = |certificate: &rcgen::Certificate| RootVerifier::from_pem(&certificate.pem()).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(1 << 30));
        for (verifier, expected) in [
            (trusting(&first), [true, false, false]),
            (trusting(&first).accepting_any_name(), [true, true, false]),
            (trusting(&first).merge(trusting(&second)), [true, false, true]),
            (RootVerifier::accepting_any_certificate(), [true, true, true]),
        ] {
            let accepted = [(&first, "broker"), (&first, "elsewhere"), (&second, "broker")].map(
                |(certificate, host)| {
                    verifier
                        .verify_server_cert(certificate.der(), &[], &host.try_into().unwrap(), &[], now)
                        .is_ok()
                },
            );
            assert_eq!(accepted, expected);
        }
    }
}
