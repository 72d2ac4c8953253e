//! The schema registry: its REST API, its topic, and its ids through failures.

mod cluster;
mod rest;
mod storage;

use caudal_client::{
    Client, ErrorKind, Reason, RegisteredSchema, SchemaDefinition, SchemaExport, SchemaSubject, SchemaVersion,
};
use caudal_harness::suite::size;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::registry::*;
use caudal_tests::sdk::connect;
use serde_json::{Value, json};
