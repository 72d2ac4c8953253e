//! Certificates like those of OpenSSL's default commands, and the settings that give them to a broker.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_harness::Cli;
use caudal_harness::broker_bin::serve;
use caudal_harness::cluster_key::KeyFile;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::der::{Decode, Encode};

/// A certificate and its private key, as PEM.
#[derive(Clone)]
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

pub fn params(common_name: &str, hosts: &[&str]) -> CertificateParams {
    let mut params =
        CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

/// `openssl req -x509` sets CA:TRUE.
pub fn marked_as_ca(mut params: CertificateParams) -> CertificateParams {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

pub fn self_signed(params: CertificateParams) -> Pair {
    let key = KeyPair::generate().unwrap();
    Pair { certificate: marked_as_ca(params).self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
}

pub struct Ca(pub CertifiedIssuer<'static, KeyPair>);

impl Ca {
    pub fn generate() -> Ca {
        let params = marked_as_ca(params("Test CA", &[]));
        Ca(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    pub fn issue(&self, params: &CertificateParams) -> Pair {
        let key = KeyPair::generate().unwrap();
        Pair { certificate: params.signed_by(&key, &self.0).unwrap().pem(), key: key.serialize_pem() }
    }

    /// A certificate for a host that expires at the beginning of a year.
    pub fn issue_until(&self, host: &str, year: i32) -> Pair {
        let mut params = params("broker", &[host]);
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        self.issue(&params)
    }
}

impl Pair {
    pub fn der(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(self.certificate.as_bytes()).unwrap()
    }

    /// As `openssl x509 -req` writes it. The signature is no longer valid, but the version is checked first.
    pub fn version_1(self) -> Pair {
        let mut fields = x509_cert::Certificate::from_der(&self.der()).unwrap();
        (fields.tbs_certificate.version, fields.tbs_certificate.extensions) = (x509_cert::Version::V1, None);
        let encoded = STANDARD.encode(fields.to_der().unwrap());
        Pair {
            certificate: format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n"),
            ..self
        }
    }
}

/// Writes a file that is named as its configuration key, and returns the setting.
pub fn set_file(directory: &Path, key: &str, content: impl AsRef<[u8]>) -> String {
    std::fs::write(directory.join(key), content).unwrap();
    format!("{key}={}", directory.join(key).display())
}

/// The error of a broker that must not start with this certificate.
pub fn start_error(certificate: impl AsRef<[u8]>, key: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    let settings = [
        KeyFile::create(directory.path()).unwrap().setting(),
        set_file(directory.path(), "tls.certificate", certificate),
        set_file(directory.path(), "tls.key", key),
    ];
    Cli::offline().fails(serve(&directory.path().join("data"), &settings.each_ref().map(String::as_str)), 1)
}

/// Checks that a message has all these parts, and none of the TLS library's debug output.
#[track_caller]
pub fn assert_explains(message: &str, parts: &[&str]) {
    let debug =
        ["Other(", "OtherError", "DnsName(", "IpAddress(", "UnknownIssuer", "UnknownCA", "KeyMismatch"];
    assert!(parts.iter().all(|part| message.contains(part)), "{parts:?}: {message}");
    assert!(!debug.iter().any(|part| message.contains(part)), "{message}");
}
