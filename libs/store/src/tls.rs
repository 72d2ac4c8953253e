//! Which certificates the connections to a provider accept.

use std::sync::Arc;

use caudal_net::tls::{RootVerifier, client_builder};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

use crate::providers::is_true;
use crate::url::Provider;
use crate::{OpenError, Settings};

pub(crate) fn configure(settings: &Settings, provider: Provider) -> Result<ClientConfig, OpenError> {
    let is_set = |name| settings.library_option(provider, name).is_some_and(is_true);
    let mut roots = Vec::new();
    if let Some(path) = settings.get("AWS_CA_BUNDLE").filter(|_| provider == Provider::S3) {
        let bundle = std::fs::read_to_string(path).ok().and_then(|pem| RootVerifier::from_pem(&pem).ok());
        let problem = "does not name a readable file of PEM certificates";
        roots.push(bundle.ok_or_else(|| OpenError::Variable { name: "AWS_CA_BUNDLE".to_owned(), problem })?);
    } else if !is_set("DISABLE_SYSTEM_CERTIFICATES") {
        roots.push(RootVerifier::system());
    }
    let name = format!("{}PROXY_CA_CERTIFICATE", provider.prefix());
    match settings.library_option(provider, "PROXY_CA_CERTIFICATE").map(RootVerifier::from_pem) {
        Some(Ok(of_proxy)) => roots.push(of_proxy),
        None if !roots.is_empty() => {}
        _ => return Err(OpenError::Variable { name, problem: "must contain a PEM certificate" }),
    }
    let verifier = Verifier { roots, accepts_invalid: is_set("ALLOW_INVALID_CERTIFICATES") };
    Ok(client_builder()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth())
}

/// Accepts a certificate that any of its roots accepts.
#[derive(Debug)]
struct Verifier {
    /// Not empty. All of them verify signatures in the same way.
    roots: Vec<RootVerifier>,
    accepts_invalid: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_invalid {
            return Ok(ServerCertVerified::assertion());
        }
        let results =
            self.roots.iter().map(|roots| roots.verify_server_cert(certificate, chain, name, ocsp, now));
        results.reduce(Result::or).expect("invariant: there are roots")
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots[0].verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.roots[0].verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.roots[0].supported_verify_schemes()
    }
}
