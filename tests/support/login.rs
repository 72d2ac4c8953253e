//! The CLI as a user of a secured broker.

use caudal_harness::Cli;

/// The CLI of `operator`, with a user's password instead of the cluster key.
pub fn as_user(operator: &Cli, user: &str, password: &str) -> Cli {
    let cli = operator.without_key().env("CAUDAL_AUTHORITY", operator.ok("security authority").trim());
    cli.env("CAUDAL_USER", user).env("CAUDAL_PASSWORD", password)
}
