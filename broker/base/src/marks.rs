//! Marks on rare branches, so that the simulator's search can report the branches that it never reached.

use std::cell::RefCell;
use std::collections::BTreeSet;

thread_local! {
    static REACHED: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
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
    REACHED.with_borrow_mut(|reached| reached.insert(name));
}

/// Returns the marks that this thread has reached since the last call.
pub fn take_reached() -> BTreeSet<&'static str> {
    REACHED.take()
}
