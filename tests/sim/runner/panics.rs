//! Records the panics of a run. A broker survives a panic in one partition, so only the panic hook sees them all.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    /// `None` outside a run: some scenes cause panics on purpose.
    static PANICS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// Returns the result of `run`, unless a panic has ended it, and the messages of all its panics.
pub(super) fn record<T>(run: impl FnOnce() -> T) -> (Option<T>, Vec<String>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            PANICS.with_borrow_mut(|panics| {
                if let Some(panics) = panics {
                    panics.push(info.to_string().replace('\n', " "));
                }
            });
            previous(info);
        }));
    });
    PANICS.set(Some(Vec::new()));
    let result = panic::catch_unwind(AssertUnwindSafe(run)).ok();
    (result, PANICS.take().unwrap_or_default())
}

#[test]
fn a_panic_is_recorded_even_if_it_is_caught() {
    let (result, panics) = record(|| panic::catch_unwind(|| panic!("caught")).is_err());
    assert_eq!(result, Some(true));
    assert!(matches!(&panics[..], [only] if only.ends_with("caught")), "{panics:?}");
    assert_eq!(record(|| 1), (Some(1), Vec::new()));
}
