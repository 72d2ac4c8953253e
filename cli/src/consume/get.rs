//! `caudal get`: prints the latest record of each of some keys, in the formats of `consume`.

use std::ffi::OsString;
use std::str::FromStr;

use super::output::Output;
use super::{RecordForm, decode, key};
use crate::context::Context;
use crate::failure::{Code, Failure};

/// The broker's limit for one request.
const KEYS_PER_REQUEST: usize = 1_000;

/// How many missing keys the error names.
const KEYS_NAMED_MAX: usize = 10;

const EXAMPLES: &str = r"Examples:
  caudal get positions car-42
  caudal get positions car-7 car-42 -f '%k %v\n'
  caudal get positions car-42 --embed-json | jq .value.lat
  caudal get orders 17 --decode

The exit code is 6 if a key has no record, or if its latest record is a tombstone; the other keys are still printed.
The brokers scan a topic without key.index=true, so a large one may need a longer --timeout. `caudal consume --help` lists the formats.";

/// Print the latest committed record of each key
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topic
    topic: String,
    /// The keys; records are printed in this order
    #[arg(required = true, value_name = "KEY")]
    keys: Vec<OsString>,
    /// The keys are base64-encoded, as in the JSON output of binary keys
    #[arg(long)]
    base64_key: bool,
    /// Output format string, or json
    #[arg(short, long, value_name = "FORMAT", value_parser = RecordForm::from_str, allow_hyphen_values = true)]
    format: Option<RecordForm>,
    /// Print records as with -f json, but embed each value that is JSON instead of quoting it; other values stay strings
    #[arg(long)]
    embed_json: bool,
    /// Print Avro, Protobuf and JSON Schema records as JSON, using the schema registry
    #[arg(long, value_name = "PART", num_args = 0..=1, require_equals = true, default_missing_value = "both")]
    decode: Option<decode::Parts>,
}

/// Runs the command.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let form = RecordForm::choose(args.format, args.embed_json, context.json, r"%v\n")?;
    form.check(false)?;
    let keys: Vec<_> =
        args.keys.iter().map(|it| key::bytes(it, args.base64_key)).collect::<Result<_, _>>()?;

    let client = context.shared_client().await?;
    let mut results = Vec::with_capacity(keys.len());
    for some in keys.chunks(KEYS_PER_REQUEST) {
        results.extend(client.get_many(&args.topic, some).await?);
    }

    let mut output = Output::new(form, None, args.decode.map(|parts| decode::Decoder::new(&client, parts)));
    let mut missing = Vec::new();
    for (key, latest) in args.keys.iter().zip(results) {
        match latest {
            Some(latest) => {
                context.detail(&format!("key {key:?} has version {}", latest.version));
                output.add_with_version(&latest.record, &latest.version).await?;
            }
            None => missing.push(format!("{key:?}")),
        }
    }
    output.flush()?;

    // Exit code 6 must mean that everything else is in order.
    output.finish()?;
    if missing.is_empty() { Ok(()) } else { Err(no_record(&args.topic, &missing)) }
}

fn no_record(topic: &str, keys: &[String]) -> Failure {
    let named = keys[..keys.len().min(KEYS_NAMED_MAX)].join(", ");
    let keys = match keys.len() {
        1 => format!("key {named}"),
        count if count <= KEYS_NAMED_MAX => format!("keys {named}"),
        count => format!("keys {named} and {} more", count - KEYS_NAMED_MAX),
    };
    Failure::new(Code::NoRecord, format!("topic {topic} has no record with {keys}"))
}
