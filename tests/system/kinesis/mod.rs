//! The Kinesis listener: clusters, restores, migrations, timeouts and large volumes.

mod budgets;
mod checkpoints;
mod growth;
mod timeouts;
mod volume;

use std::time::Duration;

use caudal_harness::{Fixture, wait};
use caudal_tests::api::Stage;
use serde_json::{Value, json};

use caudal_tests::kinesis::*;
