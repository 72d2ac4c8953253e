//! Crashes while the journal has records. Zeroing their bytes in the segments stands in for a power failure.

use std::fs;

use caudal_broker::log::paths;
use caudal_tests::journal::{Setup, values};

#[test]
fn a_journal_that_is_deleted_under_a_running_broker_is_restored() {
    let mut setup = Setup::start(1);
    for file in setup.journal_files().into_iter().chain([paths::journal_mark_path(setup.broker().data())]) {
        fs::remove_file(file).unwrap();
    }
    setup.cut_power();
    setup.restart();
    setup.wait_until_healthy();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}

#[test]
fn after_a_graceful_shutdown_the_journal_is_empty_and_not_needed() {
    let mut setup = Setup::start(1);
    setup.cluster.stop();
    assert!(setup.is_journal_empty());
    setup.journal_files().iter().for_each(|file| fs::remove_file(file).unwrap());
    setup.restart();
    setup.wait_until_healthy();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}
