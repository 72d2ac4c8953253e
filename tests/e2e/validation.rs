//! Topics that validate records against schemas. The tests of Pub/Sub, Kinesis, the console and transactions have more cases.

mod hand_offs;
mod producers;
mod records;
mod settings;

use caudal_proto::batch::{Builder, Codec};
use caudal_tests::batches::WHEN;
use caudal_tests::sdk;
use caudal_tests::validation::{
    AVRO, FULL, INVALID, JSON, REASON, framed, register, require_json, sequenced,
};

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, String>, text: &str) {
    assert!(result.as_ref().is_err_and(|error| error.contains(text)), "{result:?}; expected {text}");
}
