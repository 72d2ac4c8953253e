//! Verifies tokens of an OpenID provider (RFC 7519) against the keys of a file (RFC 7517).
//!
//! The key decides the algorithm. Of a token's header only `kid` is used: nothing is fetched, and no key in a token is believed.

use std::sync::Arc;

use arc_swap::ArcSwap;
use aws_lc_rs::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

use crate::limits::OIDC_LEEWAY_MS;

/// The provider whose tokens prove users.
pub struct Provider {
    issuer: String,
    audience: String,
    keys: ArcSwap<KeySet>,
}

/// Keys that sign tokens, with their ids.
pub struct KeySet(Vec<(Option<String>, Key)>);

enum Key {
    Rsa(RsaPublicKeyComponents<Vec<u8>>, &'static RsaParameters),
    Curve(UnparsedPublicKey<Vec<u8>>),
}

#[derive(Deserialize)]
struct Header {
    kid: Option<String>,
    /// Extensions that a verifier must understand.
    crit: Option<serde::de::IgnoredAny>,
}

impl KeySet {
    /// Keys for encryption and of other kinds are passed over: providers list them beside the others.
    ///
    /// # Errors
    /// The text has no key that can be used.
    pub fn parse(text: &str) -> Result<KeySet, String> {
        let set: Value = serde_json::from_str(text).map_err(|error| format!("it is no JSON: {error}"))?;
        let keys = set["keys"].as_array().into_iter().flatten();
        let keys: Vec<_> =
            keys.filter_map(|key| Some((key["kid"].as_str().map(str::to_owned), Key::of(key)?))).collect();
        if keys.is_empty() {
            return Err("its \"keys\" has no RSA, P-256, P-384 or Ed25519 key for signatures: save the provider's jwks_uri there".to_owned());
        }
        Ok(KeySet(keys))
    }
}

impl Key {
    fn of(key: &Value) -> Option<Key> {
        let bytes = |field: &str| decode(key[field].as_str()?.trim_end_matches('='));
        // Some providers write the sign byte of a number.
        let number =
            |field| Some(bytes(field)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>());
        let rsa =
            |padding| Some(Key::Rsa(RsaPublicKeyComponents { n: number("n")?, e: number("e")? }, padding));
        let point = || Some([vec![4], bytes("x")?, bytes("y")?].concat());
        if key["use"].as_str().is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        match (key["kty"].as_str()?, key["crv"].as_str().or(key["alg"].as_str()).unwrap_or("RS256")) {
            ("RSA", "RS256") => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            ("RSA", "RS384") => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            ("RSA", "RS512") => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            ("RSA", "PS256") => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            ("EC", "P-256") => {
                Some(Key::Curve(UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point()?)))
            }
            ("EC", "P-384") => {
                Some(Key::Curve(UnparsedPublicKey::new(&signature::ECDSA_P384_SHA384_FIXED, point()?)))
            }
            ("OKP", "Ed25519") => Some(Key::Curve(UnparsedPublicKey::new(&signature::ED25519, bytes("x")?))),
            _ => None,
        }
    }

    fn signed(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Key::Rsa(key, padding) => key.verify(padding, message, signature).is_ok(),
            Key::Curve(key) => key.verify(message, signature).is_ok(),
        }
    }
}

impl Provider {
    pub fn new(issuer: String, audience: String, keys: KeySet) -> Provider {
        Provider { issuer, audience, keys: ArcSwap::from_pointee(keys) }
    }

    pub fn set_keys(&self, keys: KeySet) {
        self.keys.store(Arc::new(keys));
    }

