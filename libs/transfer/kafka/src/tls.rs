//! The TLS configuration that Kafka's `ssl.` properties describe.

use std::path::Path;

use caudal_net::tls::{self, RootVerifier};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::properties::{Properties, PropertiesError, read_file};

/// The properties of Java and of librdkafka. Those that end in `.location` name files; the others contain PEM text.
const TRUSTED: &[&str] =
    &["ssl.truststore.certificates", "ssl.truststore.location", "ssl.ca.pem", "ssl.ca.location"];
const CHAIN: &[&str] = &[
    "ssl.keystore.certificate.chain",
    "ssl.certificate.pem",
    "ssl.certificate.location",
    "ssl.keystore.location",
];
const KEY: &[&str] = &["ssl.keystore.key", "ssl.key.pem", "ssl.key.location", "ssl.keystore.location"];

pub(crate) fn config(properties: &Properties) -> Result<ClientConfig, PropertiesError> {
    let roots = match pem(properties, TRUSTED)? {
        Some((key, pem)) => RootVerifier::from_pem(&pem).map_err(|cause| properties.invalid(key, cause))?,
        None => RootVerifier::system(),
    };
    let builder = match properties.get("ssl.endpoint.identification.algorithm") {
        Some("" | "none") => roots.accepting_any_name().client_builder(),
        _ => roots.client_builder(),
    };
    match (pem(properties, CHAIN)?, pem(properties, KEY)?) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some((name, _)), None) => {
            Err(properties.invalid(name, format!("also set one of {}", KEY.join(", "))))
        }
        (None, Some((name, _))) => {
            Err(properties.invalid(name, format!("also set one of {}", CHAIN.join(", "))))
        }
        (Some((chain_name, chain)), Some((key_name, key))) => {
            let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect();
            let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or_else(|| {
                properties.invalid(chain_name, "it contains no complete certificate (BEGIN CERTIFICATE)")
            })?;
            let key = tls::private_key(&key).map_err(|cause| properties.invalid(key_name, cause))?;
            builder
                .with_client_auth_cert(chain, key)
                .map_err(|error| properties.invalid(key_name, tls::describe(&error)))
        }
    }
}

/// The first of `keys` that is set, and its PEM text.
fn pem(
    properties: &Properties,
    keys: &[&'static str],
) -> Result<Option<(&'static str, String)>, PropertiesError> {
    let Some((key, value)) = properties.first(keys) else { return Ok(None) };
    if !key.ends_with(".location") {
        return Ok(Some((key, restore_lines(value))));
    }
    let bytes = read_file(Path::new(value))
        .map_err(|error| properties.invalid(key, format!("cannot read {value}: {error}")))?;
    match caudal_text::decode(&bytes) {
        Ok(text) if text.contains("-----BEGIN") => Ok(Some((key, text))),
        _ => Err(properties.invalid(key, conversion(value, keys == TRUSTED))),
    }
}

/// A value that continues over several lines of a properties file has lost its line breaks.
fn restore_lines(value: &str) -> String {
    let parts = value.split("-----").enumerate().map(|(at, part)| match at % 2 {
        0 => part.split_whitespace().map(|line| format!("{line}\n")).collect(),
        _ => format!("-----{part}-----\n"),
    });
    parts.collect()
}

fn conversion(path: &str, is_truststore: bool) -> String {
    let quoted = format!("'{}'", path.replace('\'', r"'\''"));
    let commands = if is_truststore {
        format!("`keytool -list -rfc -keystore {quoted} > truststore.pem`")
    } else {
        format!(
            "`keytool -importkeystore -srckeystore {quoted} -destkeystore client.p12 -deststoretype PKCS12` and \
             `openssl pkcs12 -in client.p12 -nodes -out keystore.pem`"
        )
    };
    format!("{path} is not a PEM file: convert a JKS or PKCS #12 store with {commands}")
}
