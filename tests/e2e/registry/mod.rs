//! The schema registry: its REST API and its topic.

mod leases;
mod rest;
mod storage;

use caudal_client::Reason;
use caudal_harness::Fixture;
use caudal_tests::registry::*;
use caudal_tests::sdk::connect;
use serde_json::{Value, json};
