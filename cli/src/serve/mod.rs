//! `caudal serve`: runs a broker until a signal stops it.

mod check;
pub(crate) mod dev;
mod log_lines;
mod logging;
mod network;
mod signals;

use std::path::PathBuf;
use std::pin::pin;

use caudal_broker::config::{self, Draft};
use caudal_broker::runtime::host::memory;
use caudal_broker::server::{self, Ready, ServeError};
use rustix::fs::Mode;

use tokio::sync::Notify;

use crate::context::{Context, print};
use crate::failure::{Code, Failure};
use crate::values::{Pair, require_local};
use log_lines::FlushAtEnd;
use logging::LogFormat;

const EXAMPLES: &str = "Examples:
  caudal serve
  caudal serve --seeds 10.0.0.1,10.0.0.2,10.0.0.3
  caudal serve -c broker.toml
  caudal serve --data-dir /var/lib/caudal --set grpc.listen=127.0.0.1:0
  caudal serve --set topic.retention.ms=1d --log-format json
  caudal serve -c broker.toml --check";

/// Run a broker
///
/// Without a configuration file, the broker listens on loopback only and stores its data in ./caudal-data.
/// Once it accepts requests, it prints a line that begins with `ready` on stdout, with the address of the web console.
/// SIGTERM, SIGHUP or Ctrl-C shuts it down gracefully; a second SIGTERM or Ctrl-C stops it immediately.
/// A cluster.key file in the working directory or next to the configuration file enables TLS and authentication.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Configuration file; config/broker.toml lists all settings
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Data directory; same as --set data.dir=DIR
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Seed brokers of the cluster; this broker listens on the address that belongs to its own host
    #[arg(long, value_name = "HOST[:PORT],...")]
    seeds: Option<String>,
    /// Override a setting; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<Pair>,
    /// Admit anyone from the network if there is no cluster key; same as --set security.allow_insecure=true
    #[arg(long, env = "CAUDAL_ALLOW_INSECURE")]
    allow_insecure: bool,
    /// Log format [default: the log.format setting]
    #[arg(long, value_enum, value_name = "FORMAT")]
    log_format: Option<LogFormat>,
    /// Validate the configuration, print each setting with its source, and exit
    #[arg(long)]
    check: bool,
    /// Exit if the data directory is empty and there are no seeds, instead of creating a cluster; the systemd unit passes this
    #[arg(long)]
    require_data: bool,
    /// Create the cluster of a single broker in an empty data directory, and exit
    #[arg(long, conflicts_with_all = ["check", "require_data", "seeds"])]
    init: bool,
}

/// Parts of the names of those options of a store whose values are secret.
const SECRET_OPTIONS: [&str; 7] =
    ["SECRET", "SESSION_TOKEN", "_SAS_", "ACCOUNT_KEY", "ACCESS_KEY=", "MASTER_KEY", "STORAGE_TOKEN"];

/// Other users of the machine can see a command line.
fn check_no_secrets(sets: &[Pair]) -> Result<(), Failure> {
    let options =
        sets.iter().filter(|pair| pair.key == "remote.options").flat_map(|pair| pair.value.split(','));
    for (name, _) in options.filter_map(|option| option.split_once('=')) {
        let name = name.trim().to_ascii_uppercase();
        if SECRET_OPTIONS.iter().any(|part| format!("{name}=").contains(part)) {
            return Err(Failure::usage(format!(
                "--set remote.options would show {name} in the process list: put it in the environment or the configuration file"
            )));
        }
    }
    Ok(())
}

