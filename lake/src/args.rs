//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use caudal_lake_decode::{Column, Mode};
use caudal_lake_table::PartitionBy;
use clap::{Arg, Args, Parser, Subcommand, ValueEnum};
use serde::Deserialize;

use crate::duration::parse_duration;
use crate::settings::RestCatalog;

const EXAMPLES: &str = "Examples:
  caudal-lake run sales
  caudal-lake run sales --to s3://bucket/prefix --exit-at-end
  caudal-lake run shop.public.orders --mode debezium
  caudal-lake status";

/// Writes topics of Caudal to Apache Iceberg tables, exactly once
#[derive(Debug, Parser)]
#[command(name = "caudal-lake", version, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Bootstrap brokers; one reachable broker is enough [env: CAUDAL_BROKERS] [default: 127.0.0.1:7171]
    #[arg(short, long, global = true, value_name = "HOST[:PORT][,…]")]
    pub(crate) brokers: Option<String>,
    /// Use the brokers and credentials of [profile.NAME] in ~/.config/caudal/config.toml [env: CAUDAL_PROFILE]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) profile: Option<String>,
    /// Authenticate as the operator with this key; a user with fewer permissions is safer
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cluster_key: Option<PathBuf>,
    /// Timeout for each request to a broker, including retries [default: 10s]
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Print more details on stderr
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
    /// Print only errors on stderr
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Load topics into tables, and keep the tables up to date
    Run(RunArgs),
    /// Move the records that can now be decoded from the error tables to their tables
    #[command(mut_args = hide_if_only_for_run)]
    RetryErrors(RunArgs),
    /// Show the size, errors and lag of tables, and how to query them
    Status(StatusArgs),
    /// Move tables from their destination into a REST catalog, without copying their files
    Register(Selection),
}

/// `retry-errors` accepts all options of `run`, so that the same command line works for both.
fn hide_if_only_for_run(arg: Arg) -> Arg {
    let only_for_run =
        ["exit_at_end", "wait", "commit_interval", "max_errors", "accept_errors", "catalog", "metrics"];
    let is_hidden = only_for_run.contains(&arg.get_id().as_str());
    arg.hide(is_hidden)
}

/// Which tables a command is about.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// The topics [default: those in --config; for `status`, otherwise all in the destination]
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Read tables and settings from a TOML file; options on the command line take precedence
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The destination: a directory, or an s3://, gs:// or az:// URL [default: ./caudal-lake]
    #[arg(long, value_name = "DIR|URL")]
    pub(crate) to: Option<String>,
    #[command(flatten)]
    pub(crate) rest_catalog: RestCatalog,
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Exit when the tables contain all records that existed at the start
    #[arg(long)]
    pub(crate) exit_at_end: bool,
    /// How long --exit-at-end waits for open transactions; if one stays open, the exit code is 4
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "60s")]
    pub(crate) wait: Duration,
    /// How records change the table [default: append]
    #[arg(long, value_enum)]
    pub(crate) mode: Option<ModeName>,
    /// Declare the type of a column, such as total='decimal(12,2)'; can be repeated
    #[arg(long = "column", value_name = "NAME=TYPE")]
    pub(crate) columns: Vec<Column>,
    /// Name all columns in lower case, as Athena requires on S3 Tables; this also renames existing columns
    #[arg(long)]
    pub(crate) lowercase_names: bool,
    /// A Confluent-compatible schema registry to use instead of the cluster's [env: CAUDAL_LAKE_REGISTRY]
    #[arg(long, value_name = "URL")]
    pub(crate) registry: Option<String>,
    /// How often new rows are committed [default: 10s in a directory, otherwise 60s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) commit_interval: Option<Duration>,
    /// Continue although records are missing from a table, and record the gap in the table
    #[arg(long)]
    pub(crate) accept_gap: bool,
    /// Partition new rows by a date or a timestamp: COLUMN for its day, hour(COLUMN), month(COLUMN), year(COLUMN), or none
    #[arg(long, value_name = "COLUMN")]
    pub(crate) partition_by: Option<PartitionBy>,
    /// Leave merging files, expiring snapshots and removing orphans to the catalog or to another engine
    #[arg(long)]
    pub(crate) no_maintenance: bool,
    /// Stop a table instead of adding more than this many records to its error table [default: no limit]
    #[arg(long, value_name = "N")]
    pub(crate) max_errors: Option<u64>,
    /// Add records to the error table even if they indicate an incorrect setup
    #[arg(long)]
    pub(crate) accept_errors: bool,
    /// Whether the command is `retry-errors`.
    #[arg(skip)]
    pub(crate) retry_errors: bool,
    /// Serve a read-only Iceberg REST catalog, without authentication
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) catalog: Option<String>,
    /// Serve Prometheus metrics at /metrics
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) metrics: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table, value_name = "FORMAT")]
    pub(crate) output: Format,
    /// Same as --output json
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text
    Table,
    /// One JSON document
    Json,
}

#[derive(Debug, Clone, Copy, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ModeName {
    /// Every record is a row
    Append,
    /// A record replaces the row with its key, and a tombstone deletes it
    Upsert,
    /// Records are Debezium's change events
    Debezium,
}

impl From<ModeName> for Mode {
    fn from(name: ModeName) -> Mode {
        match name {
            ModeName::Append => Mode::Append,
            ModeName::Upsert => Mode::Upsert,
            ModeName::Debezium => Mode::Debezium,
        }
    }
}
