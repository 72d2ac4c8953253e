//! The keys with which Pub/Sub and Kinesis clients log in to a secured broker.

mod access_keys;
mod tokens;

use aws_lc_rs::signature::RSA_PKCS1_SHA256;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_proto::v1;
use caudal_tests::user_keys::{Account, topics, with_reader};
use serde_json::{Value, json};
use tonic::Code;