/// Runs the broker until it is stopped.
pub(crate) fn run(context: &Context, args: Args, build: String) -> Result<(), Failure> {
    check_no_secrets(&args.set)?;
    let mut sets: Vec<String> = args.set.iter().map(|pair| format!("{}={}", pair.key, pair.value)).collect();
    sets.extend(args.seeds.iter().map(|seeds| format!("cluster.seeds={seeds}")));
    sets.extend(args.allow_insecure.then(|| "security.allow_insecure=true".to_owned()));
    sets.extend(args.init.then(|| "data.allow_empty=true".to_owned()));
    let mut draft = Draft::load(args.config.as_deref(), &sets).map_err(cannot_start)?;
    if let Some(dir) = &args.data_dir {
        let wrong = |why| Failure::refused(format!("--data-dir {}: {why}", dir.display()));
        draft.set_data_dir(config::folder(dir).map_err(wrong)?);
    }
    require_local("the data directory", &draft.config().data_dir)?;
    if args.check {
        let (config, settings) = draft.finish().map_err(cannot_start)?;
        return check::show(context, &args, &config, settings);
    }
    // Records and users are for no other user of the machine to read.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    memory::give_back_large_blocks();
    memory::limit_heaps();
    let format = args.log_format.unwrap_or_else(|| draft.config().log_format.into());
    let log = logging::start(draft.config().log_level, format)?;
    let _flushed = FlushAtEnd(log.clone());
    let mut stop = pin!(signals::listen(log)?);
    let Some(mut config) = network::wait(&draft, &mut stop)? else { return Ok(()) };
    // A broker with seeds gets its data from the others.
    let needs_init = args.require_data && config.cluster_seeds.is_empty();
    config.data_allow_empty &= !needs_init;
    if let Some(notice) = crate::version::unoptimised() {
        tracing::warn!("{notice}");
    }
    caudal_broker::api::server::set_build(build);

    let is_ready = Notify::new();
    let stop = async {
        tokio::select! {
            () = stop => {}
            () = is_ready.notified(), if args.init => {}
        }
    };
    let stopped = server::run(config, stop, |ready| {
        is_ready.notify_one();
        // The program that started the broker may not read its stdout. That is no reason to stop.
        drop(print(ready_line(&ready).as_bytes()));
    });
    stopped.map_err(|error| match error {
        ServeError::Empty { root } if needs_init => Failure::refused(format!(
            "the data directory {} belongs to no cluster, and there are no seeds: mount its disk. For the first start of a \
             single broker, run this command once with --init instead of --require-data, as the same user",
            root.display()
        )),
        error => failure(error),
    })
}

fn failure(error: ServeError) -> Failure {
    match error {
        ServeError::Disk(_) => Failure::new(Code::Disk, error.to_string()).caused_by(error),
        ServeError::Panicked { .. } => Failure::new(Code::Panicked, error.to_string()).caused_by(error),
        error => cannot_start(error),
    }
}

fn cannot_start(error: impl std::error::Error + Send + Sync + 'static) -> Failure {
    Failure::refused(error.to_string()).caused_by(error)
}

fn ready_line(ready: &Ready) -> String {
    let Ready { grpc, peer, http, kafka, kinesis, registry, console, node, cluster } = ready;
    let kafka = kafka.as_ref().map(|kafka| format!(" kafka={kafka}")).unwrap_or_default();
    let kinesis = kinesis.as_ref().map(|kinesis| format!(" kinesis={kinesis}")).unwrap_or_default();
    let registry = registry.as_ref().map(|registry| format!(" registry={registry}")).unwrap_or_default();
    let console = console.as_ref().map(|url| format!(" console={url}")).unwrap_or_default();
    format!(
        "ready grpc={grpc} peer={peer} http={http} node={node} cluster={cluster}{kafka}{console}{kinesis}{registry}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unit_restarts_after_a_panic_and_not_after_a_failed_disk() {
        let unit = include_str!("../../../config/caudal.service");
        assert!(unit.contains("\nRestart=on-failure\n"));
        let prevented = unit.lines().find_map(|line| line.strip_prefix("RestartPreventExitStatus=")).unwrap();
        let restarts = |error| {
            let code = failure(error).code() as u8;
            code != 0 && !prevented.split(' ').any(|one| one.parse() == Ok(code))
        };
        assert!(restarts(ServeError::Panicked { thread: "shard 0".to_owned() }));
        let source = std::io::Error::other("a bad sector");
        assert!(!restarts(ServeError::Disk(caudal_broker::log::Fatal { what: "sync".to_owned(), source })));
    }

    #[test]
    fn the_ready_line_is_what_scripts_wait_for() {
        let ready = Ready {
            grpc: "127.0.0.1:40000".to_owned(),
            peer: "off".to_owned(),
            http: "off".to_owned(),
            kafka: None,
            kinesis: None,
            registry: None,
            console: None,
            node: 1,
            cluster: "c".to_owned(),
        };
        assert_eq!(ready_line(&ready), "ready grpc=127.0.0.1:40000 peer=off http=off node=1 cluster=c\n");
        let (kafka, console) = (Some("127.0.0.1:9092".to_owned()), Some("http://h:1/ui/".to_owned()));
        let ready = Ready { kafka, console, ..ready };
        assert!(
            ready_line(&ready).ends_with(" cluster=c kafka=127.0.0.1:9092 console=http://h:1/ui/\n"),
            "fields are added at the end"
        );
    }
}
