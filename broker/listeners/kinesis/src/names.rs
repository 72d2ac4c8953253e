//! Stream names, ARNs, shard ids and tokens.

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_broker_api::topics::{TopicId, topic_id_bytes};

use crate::error::{Kind, Result};
use crate::wire::{Document, Field};

/// Shard numbers have twelve digits.
pub(crate) const SHARD_NUMBERS: u64 = 1_000_000_000_000;

/// The stream that a request names. The region and the account of an ARN are ignored.
pub(crate) fn stream(request: &Document) -> Result<&str> {
    let mut name = request.get("StreamName").optional(Field::text)?;
    for field in [request.get("StreamARN"), request.get("ResourceARN")] {
        let Some(arn) = field.optional(Field::text)? else { continue };
        let stream = resource(arn).filter(|stream| !stream.contains('/'));
        let stream = stream.ok_or_else(|| field.must(&"be arn:aws:kinesis:REGION:ACCOUNT:stream/NAME"))?;
        if *name.get_or_insert(stream) != stream {
            return Err(field.invalid("and StreamName name different streams"));
        }
    }
    name.ok_or_else(|| Kind::InvalidArgument.error("StreamName or StreamARN is required"))
}

/// The stream, the name and the creation time in a consumer's ARN.
pub(crate) fn consumer(arn: &str) -> Option<(&str, &str, &str)> {
    let (stream, consumer) = resource(arn)?.split_once("/consumer/")?;
    consumer.split_once(':').map(|(name, created)| (stream, name, created))
}

fn resource(arn: &str) -> Option<&str> {
    match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["arn", _, "kinesis", _, _, resource] => resource.strip_prefix("stream/"),
        _ => None,
    }
}

pub(crate) fn shard_id(number: u64) -> [u8; 20] {
    let mut id = *b"shardId-000000000000";
    write_digits(&mut id[8..], number);
    id
}

pub(crate) fn shard_number(id: &str) -> Option<u64> {
    read_digits(id.strip_prefix("shardId-")?, 12)
}

pub(crate) fn write_digits(zeros: &mut [u8], mut number: u64) {
    for digit in zeros.iter_mut().rev() {
        if number == 0 {
            break;
        }
        *digit += (number % 10) as u8;
        number /= 10;
    }
}

pub(crate) fn read_digits(text: &str, count: usize) -> Option<u64> {
    text.parse().ok().filter(|_| text.len() == count && !text.starts_with('+'))
}

/// The first byte of a token.
#[derive(Clone, Copy)]
pub(crate) enum Token {
    /// A shard number, an offset, and optionally an epoch.
    Iterator = 1,
    /// The range of shard numbers that remains to be listed.
    Shards = 2,
}

impl Token {
    /// The topic's id makes a token invalid for a later stream of the same name. The checksum only detects accidents.
    pub(crate) fn encode(self, topic: TopicId, [first, second]: [u64; 2], epoch: Option<u64>) -> String {
        let mut bytes =
            [&[self as u8], &topic_id_bytes(topic)[..], &first.to_be_bytes(), &second.to_be_bytes()].concat();
        bytes.extend(epoch.into_iter().flat_map(u64::to_be_bytes));
        bytes.extend_from_slice(&crc32fast::hash(&bytes).to_be_bytes());
        BASE64_STANDARD.encode(bytes)
    }

    pub(crate) fn read(self, field: Field<'_>) -> Result<(TopicId, [u64; 2], Option<u64>)> {
        // Scripts pass on the AWS CLI's output with its quotes, which Kinesis ignores.
        self.decode(field.text()?.trim().trim_matches('"'))
            .ok_or_else(|| field.invalid("is invalid: use the value from an earlier response"))
    }

    fn decode(self, text: &str) -> Option<(TopicId, [u64; 2], Option<u64>)> {
        let bytes = BASE64_STANDARD.decode(text).ok()?;
        let number = |at: usize| u64::try_from(i64::from_be_bytes(*bytes.get(at..)?.first_chunk()?)).ok();
        let (topic, numbers) = (TopicId::from_slice(bytes.get(1..17)?)?, [number(17)?, number(25)?]);
        let epoch = bytes.get(33..)?.first_chunk().copied().map(u64::from_be_bytes);
        (self.encode(topic, numbers, epoch) == text).then_some((topic, numbers, epoch))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn a_shard_id_is_read_as_it_was_written(number in 0..SHARD_NUMBERS) {
            prop_assert_eq!(shard_number(str::from_utf8(&shard_id(number)).unwrap()), Some(number));
        }

        #[test]
        fn only_an_unchanged_token_is_read(id: [u8; 16], offset: u64, epoch: Option<u64>, at in 0..52_usize, new in ".{0,2}") {
            let (topic, numbers) = (TopicId::from_slice(&id).unwrap(), [7, offset]);
            let token = Token::Iterator.encode(topic, numbers, epoch);
            prop_assert_eq!(Token::Iterator.decode(&token), (offset < 1 << 63).then_some((topic, numbers, epoch)));
            prop_assert_eq!(Token::Shards.decode(&token), None);
            let changed = [&token[..at], &new, &token[at + 1..]].concat();
            prop_assert!(changed == token || Token::Iterator.decode(&changed).is_none());
        }

        #[test]
        fn other_text_names_nothing(text in "(shardId-|arn:aws:kinesis:::stream/)[0-9]{0,11}[^0-9].{0,30}") {
            prop_assert_eq!((shard_number(&text), consumer(&text)), (None, None));
        }
    }
}
