//! `caudal migrate`: copies topics and group offsets from Kafka.

mod acls;
mod dry_run;
mod finish;
mod metrics;
mod progress;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use caudal_client::{Client, ClientConfig, Profile};
use caudal_display::size::show_size;
use caudal_transfer::migrate::{CaudalSource, Error, Event, Migration, Options, Selection, Summary};
use clap::Subcommand;
use serde::Serialize;

use self::metrics::Metrics;
use self::progress::Reporter;
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::values::{parse_duration, with_port};
use crate::{clock, glob};

const EXAMPLES: &str = "Examples:
  caudal migrate --from kafka-1:9092 --dry-run
  caudal migrate --from kafka-1:9093 --source-config client.properties --topic 'orders*'
  caudal migrate --from kafka-1:9092 --from-registry http://registry:8081
  caudal migrate --from main-1:9092 --source-profile main --users --queues --metrics 127.0.0.1:9172
  caudal migrate acls --from kafka-1:9093 --source-config client.properties
  caudal migrate finish --from kafka-1:9092";

/// How long `--once` waits for open transactions by default.
const ONCE_WAIT: Duration = Duration::from_secs(10);

/// Copy topics and consumer groups from Kafka with the same offsets, and keep following it
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, subcommand_negates_reqs = true)]
#[command(mut_arg("from", |from| from.required(true)))]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// Replication factor of new topics [default: the source's, rounded to 1, 3 or 5]
    #[arg(long, value_name = "N")]
    replicas: Option<i32>,
    /// List what would be copied and what cannot be, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Exit after copying what the source contains now
    #[arg(long, conflicts_with = "dry_run")]
    once: bool,
    /// With --once, how long group and queue positions wait for open transactions [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "once")]
    wait: Option<Duration>,
    /// Serve Prometheus metrics at this address, and keep running even if every topic has failed
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["dry_run", "once"])]
    metrics: Option<String>,
    #[command(subcommand)]
    subcommand: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    Finish(Box<finish::Args>),
    Acls(acls::Args),
}

/// The flags that name the source and its topics.
#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
struct Source {
    /// Bootstrap brokers of the source: Kafka 2.1 or later, or a Kafka-compatible broker
    #[arg(long, value_name = "HOST:PORT[,…]", value_delimiter = ',')]
    from: Vec<String>,
    /// Also copy this schema registry with its ids, and the topics' validation settings
    #[arg(long, value_name = "URL")]
    from_registry: Option<String>,
    /// Kafka properties file with the source's TLS and SASL settings
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Only topics that match this pattern; can be repeated [default: all]
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    topic: Vec<String>,
    /// Omit topics that match this pattern; can be repeated
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Continue a compacted topic even if the source may have removed tombstones before they were copied
    #[arg(long)]
    allow_stale_keys: bool,
    /// Enable tiered storage, with the same local retention, for the topics that have it on the source
    #[arg(long)]
    tiered_storage: bool,
    /// From a Caudal source, also copy users and ACLs, including deletions and revocations
    #[arg(long)]
    users: bool,
    /// From a Caudal source, also copy queues and their positions
    #[arg(long)]
    queues: bool,
    /// From a Caudal source, also copy schemas and validation settings
    #[arg(long, conflicts_with = "from_registry")]
    schemas: bool,
    /// For --users, --queues, --schemas and Kinesis streams, the profile with the source's gRPC brokers and credentials
    #[arg(long, value_name = "NAME")]
    source_profile: Option<String>,
    /// For --users, --queues, --schemas and Kinesis streams, the source's gRPC brokers [default: those of --source-profile]
    #[arg(long, value_name = "HOST[:PORT][,…]")]
    source_brokers: Option<String>,
}

