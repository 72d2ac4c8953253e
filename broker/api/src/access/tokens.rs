//! Tokens that a login gives to a gRPC client. Only this process has their key: no backup and no other broker can make one.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Buf;
use caudal_broker_base::rights::UserId;

use super::random;

pub(super) struct Tokens(hmac::Key);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Claims {
    pub(super) user: UserId,
    /// Of the password that was proven.
    pub(super) generation: u64,
    /// By the monotonic clock.
    pub(super) until_ms: u64,
}

const CLAIMS_BYTES: usize = 3 * 8;

impl Tokens {
    pub(super) fn new() -> Tokens {
        Tokens(hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()))
    }

    pub(super) fn issue(&self, claims: Claims) -> String {
        let claims = [claims.user.0, claims.generation, claims.until_ms].map(u64::to_be_bytes).concat();
        URL_SAFE_NO_PAD.encode([&claims[..], hmac::sign(&self.0, &claims).as_ref()].concat())
    }

    /// `None` unless this process has issued it, and it has not expired.
    pub(super) fn read(&self, token: &str, now_ms: u64) -> Option<Claims> {
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (mut claims, tag) = bytes.split_at_checked(CLAIMS_BYTES)?;
        hmac::verify(&self.0, claims, tag).ok()?;
        let claims = Claims {
            user: UserId(claims.get_u64()),
            generation: claims.get_u64(),
            until_ms: claims.get_u64(),
        };
        (now_ms < claims.until_ms).then_some(claims)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_fresh_token_of_this_process_counts() {
        let (tokens, claims) = (Tokens::new(), Claims { user: UserId(7), generation: 2, until_ms: 100 });
        let token = tokens.issue(claims);
        assert_eq!(tokens.read(&token, 99), Some(claims));
        assert_eq!(tokens.read(&token, 100), None);
        assert_eq!(Tokens::new().read(&token, 0), None);
        for at in 0..token.len() {
            let mut changed = token.clone();
            changed.replace_range(at..=at, if token[at..].starts_with('A') { "Q" } else { "A" });
            assert_eq!((tokens.read(&changed, 0), tokens.read(&token[..at], 0)), (None, None), "{at}");
        }
    }
}
