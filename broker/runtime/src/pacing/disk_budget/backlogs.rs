//! Lets the work that follows the producers read faster than they write, whatever the rate is. Otherwise its backlog would grow
//! for as long as they write. It reads no clock.

use std::collections::VecDeque;

use super::Class;
use crate::limits::LOAD_BLOCK_BYTES;

/// The classes that fall behind if they read less than is written.
const FOLLOWERS: [Class; 3] = [Class::CatchUp, Class::Upload, Class::Replay];

/// What each of them may read, in percent of the written bytes.
const READ_PERCENT: u64 = 125;

/// Throughput is measured over this long, so that a volume's short bursts hardly count.
const SPAN_US: u64 = 1_000_000;

/// How many spans are remembered. After that, a volume that was too slow is tried again.
const SPANS: usize = 60;

/// A class saves up its allowance for one part in this many of a second, so that a replay does not begin with a long burst.
const SAVED_PARTS: u64 = 4;

#[derive(Default)]
struct Span {
    start_us: u64,
    written_bytes: u64,
    background_bytes: u64,
    writes: u64,
    /// The writes at which a class had both work and allowance left, and so waited only for the volume.
    contended_writes: u64,
}

struct Measurement {
    /// Of writes and background work together, in bytes per second.
    throughput: u64,
    was_volume_limit: bool,
}

#[derive(Default)]
pub(super) struct Backlogs {
    /// In bytes, by class. It is negative if the rate alone has given the class more.
    allowances: [i64; Class::ALL.len()],
    span: Span,
    history: VecDeque<Measurement>,
    /// In bytes per second, during the previous span.
    write_rate: u64,
    /// The volume cannot read as much as is written, so slower syncs would gain nothing.
    is_volume_too_slow: bool,
}

impl Backlogs {
    /// The classes that need not wait for the rate now.
    pub(super) fn behind(&self) -> impl Iterator<Item = Class> {
        FOLLOWERS.into_iter().filter(|class| {
            !self.is_volume_too_slow && self.allowances[*class as usize] >= LOAD_BLOCK_BYTES as i64
        })
    }

    /// Background work has begun.
    pub(super) fn note_work(&mut self, class: Class, bytes: u64) {
        self.span.background_bytes += bytes;
        self.allowances[class as usize] -= bytes as i64;
    }

    /// `is_contended`: a class that is [behind](Self::behind) has work waiting.
    pub(super) fn note_written(&mut self, now_us: u64, bytes: u64, is_contended: bool) {
        let earned = bytes * READ_PERCENT / 100;
        let most = (earned + 2 * LOAD_BLOCK_BYTES + self.write_rate / SAVED_PARTS) as i64;
        // A lead of up to a second counts, so that a class that keeps up observes the controller's pauses.
        let least = -(self.write_rate as i64);
        for allowance in &mut self.allowances {
            *allowance = (*allowance + earned as i64).clamp(least, most);
        }

        self.span.written_bytes += bytes;
        self.span.writes += 1;
        self.span.contended_writes += u64::from(is_contended);
        if now_us >= self.span.start_us + SPAN_US {
            self.close_span(now_us);
        }
    }

    fn close_span(&mut self, now_us: u64) {
        let span = std::mem::replace(&mut self.span, Span { start_us: now_us, ..Span::default() });
        let length_ms = (now_us - span.start_us) / 1000;
        self.write_rate = span.written_bytes * 1000 / length_ms;
        if self.history.len() == SPANS {
            self.history.pop_front();
        }
        self.history.push_back(Measurement {
            throughput: (span.written_bytes + span.background_bytes) * 1000 / length_ms,
            was_volume_limit: 4 * span.contended_writes > 3 * span.writes,
        });

        // One good span refutes any number of bad ones, which a lack of CPU time also causes.
        self.is_volume_too_slow = self.history.iter().any(|past| past.was_volume_limit)
            && self.history.iter().all(|past| past.throughput <= 2 * self.write_rate);
    }
}
