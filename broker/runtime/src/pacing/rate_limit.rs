//! A fixed rate for catch-up, the cleaner and the scrub.

/// Limits reads to some bytes a second: it counts the bytes above the allowed rate.
#[derive(Debug, Default)]
pub(crate) struct RateLimit {
    pub(crate) bytes: u64,
    at_ms: u64,
}

impl RateLimit {
    /// How long the next read has to wait.
    pub(crate) fn wait_ms(&mut self, now_ms: u64, bytes_per_second: u64) -> u64 {
        let paid = now_ms.saturating_sub(self.at_ms).saturating_mul(bytes_per_second) / 1000;
        self.bytes = self.bytes.saturating_sub(paid);
        self.at_ms = now_ms;
        self.bytes.saturating_mul(1000).div_ceil(bytes_per_second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_can_wait_stays_below_its_bytes_a_second() {
        const LIMIT: u64 = 50 << 20;
        let mut rate = RateLimit::default();
        let mut now = 5_000;
        let mut bytes = 0;
        let (start, reads) = (now, [1 << 20, 3 << 20, 100, 1 << 20, 700_001]);
        for turn in 0..1000 {
            now += rate.wait_ms(now, LIMIT);
            // Earlier reads were paid for by the time that has passed.
            assert!(bytes <= LIMIT * (now - start) / 1000 + 1000, "{bytes} bytes after {} ms", now - start);
            let read = reads[turn % reads.len()];
            rate.bytes += read;
            bytes += read;
        }
        let rounded = 1000 * LIMIT / 1000;
        assert!(
            bytes + rounded >= LIMIT * (now - start) / 1000,
            "nobody waits longer, but for parts of a ms"
        );
        // Unused time is not saved up.
        now += 3_600_000;
        assert_eq!(rate.wait_ms(now, LIMIT), 0);
        rate.bytes += LIMIT;
        assert_eq!(rate.wait_ms(now, LIMIT), 1000);
    }
}