    /// The token's subject, and until when it holds. Errors: why it proves nothing.
    pub(super) fn verify(&self, token: &str, now_ms: i64) -> Result<(String, i64), &'static str> {
        let claims = self.signed_claims(token).ok_or("no key of oidc.keys has signed this token")?;
        let ms = |claim: &str| claims[claim].as_f64().map(|seconds| (seconds * 1000.0) as i64);
        let audiences = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
        let until_ms = ms("exp").ok_or("the token has no `exp`")?.saturating_add(OIDC_LEEWAY_MS);
        if claims["iss"] != *self.issuer {
            Err("the token's `iss` is not this broker's oidc.issuer")
        } else if !audiences.iter().any(|audience| *audience == *self.audience) {
            Err("the token's `aud` does not have this broker's oidc.audience")
        } else if until_ms <= now_ms {
            Err("the token has expired")
        } else if ms("nbf").is_some_and(|from_ms| from_ms > now_ms + OIDC_LEEWAY_MS) {
            Err("the token is not valid yet")
        } else {
            Ok((claims["sub"].as_str().ok_or("the token has no `sub`")?.to_owned(), until_ms))
        }
    }

    fn signed_claims(&self, token: &str) -> Option<Value> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let Header { kid, crit: None } = serde_json::from_slice(&decode(header)?).ok()? else { return None };
        let (keys, signature) = (self.keys.load(), decode(signature)?);
        let mut named = keys.0.iter().filter(|(id, _)| kid.is_none() || id.is_none() || *id == kid);
        named.find(|(_, key)| key.signed(signed.as_bytes(), &signature))?;
        serde_json::from_slice(&decode(claims)?).ok()
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{EcdsaKeyPair, KeyPair};
    use aws_lc_rs::{hmac, rsa};
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    const NOW_MS: i64 = 1_000_000;

    fn text(bytes: impl AsRef<[u8]>) -> String {
        URL_SAFE_NO_PAD.encode(bytes)
    }

    fn provider(key: &Value) -> Provider {
        let set = json!({ "keys": [{ "kty": "oct", "k": "AA" }, key] });
        Provider::new("idp".into(), "caudal".into(), KeySet::parse(&set.to_string()).unwrap())
    }

    fn curve() -> (Provider, impl Fn(&[u8]) -> Vec<u8>) {
        let pair = EcdsaKeyPair::generate(&signature::ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let provider =
            provider(&json!({ "kty": "EC", "crv": "P-256", "kid": "k", "x": text(x), "y": text(y) }));
        (provider, move |message: &[u8]| pair.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec())
    }

    /// A valid token but for one claim.
    fn token(header: Value, (claim, value): (&str, Value), sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
        let mut claims = json!({ "iss": "idp", "aud": "caudal", "sub": "ann", "exp": 2000 });
        claims[claim] = value;
        let signed = format!("{}.{}", text(header.to_string()), text(claims.to_string()));
        format!("{signed}.{}", text(sign(signed.as_bytes())))
    }

    #[test]
    fn each_claim_of_a_signed_token_is_checked() {
        let (provider, sign) = curve();
        let with =
            |claim, value| provider.verify(&token(json!({ "kid": "k" }), (claim, value), &sign), NOW_MS);
        assert_eq!(with("aud", json!(["other", "caudal"])), Ok(("ann".into(), 2_000_000 + OIDC_LEEWAY_MS)));
        for (claim, value) in
            [("iss", json!("idp2")), ("aud", json!(["other"])), ("exp", json!(900)), ("nbf", json!(1100))]
        {
            assert!(with(claim, value).is_err(), "{claim}");
        }
        for claim in ["iss", "aud", "exp", "sub"] {
            assert!(with(claim, Value::Null).is_err(), "without {claim}");
        }
    }

    #[test]
    fn the_key_decides_the_algorithm_and_not_the_token() {
        let pair = rsa::KeyPair::generate(rsa::KeySize::Rsa2048).unwrap();
        // In PKCS #1 the modulus follows two headers of four bytes, with its sign byte.
        let provider =
            provider(&json!({ "kty": "RSA", "n": text(&pair.public_key().as_ref()[8..265]), "e": "AQAB" }));
        let by_rsa = |message: &[u8]| {
            let mut signed = vec![0; pair.public_modulus_len()];
            pair.sign(&signature::RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signed).unwrap();
            signed
        };
        let public = hmac::Key::new(hmac::HMAC_SHA256, pair.public_key().as_ref());
        let takes = |header, sign: &dyn Fn(&[u8]) -> Vec<u8>| {
            provider.verify(&token(header, ("x", json!(1)), sign), NOW_MS).is_ok()
        };
        assert!(takes(json!({ "alg": "RS256" }), &by_rsa));
        assert!(!takes(json!({ "alg": "RS256", "crit": ["b64"] }), &by_rsa));
        assert!(!takes(json!({ "alg": "none" }), &|_| Vec::new()));
        assert!(!takes(json!({ "alg": "HS256" }), &|message| hmac::sign(&public, message).as_ref().to_vec()));
        assert!(!takes(json!({ "alg": "ES256" }), &curve().1));
        assert!(KeySet::parse(r#"{"keys": [{"kty": "oct", "k": "AA"}]}"#).is_err());
    }

    proptest! {
        #[test]
        fn any_text_put_into_a_token_spoils_it(at: prop::sample::Index, put in "\\PC{1,8}|[A-Za-z.=]{1,4}") {
            let (provider, sign) = curve();
            let mut token = token(json!({}), ("x", json!(1)), sign);
            token.insert_str(at.index(token.len() + 1), &put);
            prop_assert!(provider.verify(&token, NOW_MS).is_err() && KeySet::parse(&put).is_err());
        }
    }
}
