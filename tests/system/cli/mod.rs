//! The tests of the command line that are too slow for `tests/e2e/cli/`.

mod load;
mod security;
mod timeouts;
