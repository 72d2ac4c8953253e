//! `caudal produce`: sends records from stdin, and waits until all are acknowledged.
//!
//! A thread reads and parses the input ([`input`]), the SDK sends the records, and the [`ledger`] knows which input lines wait
//! for which batch.

mod atomic;
mod columns;
mod defaults;
mod document;
mod due;
mod encode;
mod export;
mod flight;
mod guarded;
mod input;
mod keys;
mod ledger;
mod resume;
mod run;
mod saved;

use std::str::FromStr;
use std::time::Duration;

use caudal_client::Acks;
use caudal_proto::batch::Codec;

use crate::format::{Printer, Steps};
use crate::values::{Pair, parse_duration};

pub(crate) use run::run;

const EXAMPLES: &str = r"Examples:
  caudal produce flights < flights.csv
  echo 'hello' | caudal produce greetings -k alice -H lang=en
  echo 'remind alice' | caudal produce later --deliver-at +3d
  caudal produce orders -f '%k\t%v\n' -z zstd < orders.tsv
  caudal produce orders -f '%K{big32}%V{big32}%k%v' < orders.bin
  caudal produce users -f '%k %v\n' --tombstone --print '%k %p@%o\n' < changes.txt
  caudal produce orders --input csv --dry-run < orders.csv
  caudal produce orders --input csv --key-column 'Order ID' --column Date=date:%d.%m.%Y < orders.csv
  caudal produce orders --input csv --encode --rename-column 'Order ID=id' --skip-column Notes < orders.csv
  caudal produce orders --input csv --id-field 'Order ID' < orders.csv
  echo 'alice' | caudal produce bookings -k car-42 --expect none
  caudal produce orders --input csv --atomic < orders.csv
  caudal produce contacts --input json --key-column id < contacts.json
  caudal produce orders --encode < orders.jsonl
  caudal consume orders -e -f json | caudal produce orders-copy -f json

Formats (input, and --print):
  %t %T topic and its length    %k %K key    %v %V value    %h{…} %H headers and header count
  %p partition    %d timestamp in ms    %o offset, %e leader epoch, %i count (--print only)
  %% %{ %} \n \t \r \\ \xNN literal characters
  numbers: {ascii} {hex64…4} {big64…8} {little64…8} {byte} {bool}, lengths also {4}; strings: {hex} {base64} {base64raw}
  A field ends at the delimiter that follows it, unless its length precedes it: '%K{4}%V{4}%k%v'
  json (input only): the key, value, headers and timestamp of each object that `caudal consume -f json` prints";

/// Produce records from stdin to a topic
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The topic, unless the format contains %t
    #[arg(value_name = "TOPIC")]
    topic: String,
    /// The partition, unless the format contains %p [default: chosen by key, or in turn for records without one]
    #[arg(short, long, value_name = "P")]
    partition: Option<i32>,
    /// Key for all records [default: null]
    #[arg(short, long, value_name = "KEY")]
    key: Option<String>,
    /// Header to add to all records; can be repeated
    #[arg(short = 'H', long = "header", value_name = "KEY=VALUE")]
    headers: Vec<Pair>,
    /// Deliver the records at this time, such as +15m or 2027-03-01T08:00:00Z; see `caudal queue create --delays`
    #[arg(long, value_name = "TIME", value_parser = due::Due::parse, allow_hyphen_values = true)]
    deliver_at: Option<due::Due>,
    /// Input format string, or json for the output of `caudal consume -f json`
    #[arg(short, long, value_name = "FORMAT", default_value = r"%v\n", value_parser = InputForm::parse, allow_hyphen_values = true)]
    format: InputForm,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none", value_parser = parse_codec)]
    compression: Codec,
    /// Required acknowledgements: all (-1), leader (1) or none (0)
    #[arg(long, value_name = "ACKS", default_value = "all", value_parser = parse_acks, allow_hyphen_values = true)]
    acks: Acks,
    /// Time limit for the acknowledgement of a record, including retries
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "2m")]
    delivery_timeout: Duration,
    /// Send empty values as null (tombstones), which delete their keys from a compacted topic
    #[arg(long)]
    tombstone: bool,
    /// Print each acknowledged record in this format
    #[arg(long, value_name = "FORMAT", value_parser = Printer::new, allow_hyphen_values = true)]
    print: Option<Printer>,
    #[command(flatten)]
    schemas: encode::EncodeArgs,
    #[command(flatten)]
    guard: guarded::GuardArgs,
    #[command(flatten)]
    atomic: atomic::AtomicArgs,
    #[command(flatten)]
    export: export::ExportArgs,
}

/// How records are read.
#[derive(Debug, Clone)]
struct InputForm {
    /// For JSON, these split the input into lines.
    steps: Steps,
    /// Whether each line is a [`document`].
    is_json: bool,
}

impl InputForm {
    fn parse(text: &str) -> Result<InputForm, String> {
        let is_json = text == "json";
        Ok(InputForm { steps: Steps::new(if is_json { r"%v\n" } else { text })?, is_json })
    }
}

/// Codecs by name.
pub(crate) fn parse_codec(text: &str) -> Result<Codec, String> {
    Codec::from_str(text)
        .map_err(|_| format!("unknown compression codec {text:?}: use none, gzip, snappy, lz4 or zstd"))
}

/// Acknowledgements by Caudal's name or by Kafka's number.
pub(crate) fn parse_acks(text: &str) -> Result<Acks, String> {
    match text {
        "all" | "-1" => Ok(Acks::All),
        "leader" | "1" => Ok(Acks::Leader),
        "none" | "0" => Ok(Acks::None),
        _ => Err(format!("{text:?} is not a valid acks setting: use all, leader or none (-1, 1 or 0)")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_have_names_and_kafkas_numbers() {
        for (texts, acks) in
            [(["all", "-1"], Acks::All), (["leader", "1"], Acks::Leader), (["none", "0"], Acks::None)]
        {
            for text in texts {
                assert_eq!(parse_acks(text).unwrap(), acks);
            }
        }
        assert!(parse_acks("2").is_err() && parse_acks("").is_err());
        assert!(parse_codec("zstd").is_ok() && parse_codec("brotli").is_err());
    }
}
