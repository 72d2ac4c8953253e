//! Reads the file with an endpoint's secrets, and checks signatures against them.

use std::path::Path;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use caudal_broker_config::{ConfigError, read_text};
use caudal_proto::secret::is_same;

use super::schemes::{Claim, Scheme};
use crate::limits::{WEBHOOK_SECRET_BYTES_MIN, WEBHOOK_SECRETS_MAX};

/// The keys that may sign a delivery. There are several during a rotation.
pub(super) struct Secrets(Vec<hmac::Key>);

impl Secrets {
    /// Reads one secret from each line that is neither blank nor a comment. An error never quotes the file.
    pub(super) fn read(file: &Path, scheme: &Scheme) -> Result<Secrets, String> {
        let text = read_text(file).map_err(|error| match error {
            ConfigError::Read { source, .. } => format!("cannot read the file: {source}"),
            other => other.to_string(),
        })?;
        let mut keys = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if keys.len() == WEBHOOK_SECRETS_MAX {
                return Err(format!(
                    "the file has more than {WEBHOOK_SECRETS_MAX} secrets: remove the old ones"
                ));
            }
            keys.push(key(line, scheme).map_err(|why| format!("the secret on line {number} {why}"))?);
        }
        Ok(Secrets(keys))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether one of the claimed signatures was made with one of the secrets.
    pub(super) fn verify(&self, scheme: &Scheme, claim: &Claim, body: &[u8]) -> bool {
        self.0.iter().any(|key| {
            let mut signer = hmac::Context::with_key(key);
            signer.update(claim.preamble.as_bytes());
            signer.update(body);
            let expected = (scheme.encode)(signer.sign().as_ref());
            claim.signatures.iter().any(|signature| is_same(signature.as_bytes(), expected.as_bytes()))
        })
    }
}

fn key(secret: &str, scheme: &Scheme) -> Result<hmac::Key, String> {
    let bytes = match scheme.base64_secret_prefix {
        None => secret.as_bytes().to_vec(),
        Some(prefix) => {
            let encoded = secret.strip_prefix(prefix).unwrap_or(secret).trim_end_matches('=');
            STANDARD_NO_PAD.decode(encoded).map_err(|_| format!("is not {prefix} followed by Base64"))?
        }
    };
    if bytes.len() < WEBHOOK_SECRET_BYTES_MIN {
        return Err(format!("has fewer than {WEBHOOK_SECRET_BYTES_MIN} bytes: use a longer one"));
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}
