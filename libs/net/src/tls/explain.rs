//! Describes TLS errors in English. The TLS library prints most of them as the names of its enum variants.

use std::fmt::Debug;
use std::io;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, UnixTime};
use rustls::{AlertDescription, CertificateError, Error};

/// Issues a certificate that every client and broker accepts, with any OpenSSL 3.
const ISSUE: &str = "`openssl req -x509 -in REQUEST.csr -CA CA.pem -CAkey CA.key -days 365 -addext basicConstraints=CA:FALSE \
                     -out CERTIFICATE.pem` (for a server, add `-addext subjectAltName=DNS:HOST`)";

/// Why a handshake failed, as a sentence.
pub fn explain(error: &io::Error) -> String {
    error.get_ref().and_then(|inner| inner.downcast_ref()).map_or_else(|| error.to_string(), describe)
}

/// The same error, with the text of [`explain`] if it comes from TLS.
pub fn explained(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(tls) => io::Error::new(error.kind(), describe(tls)),
        None => error,
    }
}

/// What is wrong and, for the usual mistakes, how to fix it.
pub fn describe(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(why) => of_certificate(why),
        Error::AlertReceived(AlertDescription::Unknown(code)) => format!("the other side sent the TLS alert {code}"),
        Error::AlertReceived(alert) => format!("the other side sent the TLS alert \"{}\"", words(alert)),
        Error::InconsistentKeys(_) => "the private key does not match the certificate".to_owned(),
        Error::NoCertificatesPresented => "the other side sent no certificate".to_owned(),
        Error::PeerIncompatible(why) => format!(
            "the other side does not support TLS 1.2 or 1.3 with a common cipher suite, key exchange and signature \
             algorithm ({})",
            words(why)
        ),
        Error::PeerMisbehaved(why) => format!("the other side violated the TLS protocol ({})", words(why)),
        Error::InvalidMessage(why) => format!("the other side sent data that is not valid TLS ({})", words(why)),
        Error::InappropriateMessage { .. } | Error::InappropriateHandshakeMessage { .. } => {
            "the other side sent a TLS message out of order".to_owned()
        }
        Error::General(why) if why.contains("private key") => {
            "the private key is damaged or of an unsupported type: use RSA with 2048 to 8192 bits, ECDSA with P-256, P-384 \
             or P-521, or Ed25519, for example from `openssl genpkey -algorithm RSA -out KEY.pem`"
                .to_owned()
        }
        Error::General(why) => why.clone(),
        other => words(other),
    }
}

fn of_certificate(error: &CertificateError) -> String {
    use CertificateError as E;
    let hours = |from: &UnixTime, to: &UnixTime| to.as_secs().saturating_sub(from.as_secs()).div_ceil(3600);
    match error {
        E::Other(other) => other.0.downcast_ref().map_or_else(|| other.0.to_string(), of_path),
        E::BadEncoding => "the certificate is not valid X.509".to_owned(),
        E::UnknownIssuer => "the certificate is not from a trusted CA, or its chain is incomplete".to_owned(),
        E::BadSignature => {
            "the certificate's signature is not valid: it may be from another CA with the same name".to_owned()
        }
        E::ExpiredContext { time, not_after } => {
            format!("the certificate or its CA expired {} h ago: renew it", hours(not_after, time))
        }
        E::NotValidYetContext { time, not_before } => {
            format!("the certificate only becomes valid in {} h: check the clocks", hours(time, not_before))
        }
        E::NotValidForNameContext { expected, .. } => {
            let host = expected.to_str();
            format!(
                "the certificate is not valid for name {host}, which its subjectAltName must list: issue it again \
                 with `openssl req -x509 -addext subjectAltName={}`",
                subject_alt_name(&host)
            )
        }
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            "the certificate is for another purpose: its extendedKeyUsage must include serverAuth for a server, and \
             clientAuth for a client"
                .to_owned()
        }
        E::UnsupportedSignatureAlgorithmContext { .. }
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!("the certificate is signed with an unsupported algorithm, such as SHA-1: issue it again with {ISSUE}")
        }
        other => format!("the certificate is not valid ({})", words(other)),
    }
}

fn of_path(error: &webpki::Error) -> String {
    match error {
        webpki::Error::UnsupportedCertVersion => format!(
            "the certificate has X.509 version 1, which `openssl x509 -req` writes by default, and version 3 is required: \
             issue it again with {ISSUE}"
        ),
        webpki::Error::CaUsedAsEndEntity => format!(
            "the certificate is marked as a CA (CA:TRUE), which `openssl req -x509` does by default: issue it again with \
             {ISSUE}"
        ),
        webpki::Error::EndEntityUsedAsCa => {
            "an intermediate certificate is not marked as a CA: issue it again with `openssl req -x509 -addext \
             basicConstraints=critical,CA:TRUE`"
                .to_owned()
        }
        other => format!("the certificate is not valid ({})", words(other)),
    }
}

/// A host as OpenSSL's `subjectAltName` takes it.
pub fn subject_alt_name(host: &str) -> String {
    format!("{}:{host}", if host.parse::<std::net::IpAddr>().is_ok() { "IP" } else { "DNS" })
}

/// The first private key in a PEM text.
///
/// # Errors
/// It has none, or an encrypted one. The message does not repeat the text.
pub fn private_key(pem: &str) -> Result<PrivateKeyDer<'static>, &'static str> {
    if pem.contains("BEGIN ENCRYPTED PRIVATE KEY") || pem.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(
            "the private key is encrypted: write a copy without a password with `openssl pkey -in ENCRYPTED.pem -out KEY.pem`",
        );
    }
    PrivateKeyDer::from_pem_slice(pem.as_bytes())
        .map_err(|_| "it contains no private key in PEM format (BEGIN PRIVATE KEY), or only part of one")
}

/// The name of a variant as lowercase words, without its fields: for the many errors that are too rare for a sentence.
fn words(variant: &impl Debug) -> String {
    let (mut text, mut after_lowercase) = (String::new(), false);
    for letter in format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric) {
        if after_lowercase && letter.is_ascii_uppercase() {
            text.push(' ');
        }
        after_lowercase = !letter.is_ascii_uppercase();
        text.push(letter.to_ascii_lowercase());
    }
    text
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::{InvalidMessage, OtherError, PeerIncompatible};

    use super::*;

    #[test]
    fn rare_errors_are_words_and_not_debug_output() {
        let path = |error: webpki::Error| CertificateError::Other(OtherError(Arc::new(error))).into();
        for (error, expected) in [
            (Error::AlertReceived(AlertDescription::UnknownCA), "alert \"unknown ca\""),
            (Error::AlertReceived(AlertDescription::Unknown(200)), "alert 200"),
            (PeerIncompatible::NoCipherSuitesInCommon.into(), "(no cipher suites in common)"),
            (InvalidMessage::MissingData("u8").into(), "(missing data)"),
            (CertificateError::Revoked.into(), "(revoked)"),
            (path(webpki::Error::NameConstraintViolation), "(name constraint violation)"),
            (Error::DecryptError, "decrypt error"),
        ] {
            let text = explained(io::Error::other(error)).to_string();
            assert!(text.ends_with(expected), "{text}");
        }
    }
}
