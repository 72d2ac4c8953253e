//! The records that a client has not acknowledged, and how many there may be.

use std::collections::VecDeque;

use caudal_broker_base::ids::PartitionId;

use super::limits::{ADAPTIVE_WINDOW_MAX, UNACKNOWLEDGED_BYTES_MAX, WINDOW_MICROS};

/// An unacknowledged record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    pub partition: PartitionId,
    pub offset: i64,
    pub bytes: u32,
}

pub(super) struct Window {
    sent: VecDeque<Sent>,
    /// The sequence number of the last acknowledged record.
    acknowledged: u64,
    bytes: usize,
    size: usize,
    /// `None` if the size is fixed.
    pace: Option<Pace>,
    /// The last acknowledgement, or else the time at which the client stopped being idle.
    progress_micros: u64,
}

/// The client's work since the size was last adapted.
#[derive(Default)]
struct Pace {
    records: usize,
    busy_micros: u64,
}

impl Window {
    pub(super) fn new(fixed: Option<usize>) -> Window {
        Window {
            sent: VecDeque::new(),
            acknowledged: 0,
            bytes: 0,
            size: fixed.unwrap_or(1),
            pace: fixed.is_none().then(Pace::default),
            progress_micros: 0,
        }
    }

    /// The most memory that a window takes. Its queue doubles as it grows.
    pub(super) fn memory(fixed: Option<usize>) -> usize {
        fixed.unwrap_or(ADAPTIVE_WINDOW_MAX).next_power_of_two() * size_of::<Sent>()
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn len(&self) -> usize {
        self.sent.len()
    }

    pub(super) fn oldest(&self) -> Option<Sent> {
        self.sent.front().copied()
    }

    pub(super) fn last_sequence(&self) -> u64 {
        self.acknowledged + self.sent.len() as u64
    }

    /// For how long the client has held records without acknowledging any.
    pub(super) fn stalled_micros(&self, now_micros: u64) -> u64 {
        if self.sent.is_empty() { 0 } else { now_micros - self.progress_micros }
    }

    /// How many records the next response may have. It takes half of the window, so that the client has work while it waits.
    pub(super) fn available(&self) -> usize {
        let free = self.size.saturating_sub(self.sent.len());
        // Waiting for a quarter avoids tiny responses. But the client of a fixed window may wait until that is full.
        let is_worthwhile = self.pace.is_none() || free >= self.size / 4;
        if is_worthwhile && self.bytes < UNACKNOWLEDGED_BYTES_MAX {
            free.min(self.size.div_ceil(2))
        } else {
            0
        }
    }

    /// Returns the record's sequence number.
    pub(super) fn push(&mut self, record: Sent, now_micros: u64) -> u64 {
        assert!(self.sent.len() < self.size, "invariant: a record is sent only into a free place");
        if self.sent.is_empty() {
            self.progress_micros = now_micros;
        }
        self.bytes += record.bytes as usize;
        self.sent.push_back(record);
        self.last_sequence()
    }

    /// Removes the records up to a sequence number, and passes them to `handled`. An older number has no effect.
    pub(super) fn acknowledge(&mut self, sequence: u64, now_micros: u64, mut handled: impl FnMut(Sent)) {
        assert!(sequence <= self.last_sequence(), "invariant: the caller has checked the number");
        if sequence <= self.acknowledged {
            return;
        }

        let count = (sequence - self.acknowledged) as usize;
        for record in self.sent.drain(..count) {
            self.bytes -= record.bytes as usize;
            handled(record);
        }
        self.acknowledged = sequence;
        self.adapt(count, now_micros - self.progress_micros);
        self.progress_micros = now_micros;
    }

    /// Takes a step after a whole window, or after the time that a window should take.
    fn adapt(&mut self, records: usize, busy_micros: u64) {
        let Some(pace) = &mut self.pace else { return };
        pace.records += records;
        pace.busy_micros += busy_micros;
        if pace.records < self.size && pace.busy_micros < WINDOW_MICROS {
            return;
        }

        let handled_in_time = pace.records as u64 * WINDOW_MICROS / pace.busy_micros.max(1);
        let most = ADAPTIVE_WINDOW_MAX.min(2 * self.size);
        self.size = handled_in_time.clamp(1, most as u64) as usize;
        *pace = Pace::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: Sent = Sent { partition: PartitionId::CONTROL, offset: 0, bytes: 100 };

    fn fill(window: &mut Window, record: Sent, now_micros: u64) {
        while window.available() > 0 {
            window.push(record, now_micros);
        }
    }

    /// A client with a backlog handles `count` records. Returns the largest size on the way.
    fn handle(window: &mut Window, now_micros: &mut u64, count: usize, micros_each: u64) -> usize {
        let mut largest = 0;
        for _ in 0..count {
            fill(window, RECORD, *now_micros);
            *now_micros += micros_each;
            window.acknowledge(window.acknowledged + 1, *now_micros, drop);
            largest = largest.max(window.size());
        }
        largest
    }

    #[test]
    fn an_adaptive_window_holds_one_second_of_work_within_its_bounds() {
        for (micros_each, size) in [(1, ADAPTIVE_WINDOW_MAX), (10_000, 100), (500_000, 2), (60_000_000, 1)] {
            let mut window = Window::new(None);
            assert_eq!(handle(&mut window, &mut 0, 2_000, micros_each), size);
            assert_eq!(window.size(), size);
        }
    }

    #[test]
    fn it_at_most_doubles_and_shrinks_within_a_second_when_the_handler_turns_slow() {
        let mut window = Window::new(None);
        let mut now_micros = 0;
        assert_eq!(handle(&mut window, &mut now_micros, 3, 1), 4);

        handle(&mut window, &mut now_micros, 2_000, 1);
        handle(&mut window, &mut now_micros, 4, 500_000);
        assert_eq!((window.size(), window.available()), (2, 0));
    }

    #[test]
    fn idle_time_is_neither_work_nor_a_stall() {
        let mut window = Window::new(None);
        for hour in 0..1_000 {
            let now_micros = hour * 3_600_000_000;
            assert_eq!(window.stalled_micros(now_micros), 0);
            let sequence = window.push(RECORD, now_micros);
            assert_eq!(window.stalled_micros(now_micros + 7), 7);
            window.acknowledge(sequence, now_micros + 1_000, drop);
        }
        assert_eq!(window.size(), ADAPTIVE_WINDOW_MAX);
    }

    #[test]
    fn a_fixed_window_fills_up_completely_unless_its_bytes_are_too_many() {
        let mut window = Window::new(Some(1_000));
        assert_eq!(window.available(), 500);
        fill(&mut window, RECORD, 0);
        window.acknowledge(1, 60_000_000, drop);
        assert_eq!((window.len(), window.available(), window.size()), (999, 1, 1_000));

        let mut window = Window::new(Some(1_000));
        fill(&mut window, Sent { bytes: 1 << 20, ..RECORD }, 0);
        assert_eq!(window.len(), 64);
    }

    #[test]
    fn a_repeated_acknowledgement_is_no_progress() {
        let mut window = Window::new(Some(10));
        fill(&mut window, RECORD, 0);
        window.acknowledge(3, 5, drop);
        window.acknowledge(3, 9, |_| panic!("it was acknowledged before"));
        assert_eq!((window.len(), window.stalled_micros(10)), (7, 5));
    }
}
