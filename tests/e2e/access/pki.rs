//! Certificates like those of OpenSSL's default commands, and a directory in which a broker and commands use them.

use std::path::PathBuf;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_harness::broker_bin::{Broker, binary};
use caudal_harness::cluster_key::KeyFile;
use caudal_tests::kafka::LISTEN;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::der::{Decode, Encode};

/// A certificate and its private key, as PEM.
#[derive(Clone)]
pub(super) struct Pair {
    pub(super) certificate: String,
    pub(super) key: String,
}

pub(super) fn params(common_name: &str, hosts: &[&str]) -> CertificateParams {
    let mut params =
        CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params
}

/// `openssl req -x509` sets CA:TRUE.
pub(super) fn marked_as_ca(mut params: CertificateParams) -> CertificateParams {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

pub(super) fn self_signed(params: CertificateParams) -> Pair {
    let key = KeyPair::generate().unwrap();
    Pair { certificate: marked_as_ca(params).self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
}

pub(super) struct Ca(CertifiedIssuer<'static, KeyPair>);

impl Ca {
    pub(super) fn new() -> Ca {
        let params = marked_as_ca(params("Test CA", &[]));
        Ca(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(super) fn pem(&self) -> String {
        self.0.pem()
    }

    pub(super) fn issue(&self, params: &CertificateParams) -> Pair {
        let key = KeyPair::generate().unwrap();
        Pair { certificate: params.signed_by(&key, &self.0).unwrap().pem(), key: key.serialize_pem() }
    }
}

impl Pair {
    pub(super) fn der(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(self.certificate.as_bytes()).unwrap()
    }

    /// As `openssl x509 -req` writes it. The signature is no longer valid, but the version is checked first.
    pub(super) fn version_1(self) -> Pair {
        let mut fields = x509_cert::Certificate::from_der(&self.der()).unwrap();
        (fields.tbs_certificate.version, fields.tbs_certificate.extensions) = (x509_cert::Version::V1, None);
        let encoded = STANDARD.encode(fields.to_der().unwrap());
        Pair {
            certificate: format!("-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n"),
            ..self
        }
    }
}

/// A directory with a cluster key and profiles.
pub(super) struct Site {
    pub(super) broker: Option<Broker>,
    pub(super) key: KeyFile,
    directory: tempfile::TempDir,
}

impl Site {
    pub(super) fn new() -> Site {
        let directory = tempfile::tempdir().unwrap();
        Site { broker: None, key: KeyFile::create(directory.path()).unwrap(), directory }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    /// Starts the broker with settings that name files, given by their content. Returns why it does not start.
    pub(super) fn start(&mut self, files: &[(&str, &str)]) -> Result<(), String> {
        let mut settings = vec![self.key.setting(), LISTEN.to_owned()];
        for (setting, text) in files {
            self.write(setting, text);
            settings.push(format!("{setting}={}", self.path(setting).display()));
        }
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        self.broker = None;
        self.broker = Some(Broker::start(&self.path("data"), &settings).map_err(|error| error.to_string())?);
        Ok(())
    }

    pub(super) fn broker(&self) -> &Broker {
        self.broker.as_ref().expect("the broker runs")
    }

    /// Runs `caudal` in the directory; words with `=` in upper case are variables. Returns its stdout, or its stderr if it fails.
    pub(super) fn run(&self, words: &[&str]) -> Result<String, String> {
        let is_variable = |word: &&str| word.starts_with("CAUDAL_") || word.starts_with("SSL_");
        let (variables, words): (Vec<&str>, Vec<&str>) = words.iter().copied().partition(is_variable);
        let output = Command::new(binary())
            .args(words)
            .current_dir(&self.directory)
            .env_clear()
            .env("XDG_CONFIG_HOME", self.directory.path())
            .env("CAUDAL_BROKERS", self.broker().address())
            .envs(variables.iter().filter_map(|pair| pair.split_once('=')))
            .output()
            .unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    /// The same for words without spaces.
    pub(super) fn line(&self, line: &str) -> Result<String, String> {
        self.run(&line.split(' ').collect::<Vec<_>>())
    }
}

/// Checks that a message has all these parts, and none of the TLS library's debug output.
#[track_caller]
pub(super) fn assert_explains(message: &str, parts: &[&str]) {
    let debug =
        ["Other(", "OtherError", "DnsName(", "IpAddress(", "UnknownIssuer", "UnknownCA", "KeyMismatch"];
    assert!(parts.iter().all(|part| message.contains(part)), "{parts:?}: {message}");
    assert!(!debug.iter().any(|part| message.contains(part)), "{message}");
}