impl Source {
    fn selection(&self) -> Selection {
        let (included, excluded) = (self.topic.clone(), self.exclude.clone());
        Box::new(move |name| {
            let matches = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, name));
            (included.is_empty() || matches(&included)) && !matches(&excluded)
        })
    }

    /// Connects to the source's gRPC port. The environment and the cluster key belong to the target, and are not used.
    async fn caudal(&self, context: &Context) -> Result<Option<CaudalSource>, Failure> {
        if !self.users
            && !self.queues
            && !self.schemas
            && self.source_profile.is_none()
            && self.source_brokers.is_none()
        {
            return Ok(None);
        }
        let profile = self.source_profile.as_deref().map(Profile::named).transpose()?.unwrap_or_default();
        let Some(brokers) = self.source_brokers.as_deref().or(profile.brokers()) else {
            return Err(Failure::usage(
                "--schemas, --users and --queues need the gRPC address of a Caudal source: pass --source-profile or --source-brokers",
            ));
        };
        let mut config = context.config.clone();
        config.brokers =
            ClientConfig::new(brokers).brokers.iter().map(|address| with_port(address)).collect();
        let client =
            Client::from_profile(profile).config(config).connect().await.map_err(Error::CaudalSource)?;
        Ok(Some(CaudalSource { client, users: self.users, queues: self.queues, schemas: self.schemas }))
    }

    async fn connect(
        self,
        context: &Context,
        replicas: Option<i32>,
        metrics: Option<Metrics>,
    ) -> Result<Arc<Migration>, Failure> {
        let reporter = Reporter::new(context);
        let options = Options {
            selection: self.selection(),
            caudal: self.caudal(context).await?,
            source: self.from,
            registry: self.from_registry,
            properties: self.source_config,
            replicas,
            allow_stale_keys: self.allow_stale_keys,
            tiered_storage: self.tiered_storage,
            clock: clock::wall_ms,
            report: Box::new(move |event| {
                if let (Some(metrics), Event::Progress(progress)) = (&metrics, &event) {
                    metrics.update(progress);
                }
                reporter.report(event);
            }),
        };
        Ok(Migration::connect(context.connect().await?, options).await?)
    }
}

#[derive(Serialize)]
struct Document {
    topics: usize,
    partitions: usize,
    records: u64,
    bytes: u64,
    groups: usize,
    errors: Vec<String>,
}

/// Runs `migrate` or one of its subcommands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    if let Some(command) = args.subcommand {
        // Ignoring `--topic` or `--dry-run` here would change more than the user intends.
        let has_values = args.replicas.is_some() || args.wait.is_some() || args.metrics.is_some();
        if args.source != Source::default() || has_values || args.dry_run || args.once {
            let word = if matches!(command, Command::Acls(_)) { "acls" } else { "finish" };
            return Err(Failure::usage(format!(
                "the options of `caudal migrate {word}` must follow the word {word}"
            )));
        }
        return match command {
            Command::Finish(finish) => finish::run(context, *finish).await,
            Command::Acls(acls) => acls::run(context, acls).await,
        };
    }
    let metrics = match &args.metrics {
        Some(address) => Some(Metrics::serve(context, address).await?),
        None => None,
    };
    let migration = args.source.connect(context, args.replicas, metrics).await?;
    if args.dry_run {
        return dry_run::show(context, migration.dry_run().await?);
    }
    let summary = if args.once {
        migration.copy_once(args.wait.unwrap_or(ONCE_WAIT)).await
    } else {
        migration.follow(args.metrics.is_some()).await
    };
    drop(migration);
    let Summary { progress, groups, errors } = summary?;
    if context.json {
        context.print_json(&Document {
            topics: progress.topics,
            partitions: progress.partitions,
            records: progress.records,
            bytes: progress.bytes,
            groups,
            errors: errors.iter().map(Error::to_string).collect(),
        })?;
    } else if progress.topics > 0 {
        let line = format!(
            "copied {} ({}) of {}, and the offsets of {}\n",
            counted(progress.records, "record"),
            show_size(progress.bytes),
            counted(progress.topics as u64, "topic"),
            counted(groups as u64, "group"),
        );
        print(line.as_bytes())?;
    }
    fail_with(errors, progress.partitions > progress.waiting)
}

/// Prints all errors, and fails if there are any.
fn fail_with(mut errors: Vec<Error>, has_successes: bool) -> Result<(), Failure> {
    let Some(last) = errors.pop() else { return Ok(()) };
    for error in errors {
        tell(&format!("error: {error}"));
    }
    Err(if has_successes { Failure::new(Code::Partly, last.to_string()) } else { last.into() })
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Target(error) => Failure::from(error).about("target"),
            Error::CaudalSource(error) => Failure::from(error).about("source"),
            error if error.is_transient() => Failure::new(Code::Unreachable, error.to_string()),
            error => Failure::refused(error.to_string()),
        }
    }
}
