//! Connections that have proven no user: they get little time, and a part of the room. The oldest gives way to the next, so that
//! strangers who hold connections keep no user out.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use caudal_broker_runtime::net::closer::Closer;
use parking_lot::Mutex;

use crate::limits::LOGIN_MS;

pub(crate) struct Unproven {
    /// `None` if clients need no user.
    max: Option<usize>,
    waiting: Mutex<Waiting>,
}

/// Bounds the search for ended connections, so that a storm of new ones has a constant cost for each.
const VISITS_PER_CONNECTION: usize = 64;

#[derive(Default)]
struct Waiting {
    /// The connections of the last [`LOGIN_MS`], with the time of their start.
    recent: VecDeque<(u64, Weak<Closer>)>,
    /// Those of them without a user, by the address of their closer, which `recent` keeps unique.
    unproven: BTreeSet<usize>,
    /// Connections that were added since those that have ended were last forgotten.
    added: usize,
}

impl Waiting {
    fn forget_ended(&mut self) {
        self.added = 0;
        self.recent.retain(|(_, connection)| {
            let is_open = connection.strong_count() > 0;
            if !is_open {
                self.unproven.remove(&connection.as_ptr().addr());
            }
            is_open
        });
    }

    fn close_while(&mut self, is_due: impl Fn(u64, usize) -> bool) {
        while let Some((_, oldest)) =
            self.recent.pop_front_if(|(since_ms, _)| is_due(*since_ms, self.unproven.len()))
        {
            if self.unproven.remove(&oldest.as_ptr().addr())
                && let Some(closer) = oldest.upgrade()
            {
                closer.close();
            }
        }
    }
}

impl Unproven {
    pub(super) fn new(max: Option<usize>) -> Unproven {
        Unproven { max, waiting: Mutex::default() }
    }

    pub(crate) fn add(&self, connection: &Arc<Closer>, now_ms: u64) {
        let Some(max) = self.max else { return };
        let mut waiting = self.waiting.lock();
        waiting.added += 1;
        if waiting.unproven.len() >= max && waiting.added * VISITS_PER_CONNECTION >= waiting.recent.len() {
            waiting.forget_ended();
        }
        waiting.close_while(|_, count| count >= max);
        waiting.unproven.insert(Arc::as_ptr(connection).addr());
        waiting.recent.push_back((now_ms, Arc::downgrade(connection)));
    }

    pub(crate) fn proven(&self, connection: &Arc<Closer>) {
        self.waiting.lock().unproven.remove(&Arc::as_ptr(connection).addr());
    }

    pub(super) fn close_overdue(&self, now_ms: u64) {
        self.waiting.lock().close_while(|since_ms, _| since_ms + LOGIN_MS <= now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_storm_at_the_limit_has_a_constant_cost_per_connection() {
        let unproven = Unproven::new(Some(1000));
        let connections: Vec<Arc<Closer>> = (0..3000).map(|_| Arc::default()).collect();
        let mut visited = 0;
        for connection in &connections {
            unproven.add(connection, 0);
            let waiting = unproven.waiting.lock();
            visited += if waiting.added == 0 { waiting.recent.len() } else { 0 };
        }
        assert!((1..=VISITS_PER_CONNECTION * connections.len()).contains(&visited), "{visited}");
    }

    #[test]
    fn strangers_give_way_and_users_stay() {
        let (unproven, all) = (Unproven::new(Some(2)), <[Arc<Closer>; 4]>::default());
        let closed = || all.each_ref().map(|closer| closer.is_closed());
        unproven.add(&all[0], 0);
        unproven.proven(&all[0]);
        (1..4).for_each(|at| unproven.add(&all[at], at as u64));
        assert_eq!(closed(), [false, true, false, false]);
        unproven.close_overdue(LOGIN_MS + 2);
        assert_eq!(closed(), [false, true, true, false]);
        (0..9).for_each(|_| unproven.add(&Arc::default(), LOGIN_MS));
        assert!(!all[3].is_closed(), "connections that have ended push nobody out");
    }
}
