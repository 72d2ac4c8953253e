//! Queues through the SDK and the command line: kills, long leases and large backlogs.

mod commands;
mod kills;
mod leases;
mod positions;

use std::time::Duration;

use caudal_client::administration::queues::QueueDescription;
use caudal_harness::wait::{self, done};
use caudal_tests::jobs::*;
