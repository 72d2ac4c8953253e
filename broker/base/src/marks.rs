//! Marks on rare branches, so that the simulator's search can report the branches that it never reached.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

thread_local! {
    static REACHED: RefCell<BTreeMap<&'static str, u64>> = const { RefCell::new(BTreeMap::new()) };
}

/// Records that a rare branch of recovery or repair was reached. Without debug assertions, it compiles to nothing.
///
/// The search finds the names in the source text, so each must be unique, and a plain string without escapes.
#[macro_export]
macro_rules! mark {
    ($name:literal) => {
        if cfg!(debug_assertions) {
            $crate::marks::reach($name);
        }
    };
}

#[doc(hidden)]
pub fn reach(name: &'static str) {
    REACHED.with_borrow_mut(|reached| *reached.entry(name).or_default() += 1);
}

/// How often this thread has reached a mark since the last call of [`take_reached`].
pub fn times_reached(name: &str) -> u64 {
    REACHED.with_borrow(|reached| reached.get(name).copied().unwrap_or_default())
}

/// Returns the marks that this thread has reached since the last call.
pub fn take_reached() -> BTreeSet<&'static str> {
    REACHED.take().into_keys().collect()
}
