//! Assigns partitions to shards. Nothing on disk depends on that, and each broker routes the messages that it receives.

use caudal_broker_base::ids::{PartitionId, ShardId};

/// The shard of a partition; the control partition is on the first.
///
/// A topic's partitions form runs as long as there are shards, and each run uses every shard once. Runs begin at unrelated
/// shards: otherwise a broker that has every fourth partition would use a quarter of its shards.
pub fn shard_of(partition: PartitionId, shards: u32) -> ShardId {
    if partition == PartitionId::CONTROL {
        return ShardId(0);
    }
    let shards = shards.max(1);
    let number = partition.partition.cast_unsigned();
    let (high, low) = partition.topic.0.as_u64_pair();
    let first = mix(mix(high ^ u64::from(number / shards)) ^ low) as u32 % shards;
    ShardId((first + number % shards) % shards)
}

/// The finalizer of SplitMix64: each bit of the result depends on all bits of the input, which is not true of a CRC's low bits.
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use caudal_broker_base::ids::TopicId;

    use super::*;

    fn used(topic: u8, partitions: impl Iterator<Item = u32>, shards: u32) -> u32 {
        let topic = TopicId::from_slice(&[topic; 16]).unwrap();
        let ids = partitions.map(|number| PartitionId { topic, partition: number.cast_signed() });
        ids.map(|id| shard_of(id, shards)).collect::<BTreeSet<_>>().len() as u32
    }

    #[test]
    fn a_topic_uses_as_many_shards_as_it_can() {
        for shards in 2..=128 {
            for partitions in [2, 4, shards, 2 * shards] {
                assert_eq!(
                    used(shards as u8, 0..partitions, shards),
                    partitions.min(shards),
                    "{shards} shards"
                );
            }
        }
    }

    #[test]
    fn a_broker_with_every_nth_partition_uses_most_shards() {
        for (brokers, shards) in [(2, 16), (3, 16), (4, 64), (8, 64), (6, 48)] {
            let own = || (0..shards).map(|at| at * brokers);
            let mean = (1..=100).map(|topic| used(topic, own(), shards)).sum::<u32>() / 100;
            assert!(10 * mean >= 6 * shards, "{mean} of {shards} shards, with {brokers} brokers");
        }
    }

    #[test]
    fn topics_with_one_partition_are_spread() {
        let topics = (1..=200).map(|byte| TopicId::from_slice(&[byte; 16]).unwrap());
        let shards: BTreeSet<_> =
            topics.map(|topic| shard_of(PartitionId { topic, partition: 0 }, 16)).collect();
        assert_eq!(shards.len(), 16);
    }
}
