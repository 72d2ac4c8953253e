//! The schema registry: its ids through failures, and large imports.

mod cluster;
mod storage;

use caudal_client::administration::schemas::{RegisteredSchema, SchemaExport, SchemaSubject, SchemaVersion};
use caudal_client::{Client, ErrorKind, Reason, SchemaDefinition};
use caudal_harness::suite::size;
use caudal_harness::{Broker, Cluster, Fixture, wait};
use caudal_tests::registry::*;
use caudal_tests::sdk::connect;
