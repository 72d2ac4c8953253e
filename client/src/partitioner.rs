//! Chooses the partition of a record without a key. Random numbers are arguments.

/// The partition for records without a key. It changes when its batch is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sticky(i32);

impl Sticky {
    /// Begins with a random partition among `count`.
    pub(crate) fn new(count: i32, random: u64) -> Self {
        Sticky(below(count, random))
    }

    /// The current partition among `count`, which may have increased.
    pub(crate) fn partition(self, count: i32) -> i32 {
        self.0.min(count.max(1) - 1)
    }

    /// Changes to another partition, if there is more than one.
    pub(crate) fn turn(&mut self, count: i32, random: u64) {
        if count > 1 {
            // One of the `count - 1` other partitions; all have the same chance.
            self.0 = (self.0 + 1 + below(count - 1, random)) % count;
        }
    }
}

fn below(count: i32, random: u64) -> i32 {
    let count = u64::from(count.max(1).unsigned_abs());
    i32::try_from(random % count).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sticky_turns_to_each_other_partition_and_never_stays() {
        let mut seen = [0; 5];
        for random in 0..40 {
            let mut sticky = Sticky(2);
            sticky.turn(5, random);
            seen[usize::try_from(sticky.partition(5)).unwrap()] += 1;
        }
        assert_eq!(seen, [10, 10, 0, 10, 10]);
        let mut alone = Sticky::new(1, 77);
        alone.turn(1, 3);
        assert_eq!(alone.partition(1), 0);
    }
}
