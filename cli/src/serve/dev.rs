//! `caudal dev`: a throw-away cluster in this process, for development and tests.

mod brokers;
mod command;
mod contents;
mod directory;
mod environment;
mod schemas;

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use caudal_broker::runtime::host::memory;
use caudal_broker::server::Ready;
use caudal_display::escape::shell_word;
use serde_json::json;
use tokio::sync::oneshot;

use self::brokers::{Brokers, Plan};
use self::contents::{ConfigFlag, QueueFlag, TopicFlag, Topics};
use self::directory::Directory;
use self::environment::Environment;
use self::schemas::SchemaFlag;
use super::log_lines::FlushAtEnd;
use super::logging;
use crate::args::{Form, Global};
use crate::context::{print, tell};
use crate::failure::{Code, Failure};
use crate::signals::EndSignals;
use crate::threads;
use crate::values::Pair;

const EXAMPLES: &str = "Examples:
  caudal dev
  caudal dev --topic orders:6 -- cargo test
  caudal dev --topic-file topics.toml -- cargo test
  caudal dev -n 3 --queue jobs=tasks:failed -- pytest
  caudal dev --topic users --topic-config users:cleanup.policy=compact --schema users-value=user.avsc
  caudal dev --free-ports --json --until-stdin-closes";

/// Run a throw-away cluster with every listener, for development and tests
///
/// With a command, the cluster uses free ports, and the command finds it in CAUDAL_BROKERS, KAFKA_BOOTSTRAP_SERVERS,
/// SCHEMA_REGISTRY_URL, PUBSUB_EMULATOR_HOST and AWS_ENDPOINT_URL. The exit code is the command's.
/// Without one, it uses the default ports and runs until Ctrl-C. Its data is deleted when it exits.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Number of brokers
    #[arg(short, long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: u8,
    /// Create a topic; can be repeated
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS]", value_delimiter = ',')]
    topics: Vec<TopicFlag>,
    /// Create the topics and queues of a file for `caudal topic apply`, with no more replicas than there are brokers
    #[arg(long, value_name = "FILE")]
    topic_file: Option<PathBuf>,
    /// Give a setting to a topic of --topic, --topic-file or --queue; can be repeated
    #[arg(long = "topic-config", value_name = "TOPIC:KEY=VALUE")]
    topic_configs: Vec<ConfigFlag>,
    /// Register a schema; TYPE is avro, protobuf or json, and is usually detected; can be repeated
    #[arg(long = "schema", value_name = "SUBJECT=[TYPE:]FILE")]
    schemas: Vec<SchemaFlag>,
    /// Create a queue that retries without delay, and its topics; can be repeated
    #[arg(long = "queue", value_name = "NAME=TOPIC[:DEAD_LETTER_TOPIC]")]
    queues: Vec<QueueFlag>,
    /// Override a broker setting; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<Pair>,
    /// Use free ports, as with a command
    #[arg(long)]
    free_ports: bool,
    /// Pass this environment variable to the command unchanged; can be repeated
    #[arg(long, value_name = "NAME", requires = "command")]
    keep_env: Vec<String>,
    /// Exit when stdin is closed, so that the cluster cannot outlive the program that has started it
    #[arg(long, conflicts_with = "command")]
    until_stdin_closes: bool,
    /// The command to run when the cluster is ready
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(crate) fn run(global: &Global, args: &Args, build: String) -> Result<ExitCode, Failure> {
    if global.brokers.is_some() {
        return Err(Failure::usage(
            "--brokers names an existing cluster: for the number of brokers, use -n N",
        ));
    }
    if global.profile.is_some() || global.cluster_key.is_some() {
        return Err(Failure::usage(
            "a development cluster has no security: omit --profile and --cluster-key",
        ));
    }
    let topics = Topics::new(args)?;
    caudal_broker::api::server::set_build(build);
    memory::limit_heaps();
    let runtime = threads::runtime()?;
    let outcome = runtime.block_on(serve(global, args, &topics));
    runtime.shutdown_background();
    // Scripts must be able to tell the cluster's failure from the command's.
    outcome.map_err(|failure| match failure.code() {
        Code::Usage | Code::Interrupted | Code::CannotRun | Code::CommandNotFound => failure,
        _ if args.command.is_empty() => failure,
        _ => failure.with_code(Code::DevCluster),
    })
}

async fn serve(global: &Global, args: &Args, topics: &Topics) -> Result<ExitCode, Failure> {
    let mut signals = EndSignals::listen()?;
    let directory = Directory::create()?;
    let plan = Plan::new(args, directory.path(), topics.has_tiered())?;
    let config = plan.first();
    let log = FlushAtEnd(logging::start(config.log_level, config.log_format.into())?);
    let mut brokers = Brokers::start(plan)?;
    let outcome = async {
        let ready = tokio::select! {
            ready = prepare(&mut brokers, args, topics) => ready?,
            () = signals.next() => return Err(Failure::interrupted()),
        };
        let environment = Environment::new(&ready, directory.path());
        announce(global, args, &ready, &environment)?;
        match args.command.split_first() {
            Some(words) => {
                command::run(words, &environment, &args.keep_env, &mut brokers, &mut signals).await
            }
            None => tokio::select! {
                failure = brokers.failure() => Err(failure),
                closed = stdin_closes(), if args.until_stdin_closes => closed.map(|()| ExitCode::SUCCESS),
                () = signals.next() => Ok(ExitCode::SUCCESS),
            },
        }
    };
    let outcome = outcome.await;
    // The brokers would warn of each other's absence.
    log.0.mute(true);
    brokers.stop().await;
    directory.remove()?;
    outcome
}

async fn prepare(brokers: &mut Brokers, args: &Args, topics: &Topics) -> Result<Vec<Ready>, Failure> {
    let ready = brokers.ready().await?;
    tokio::select! {
        created = contents::create(&ready, args, topics) => created.map(|()| ready.clone()),
        failure = brokers.failure() => Err(failure),
    }
}

/// With a command, stdout belongs to it.
fn announce(global: &Global, args: &Args, ready: &[Ready], environment: &Environment) -> Result<(), Failure> {
    let lines = if global.json || global.output == Form::Json {
        let broker = |Ready { node, grpc, kafka, registry, kinesis, http, console, .. }: &Ready| json!({"node": node, "grpc": grpc, "kafka": kafka, "registry": registry, "kinesis": kinesis, "http": http, "console": console});
        let brokers: Vec<_> = ready.iter().map(broker).collect();
        vec![
            json!({"cluster_id": ready[0].cluster, "brokers": brokers, "env": environment.addresses()})
                .to_string(),
        ]
    } else {
        let mut lines: Vec<_> = ready.iter().map(|it| super::ready_line(it).trim_end().to_owned()).collect();
        let exports = environment
            .addresses()
            .into_iter()
            .map(|(name, value)| format!("export {name}={}", shell_word(value)));
        lines.extend(exports.filter(|_| args.command.is_empty()));
        lines
    };
    match args.command.is_empty() {
        true => return print((lines.join("\n") + "\n").as_bytes()),
        false => lines.iter().filter(|_| !global.quiet).for_each(|line| tell(line)),
    }
    Ok(())
}

async fn stdin_closes() -> Result<(), Failure> {
    let (sender, closed) = oneshot::channel::<()>();
    threads::detach("stdin", move || drop((io::copy(&mut io::stdin(), &mut io::sink()), sender)))?;
    drop(closed.await);
    Ok(())
}
