//! The partition of a record with a key: the same as with Kafka's clients, so that all clients can write to one topic.

use crc_fast::crc32_iso_hdlc;

/// How a topic assigns keys to partitions: its setting `key.partitioner`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Partitioner {
    /// The default of Kafka's Java client.
    #[default]
    Murmur2,
    /// The default of librdkafka.
    Crc32,
}

impl Partitioner {
    /// Every partitioner, in the order of [`Partitioner::NAMES`].
    pub const ALL: [Partitioner; 2] = [Partitioner::Murmur2, Partitioner::Crc32];

    /// The values of the setting.
    pub const NAMES: [&str; 2] = ["murmur2", "crc32"];

    /// Its value of the setting.
    pub fn name(self) -> &'static str {
        Partitioner::NAMES[self as usize]
    }

    /// `None` if no partitioner has this name.
    pub fn from_name(name: &str) -> Option<Partitioner> {
        Partitioner::ALL.into_iter().find(|partitioner| partitioner.name() == name)
    }

    /// The partition of a key among `count` partitions.
    pub fn partition(self, key: &[u8], count: i32) -> i32 {
        let hash = match self {
            Partitioner::Murmur2 => (murmur2(key) & i32::MAX).cast_unsigned(),
            Partitioner::Crc32 => crc32_iso_hdlc(key),
        };
        (hash % count.max(1).cast_unsigned()).cast_signed()
    }
}

/// Kafka's variant of MurmurHash2 (seed `0x9747b28c`, 32 bits, little-endian).
fn murmur2(bytes: &[u8]) -> i32 {
    const M: u32 = 0x5bd1_e995;
    const SEED: u32 = 0x9747_b28c;
    // Kafka stores the length as a 32-bit number; keys are far shorter than 2 GiB.
    let mut h = SEED ^ bytes.len() as u32;
    let mut words = bytes.chunks_exact(4);
    for word in &mut words {
        let k = u32::from_le_bytes([word[0], word[1], word[2], word[3]]).wrapping_mul(M);
        h = h.wrapping_mul(M) ^ (k ^ (k >> 24)).wrapping_mul(M);
    }
    let rest = words.remainder();
    if !rest.is_empty() {
        for (place, &byte) in rest.iter().enumerate() {
            h ^= u32::from(byte) << (8 * place);
        }
        h = h.wrapping_mul(M);
    }
    h = (h ^ (h >> 13)).wrapping_mul(M);
    (h ^ (h >> 15)) as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_gives_kafkas_published_values() {
        let published: [(&str, i32); 6] = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ];
        for (key, hash) in published {
            assert_eq!(murmur2(key.as_bytes()), hash, "{key}");
        }
    }

    /// The hashes are zlib's. librdkafka's `consistent` partitioner divides them as unsigned numbers.
    #[test]
    fn crc32_agrees_with_librdkafka() {
        let hashes = [("123456789", 0xcbf4_3926_u32), ("foobar", 0x9ef6_1f95), ("abc", 0x3524_41c2), ("", 0)];
        for (key, hash) in hashes {
            for count in [1, 7, 12, 17] {
                let partition = Partitioner::Crc32.partition(key.as_bytes(), count);
                assert_eq!(i64::from(partition), i64::from(hash) % i64::from(count), "{key}");
            }
        }
    }

    #[test]
    fn a_key_stays_and_every_partition_is_used() {
        let mut used = [false; 12];
        for n in 0..500 {
            let key = format!("N{n}");
            let partition = Partitioner::Murmur2.partition(key.as_bytes(), 12);
            assert_eq!(partition, Partitioner::Murmur2.partition(key.as_bytes(), 12));
            used[usize::try_from(partition).unwrap()] = true;
        }
        assert_eq!(used, [true; 12]);
    }
}
