//! Random election timeouts from a seed.

use crate::limits::ELECTION_TICKS;

/// Election timeouts. There is a new one each time Raft begins to wait, so that replicas that once stood for election at the
/// same time do not do so for ever.
pub(super) struct Draws {
    seed: u64,
    count: u64,
    /// How long Raft had waited at the last call, in ticks.
    elapsed: usize,
    timeout: usize,
}

impl Draws {
    pub(super) fn new(seed: u64) -> Draws {
        Draws { seed, count: 0, elapsed: 0, timeout: draw(seed, 0) }
    }

    /// The current timeout in ticks, if Raft has waited for `elapsed` ticks.
    pub(super) fn timeout(&mut self, elapsed: usize) -> usize {
        if elapsed < self.elapsed {
            self.count += 1;
            self.timeout = draw(self.seed, self.count);
        }
        self.elapsed = elapsed;
        self.timeout
    }
}

fn draw(seed: u64, count: u64) -> usize {
    let hash = crc32fast::hash(&[seed.to_le_bytes(), count.to_le_bytes()].concat());
    ELECTION_TICKS + hash as usize % ELECTION_TICKS
}
