//! The journal of a running broker.

use caudal_harness::Broker;
use caudal_harness::wait;

use crate::http::scrape;

pub fn wait_until_enabled(broker: &Broker) {
    wait::until("the journal is enabled", || {
        wait::that(scrape(broker)["caudal_journal_enabled"], |it| *it > 0.0)
    });
}
