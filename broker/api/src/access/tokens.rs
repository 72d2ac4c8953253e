//! Tokens that a login gives to a gRPC client.
//!
//! Every broker of the cluster accepts them, because a load balancer may send each request to another one. Their key is derived
//! from the cluster key, so no data directory or backup can make a token.

use std::sync::Arc;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Buf;
use caudal_broker_base::rights::UserId;

use crate::context::about::About;

pub(super) struct Tokens(Arc<About>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Claims {
    pub(super) user: UserId,
    /// Of the password that was proven.
    pub(super) generation: u64,
    /// By the wall clock.
    pub(super) until_ms: i64,
}

const CLAIMS_BYTES: usize = 3 * 8;

impl Tokens {
    pub(super) fn new(about: &Arc<About>) -> Tokens {
        Tokens(Arc::clone(about))
    }

    /// `None` without a cluster key.
    pub(super) fn issue(&self, claims: Claims) -> Option<String> {
        Some(sign(&self.key()?, claims))
    }

    /// `None` unless this cluster has issued it under its current key, and it has not expired.
    pub(super) fn read(&self, token: &str, now_ms: i64) -> Option<Claims> {
        verify(&self.key()?, token, now_ms)
    }

    fn key(&self) -> Option<hmac::Key> {
        let tls = self.0.directory.tls();
        let cluster_key = tls.authority(tls.signer()?)?;

        Some(derive(&cluster_key.secret_line(), &self.0.cluster))
    }
}

/// Two clusters may share a key, but a user's id means something else in each.
fn derive(secret: &str, cluster: &str) -> hmac::Key {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let derived = hmac::sign(&secret, format!("caudal login tokens {cluster}").as_bytes());

    hmac::Key::new(hmac::HMAC_SHA256, derived.as_ref())
}

fn sign(key: &hmac::Key, claims: Claims) -> String {
    let numbers =
        [claims.user.0.to_be_bytes(), claims.generation.to_be_bytes(), claims.until_ms.to_be_bytes()];
    let claims = numbers.concat();

    URL_SAFE_NO_PAD.encode([&claims[..], hmac::sign(key, &claims).as_ref()].concat())
}

fn verify(key: &hmac::Key, token: &str, now_ms: i64) -> Option<Claims> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let (mut claims, tag) = bytes.split_at_checked(CLAIMS_BYTES)?;
    hmac::verify(key, claims, tag).ok()?;

    let claims =
        Claims { user: UserId(claims.get_u64()), generation: claims.get_u64(), until_ms: claims.get_i64() };
    (now_ms < claims.until_ms).then_some(claims)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_fresh_token_of_this_cluster_and_key_counts() {
        let key = derive("secret", "cluster");
        let claims = Claims { user: UserId(7), generation: 2, until_ms: 100 };
        let token = sign(&key, claims);

        assert_eq!(verify(&derive("secret", "cluster"), &token, 99), Some(claims));
        assert_eq!(verify(&key, &token, 100), None);
        assert_eq!(verify(&derive("secret", "another"), &token, 0), None);
        assert_eq!(verify(&derive("another", "cluster"), &token, 0), None);

        for at in 0..token.len() {
            let mut changed = token.clone();
            changed.replace_range(at..=at, if token[at..].starts_with('A') { "Q" } else { "A" });
            assert_eq!((verify(&key, &changed, 0), verify(&key, &token[..at], 0)), (None, None), "{at}");
        }
    }
}
