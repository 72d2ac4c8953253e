//! Schemas in the CLI and in backups.

mod backup;
mod commands;
mod csv;
mod records;
mod teams;
mod typed;

use caudal_client::administration::schemas::SchemaExport;
use caudal_harness::Fixture;
use caudal_tests::outcome::Outcome;
use caudal_tests::schema_tools::{FIRST, ORDER, contents, order_with, populate, register};
use caudal_tests::sdk;
use serde_json::json;
