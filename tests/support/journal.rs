//! The journal of a running broker.

use caudal_harness::broker_bin::Broker;
use caudal_harness::wait::polls;

use crate::http::scrape;

pub fn wait_until_enabled(broker: &Broker) {
    assert!(polls().any(|()| scrape(broker)["caudal_journal_enabled"] > 0.0), "{}", broker.log());
}
