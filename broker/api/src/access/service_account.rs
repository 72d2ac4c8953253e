//! Verifies the tokens that Google's clients sign themselves with a user's key.
//!
//! `aud` is not checked: some clients send Google's address there, and the others send `scope` instead.

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use caudal_broker_base::rights::UserId;
use caudal_broker_state::{Access, KeyKind};
use serde_json::Value;

use super::oidc::{decode, header};
use crate::limits::{KEY_TOKEN_MS_MAX, OIDC_LEEWAY_MS};

/// Follows the user's name in `iss`.
const DOMAIN: &str = "@caudal.invalid";

/// A token that is not verified yet.
pub(super) struct Token<'a> {
    signed: &'a str,
    signature: &'a str,
    claims: Value,
    user: String,
}

impl Token<'_> {
    /// `None` unless the token claims to be issued by a user, rather than by an OIDC provider.
    pub(super) fn parse(text: &str) -> Option<Token<'_>> {
        let (signed, signature) = text.rsplit_once('.')?;
        let claims: Value = serde_json::from_slice(&decode(signed.split_once('.')?.1)?).ok()?;
        let user = claims["iss"].as_str()?.strip_suffix(DOMAIN)?.to_owned();
        Some(Token { signed, signature, claims, user })
    }

    /// Returns the user, the key's id and the expiry. Only the holder of the key learns more than that the signature is invalid.
    pub(super) fn verify(&self, access: &Access, now_ms: i64) -> Result<(UserId, String, i64), &'static str> {
        let unsigned = "the token is not signed by a key of its user; the key may have been revoked";
        let header = header(self.signed).filter(|header| header.alg.as_deref() == Some("RS256"));
        let id =
            header.and_then(|header| header.kid).ok_or("the token's header needs `alg` RS256 and a `kid`")?;
        let (user, key) = access.key(&id).filter(|(user, _)| *user.name == *self.user).ok_or(unsigned)?;
        let KeyKind::PubSub { public_key } = &key.kind else { return Err(unsigned) };
        UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, public_key)
            .verify(self.signed.as_bytes(), &decode(self.signature).ok_or(unsigned)?)
            .map_err(|_| unsigned)?;

        let ms = |claim: &str| self.claims[claim].as_f64().map(|seconds| (seconds * 1000.0) as i64);
        let until_ms = ms("exp").ok_or("the token has no `exp` claim")?.saturating_add(OIDC_LEEWAY_MS);
        if self.claims.get("sub").is_some_and(|subject| *subject != self.claims["iss"]) {
            Err("the token's `sub` differs from its `iss`: a key cannot act for another user")
        } else if until_ms <= now_ms {
            Err("the token has expired: check the client's clock")
        } else if until_ms > now_ms + KEY_TOKEN_MS_MAX + 2 * OIDC_LEEWAY_MS {
            Err(
                "the token is valid for more than 12 hours: shorten its lifetime, or check the client's clock",
            )
        } else if ms("nbf").is_some_and(|from_ms| from_ms > now_ms + OIDC_LEEWAY_MS) {
            Err("the token is not valid yet: check the client's clock")
        } else {
            Ok((user.id, id, until_ms))
        }
    }
}
