//! `caudal migrate`, with another Caudal as the source. `.ci/long` has the same against Apache Kafka.

mod acls;
mod bad_input;
mod broker_settings;
mod cutover;

use caudal_client::NewRecord;
use caudal_harness::wait;
use caudal_tests::migrate::{Sites, begin, bounds, committed, setting, values, write};
use caudal_tests::outcome::Outcome;
