//! Which certificates a listener accepts, and what they prove.
//!
//! The issuer's name decides who verifies a certificate: the cluster key of that name, or else `tls.client_authority`. Roles
//! are read only in the first case, so no other authority can make an operator or a broker.

use std::sync::Arc;

use caudal_net::authority::{Authority, AuthorityHash, ClusterKey, Role};
use caudal_net::tls::{accept_self_signed, provider, verify_role};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_cert::der::Decode;

use super::{Proof, java_subject};

/// The content of `tls.client_authority`.
#[derive(Debug, Clone)]
pub(super) struct ClientAuthority {
    pub(super) verifier: Arc<dyn ClientCertVerifier>,
    pub(super) certificates: Vec<CertificateDer<'static>>,
}

/// The authorities of one kind of listener.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) key: ClusterKey,
    client_authority: Option<ClientAuthority>,
    /// The peer listener takes only brokers, and no other listener takes them.
    for_brokers: bool,
    names: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(super) fn in_clients(key: &ClusterKey, client_authority: Option<ClientAuthority>) -> Trust {
        let mut names: Vec<_> = key.hashes().iter().map(AuthorityHash::name).collect();
        names.extend(client_authority.iter().flat_map(|own| own.verifier.root_hint_subjects()).cloned());
        let algorithms = provider().signature_verification_algorithms;
        Trust { key: key.clone(), client_authority, for_brokers: false, names, algorithms }
    }

    pub(super) fn in_brokers(key: &ClusterKey) -> Trust {
        Trust { for_brokers: true, ..Trust::in_clients(key, None) }
    }

    fn issuer(&self, certificate: &CertificateDer<'_>) -> Option<&Authority> {
        let named = AuthorityHash::of_issuer(certificate)?;
        self.key.authorities().iter().find(|authority| authority.hash() == named)
    }

    /// What a certificate proves that was verified with these authorities.
    pub(super) fn proof(&self, certificate: &CertificateDer<'_>) -> Proof {
        if self.issuer(certificate).is_none() {
            let fields = x509_cert::Certificate::from_der(certificate);
            let name = fields.map(|fields| fields.tbs_certificate.subject).unwrap_or_default();
            let subject = name.to_string();
            if subject.is_empty() {
                return Proof::Encrypted;
            }
            return Proof::Subject { subject: subject.into(), in_java: java_subject(&name).map(Arc::from) };
        }
        match Role::of(certificate) {
            Some(Role::Node(_)) => Proof::Broker,
            Some(Role::Operator) => Proof::Operator,
            Some(Role::User(id)) => Proof::User(id),
            None => Proof::Encrypted,
        }
    }

    /// Whether a chain that was verified earlier is still from a trusted authority.
    pub(super) fn still_holds(&self, chain: &[CertificateDer<'_>], now: UnixTime) -> bool {
        chain.split_first().is_some_and(|(first, rest)| {
            self.issuer(first).is_some() || self.verify_client_cert(first, rest, now).is_ok()
        })
    }
}

impl ClientCertVerifier for Trust {
    fn client_auth_mandatory(&self) -> bool {
        self.for_brokers
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.names
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(authority) = self.issuer(certificate) else {
            let own = self.client_authority.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            return own.verifier.verify_client_cert(certificate, chain, now).or_else(|error| {
                accept_self_signed(error, certificate, &own.certificates)
                    .map(|()| ClientCertVerified::assertion())
            });
        };
        if matches!(verify_role(certificate, authority, now)?, Role::Node(_)) != self.for_brokers {
            return Err(CertificateError::InvalidPurpose.into());
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        signer: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, signer, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        signer: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, signer, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
