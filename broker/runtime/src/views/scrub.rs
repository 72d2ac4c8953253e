//! How far the scrub is, and whether a client has requested a round.

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The scrub's progress.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// A round is under way.
    pub runs: bool,
    /// A client asked for the round.
    pub asked: bool,
    /// Bytes read in this round, or in the last one if none is under way.
    pub bytes: u64,
    /// Damaged places found in it.
    pub damaged: u64,
    /// Files that it could not read. The rest of their logs is not verified.
    pub unreadable: u64,
    /// Bytes read since the broker started.
    pub bytes_ever: u64,
    /// Damaged places found since then.
    pub damaged_ever: u64,
}

#[derive(Debug, Default)]
struct State {
    progress: Progress,
    /// A client asked for a round that has not begun.
    wanted: bool,
}

/// The scrub's state, and requests for a round.
#[derive(Debug, Default)]
pub struct Scrub {
    state: Mutex<State>,
    asked: Notify,
}

impl Scrub {
    /// The progress. A requested round counts as under way.
    pub fn progress(&self) -> Progress {
        let state = self.state();
        let Progress { runs, asked, .. } = state.progress;
        Progress { runs: runs || state.wanted, asked: asked || state.wanted, ..state.progress }
    }

    /// Begins a round now, in place of one that was not requested.
    pub fn ask(&self) {
        let mut state = self.state();
        if !(state.progress.runs && state.progress.asked) {
            state.wanted = true;
            drop(state);
            self.asked.notify_one();
        }
    }

    pub(crate) async fn requested(&self) {
        self.asked.notified().await;
    }

    pub(crate) fn is_wanted(&self) -> bool {
        self.state().wanted
    }

    /// Begins a round, or continues one of an earlier process.
    pub(crate) fn begin(&self, asked: bool) {
        let mut state = self.state();
        let asked = std::mem::take(&mut state.wanted) || asked;
        state.progress =
            Progress { runs: true, asked, bytes: 0, damaged: 0, unreadable: 0, ..state.progress };
    }

    pub(crate) fn read(&self, bytes: usize) {
        let mut state = self.state();
        state.progress.bytes += bytes as u64;
        state.progress.bytes_ever += bytes as u64;
    }

    pub(crate) fn found(&self, damaged: usize) {
        let mut state = self.state();
        state.progress.damaged += damaged as u64;
        state.progress.damaged_ever += damaged as u64;
    }

    pub(crate) fn note_unreadable(&self) {
        self.state().progress.unreadable += 1;
    }

    pub(crate) fn end(&self) -> Progress {
        let mut state = self.state();
        (state.progress.runs, state.progress.asked) = (false, false);
        state.progress
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_that_is_asked_for_takes_the_place_of_any_other() {
        let scrub = Scrub::default();
        scrub.begin(false);
        scrub.read(100);
        scrub.found(1);
        scrub.note_unreadable();
        assert!(!scrub.is_wanted());
        scrub.ask();
        assert!(scrub.is_wanted() && scrub.progress().asked);
        scrub.begin(false);
        let Progress { runs, asked, bytes, damaged, unreadable, bytes_ever, damaged_ever } = scrub.progress();
        assert_eq!((runs, asked, bytes, damaged, unreadable), (true, true, 0, 0, 0));
        assert_eq!((bytes_ever, damaged_ever), (100, 1));
        scrub.ask();
        assert!(!scrub.is_wanted(), "it is under way");
        scrub.end();
        assert!(!scrub.progress().runs);
    }
}
