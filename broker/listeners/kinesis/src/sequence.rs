//! Sequence numbers: `2`, the epoch, the shard's number and offset + 1. Without an epoch they begin with `1`.
//!
//! An epoch begins when a stream is created or restored. It tells a shard from every other shard that has had the same id.

use caudal_broker_api::topics::{TopicId, topic_id_bytes};

use crate::names::{read_digits, write_digits};
use crate::wire::Writer;

/// Epochs have nineteen digits.
pub(crate) const EPOCHS: u64 = 10_u64.pow(19);

const OFFSET_DIGITS: usize = 19;

/// Rises with time, as Kinesis's numbers do. The digits from the topic's id keep it unique if the clock repeats itself.
pub(crate) fn new_epoch(topic: TopicId, now_ms: i64) -> u64 {
    const PER_MS: u64 = 1_000_000;
    now_ms.unsigned_abs() % (EPOCHS / PER_MS) * PER_MS
        + u64::from(crc32fast::hash(&topic_id_bytes(topic))) % PER_MS
}

/// The sequence numbers of one shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Numbering {
    /// From `start` on, the number of the position before offset 0.
    digits: [u8; 51],
    start: usize,
}

impl Numbering {
    pub(crate) fn new(epoch: Option<u64>, shard: u64) -> Numbering {
        let (start, version) = if epoch.is_some() { (0, b'2') } else { (19, b'1') };
        let mut digits = [b'0'; 51];
        digits[start] = version;
        write_digits(&mut digits[1..20], epoch.unwrap_or(0));
        write_digits(&mut digits[20..32], shard);
        Numbering { digits, start }
    }

    /// The epoch in `text`, if this shard has none of its own.
    pub(crate) fn foreign_epoch(&self, text: &str) -> Option<u64> {
        read_digits(text.strip_prefix('2')?.get(..19)?, 19).filter(|_| self.start > 0)
    }

    /// Names the record before `next_offset`, so there is also a number for the position before the first record.
    pub(crate) fn write(mut self, out: &mut Writer, name: &'static str, next_offset: i64) {
        write_digits(&mut self.digits, next_offset.unsigned_abs());
        out.ascii(name, &self.digits[self.start..]);
    }

    /// The offset after the record that `text` names, if it is a number of this shard.
    pub(crate) fn parse(&self, text: &str) -> Option<i64> {
        let own = &self.digits[self.start..self.digits.len() - OFFSET_DIGITS];
        let (_, offset) = text.split_at_checked(own.len()).filter(|(prefix, _)| prefix.as_bytes() == own)?;
        read_digits(offset, OFFSET_DIGITS)?.try_into().ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::option;
    use proptest::prelude::*;

    use super::*;
    use crate::names::SHARD_NUMBERS;
    use crate::wire::{Document, Encoding};

    fn number((epoch, shard, offset): (Option<u64>, u64, i64)) -> String {
        let mut out = Writer::new(Encoding::Json);
        Numbering::new(epoch, shard).write(&mut out, "n", offset);
        Document::parse(Encoding::Json, out.finish()).unwrap().get("n").text().unwrap().to_owned()
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn numbers_sort_as_text_and_belong_to_one_shard(
            [a, b] in proptest::array::uniform2((option::of(0..EPOCHS), 0..SHARD_NUMBERS, 0..i64::MAX)),
            at in 0..32_usize,
            junk in "[^0-9]?",
        ) {
            let (numbering, mut text) = (Numbering::new(a.0, a.1), number(a));
            for other in [(b.0, a.1, b.2), (a.0, b.1, b.2), (a.0, a.1, b.2)] {
                prop_assert_eq!(text.cmp(&number(other)), a.cmp(&other));
                prop_assert_eq!(numbering.parse(&number(other)), ((other.0, other.1) == (a.0, a.1)).then_some(b.2));
            }
            text.replace_range(at..=at, &junk);
            prop_assert_eq!(numbering.parse(&text), None);
        }
    }
}
