//! Frees the capacity that a burst has left in a queue. A broker has several queues for each replica, and a follower that catches
//! up passes thousands of entries through them at once.

use std::collections::VecDeque;

/// A queue may keep this much capacity, so that a busy partition does not allocate it again and again.
pub const KEPT_BYTES: usize = 16 * 1024;

/// A queue that is drained and reused.
pub trait FreeExcess {
    /// Shrinks a large queue that is less than a quarter full. The amortized cost is constant for each item.
    fn free_excess(&mut self);
}

fn reduced<T>(length: usize, capacity: usize) -> Option<usize> {
    (capacity * size_of::<T>() > KEPT_BYTES && capacity > 4 * length).then_some(2 * length)
}

impl<T> FreeExcess for Vec<T> {
    fn free_excess(&mut self) {
        if let Some(capacity) = reduced::<T>(self.len(), self.capacity()) {
            // A new block, because shrinking in place would leave a small one in the middle of the freed memory.
            let mut smaller = Vec::with_capacity(capacity);
            smaller.append(self);
            *self = smaller;
        }
    }
}

impl<T> FreeExcess for VecDeque<T> {
    fn free_excess(&mut self) {
        if let Some(capacity) = reduced::<T>(self.len(), self.capacity()) {
            let mut smaller = VecDeque::with_capacity(capacity);
            smaller.append(self);
            *self = smaller;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drained_queue_keeps_its_items_and_little_capacity() {
        let (mut queue, mut list): (VecDeque<u64>, Vec<u64>) =
            ((0..100_000).collect(), (0..100_000).collect());
        let mut reallocations = 0;
        while queue.len() > 3 {
            let before = queue.capacity();
            queue.pop_front();
            queue.free_excess();
            reallocations += usize::from(queue.capacity() != before);
        }
        list.truncate(3);
        list.free_excess();
        assert_eq!((Vec::from(queue.clone()), &list[..]), (vec![99_997, 99_998, 99_999], &[0, 1, 2][..]));
        assert!(queue.capacity().max(list.capacity()) * 8 <= KEPT_BYTES);
        assert!(reallocations < 10, "{reallocations}");
    }
}
