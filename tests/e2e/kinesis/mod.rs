//! The Kinesis listener. `tests/kinesis/` runs the official clients.

mod access;
mod admin;
mod bad_input;
mod details;
mod firehose;
mod records;
mod subscriptions;
mod tiered;
mod validation;

use base64::prelude::{BASE64_STANDARD, Engine};
use caudal_harness::wait;
use caudal_tests::api::Stage;
use serde_json::{Value, json};

use caudal_tests::kinesis::*;
