//! The command line: global flags and commands. The flags of each command are in its own file.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::FalseyValueParser;
use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};

use crate::values::parse_duration;
use crate::{
    access, backup, bench, cluster, completions, consume, group, log, migrate, produce, queue, remote,
    security, serve, topic, transaction, user,
};

const EXAMPLES: &str = "Examples:
  caudal serve
  caudal dev --topic orders -- pytest
  caudal topic create flights -p 12
  cat flights.csv | caudal produce flights
  caudal consume flights -o start -n 10
For help on a command, add --help: caudal topic create --help";

/// Caudal, a log-structured message broker, and its command-line tools
#[derive(Debug, Parser)]
#[command(name = "caudal", version, about, after_help = EXAMPLES)]
#[command(max_term_width = 110)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The last line of every help page except the top-level one.
const GLOBAL_OPTIONS: &str =
    "Global options such as --brokers, --profile and --json are listed by `caudal --help`.";

/// Lists the global options only in the top-level help. Every command still accepts them.
pub(crate) fn with_short_help(program: clap::Command) -> clap::Command {
    let global = program.get_arguments().filter(|arg| arg.is_global_set());
    let hidden: Vec<clap::Arg> = global.map(|arg| arg.clone().hide(true)).collect();
    // A command that has its own copy of a global option passes that copy on to its subcommands.
    program.mut_subcommands(|command| with_footer(command.args(&hidden)))
}

fn with_footer(command: clap::Command) -> clap::Command {
    // Every run does this for every command. A conversion to `String` would scan each text for escape sequences.
    let mut footer = command.get_after_help().cloned().unwrap_or_default();
    footer.push_str("\n\n");
    footer.push_str(GLOBAL_OPTIONS);
    command.after_help(footer).mut_subcommands(with_footer)
}

/// Flags that stand before or after the verb.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Bootstrap brokers; one reachable broker is enough [env: CAUDAL_BROKERS] [default: 127.0.0.1:7171]
    #[arg(short, long, global = true, value_name = "HOST[:PORT][,…]")]
    pub(crate) brokers: Option<String>,
    /// Connect only to the bootstrap brokers, which pass calls to the others [env: CAUDAL_ONE_ADDRESS]
    #[arg(long, global = true, env = "CAUDAL_ONE_ADDRESS", hide_env = true, value_parser = FalseyValueParser::new())]
    pub(crate) one_address: bool,
    /// Use the brokers and credentials of [profile.NAME] in ~/.config/caudal/config.toml [env: CAUDAL_PROFILE]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) profile: Option<String>,
    /// Authenticate as the operator with this key [default: cluster.key in the working directory or /etc/caudal,
    /// unless other credentials are configured]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cluster_key: Option<PathBuf>,
    /// Do not look for cluster.key [env: CAUDAL_NO_CLUSTER_KEY]
    #[arg(long, global = true, conflicts_with = "cluster_key")]
    pub(crate) no_cluster_key: bool,
    /// Timeout for each request, including retries [default: 10s]
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) timeout: Option<Duration>,
    /// Output format
    #[arg(long, global = true, value_enum, default_value_t = Form::Table, value_name = "FORMAT")]
    pub(crate) output: Form,
    /// Same as --output json
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Print more details on stderr, including the causes of an error
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub(crate) verbose: u8,
    /// Print only errors, and warnings of skipped or incomplete work, on stderr
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
}

/// The form of a command's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Form {
    /// Human-readable tables
    Table,
    /// One JSON document per command
    Json,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Serve(serve::Args),
    Dev(serve::dev::Args),
    #[command(alias = "topics")]
    Topic(topic::Args),
    Cluster(cluster::Args),
    Produce(Box<produce::Args>),
    Consume(Box<consume::Args>),
    Get(consume::get::Args),
    #[command(alias = "groups")]
    Group(group::Args),
    #[command(alias = "queues")]
    Queue(queue::Args),
    #[command(alias = "schemas")]
    Schema(crate::schema::Args),
    #[command(alias = "transactions")]
    Transaction(transaction::Args),
    Migrate(migrate::Args),
    Security(security::Args),
    #[command(alias = "users")]
    User(user::Args),
    #[command(aliases = ["acl", "acls"])]
    Access(access::Args),
    Backup(backup::Args),
    Remote(remote::Args),
    Log(log::Args),
    Bench(bench::Args),
    Completions(completions::Args),
}
