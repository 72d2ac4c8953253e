//! An ack ID is a lease's token, an offset and a flag, in base64. Any broker can settle it without knowing the stream.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

const TOKEN_BYTES: usize = 32;
const BYTES: usize = TOKEN_BYTES + size_of::<i64>() + 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AckId {
    pub(crate) token: [u8; TOKEN_BYTES],
    pub(crate) offset: i64,
    /// Whether the subscription had exactly-once delivery. It only decides how failures are reported, which must be known even
    /// if the coordinator does not respond.
    pub(crate) exactly_once: bool,
}

impl AckId {
    pub(crate) fn encode(&self) -> String {
        let mut bytes = [u8::from(self.exactly_once); BYTES];
        bytes[..TOKEN_BYTES].copy_from_slice(&self.token);
        bytes[TOKEN_BYTES..BYTES - 1].copy_from_slice(&self.offset.to_be_bytes());
        URL_SAFE_NO_PAD.encode(bytes)
    }

    pub(crate) fn parse(text: &str) -> Option<AckId> {
        let mut bytes = [0; BYTES];
        let length = URL_SAFE_NO_PAD.decode_slice(text, &mut bytes).ok()?;
        let (token, rest) = bytes[..length].split_first_chunk()?;
        let (offset, flag) = rest.split_first_chunk()?;
        let offset = i64::from_be_bytes(*offset);
        (offset >= 0 && matches!(flag, [0 | 1])).then(|| AckId {
            token: *token,
            offset,
            exactly_once: flag == [1],
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn an_ack_id_has_exactly_one_encoding(
            token in any::<[u8; TOKEN_BYTES]>(),
            offset in 0..=i64::MAX,
            exactly_once in any::<bool>(),
            kept in 40..=55usize,
            tail in "[A-Ez_=é]{0,4}",
        ) {
            let id = AckId { token, offset, exactly_once };
            prop_assert_eq!(AckId::parse(&id.encode()), Some(id));
            let changed = format!("{}{tail}", &id.encode()[..kept]);
            prop_assert!(AckId::parse(&changed).is_none_or(|parsed| parsed.encode() == changed));
        }
    }
}
