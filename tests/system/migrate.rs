//! `caudal migrate` over time: followers, standbys, and cutovers that wait.

mod acl_limits;
mod bad_input;
mod cutover;
mod following;
mod incomplete;
mod positions;
mod queues;
mod schemas;
mod users;

use std::fs;
use std::time::Duration;

use caudal_client::NewRecord;
use caudal_harness::{Broker, Cli, Fixture, Output, Process, wait};
use caudal_tests::migrate::{
    Progress, Sites, begin, bounds, committed, is_importing, records, setting, values, wait_until_committed,
    write,
};
use caudal_tests::outcome::Outcome;
use caudal_tests::sdk;
