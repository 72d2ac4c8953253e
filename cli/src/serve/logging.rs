//! The broker's log on stderr. Panics are logged too.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{self, IsTerminal};
use std::panic::PanicHookInfo;

use caudal_broker::config::{LogFormat as ConfiguredFormat, LogLevel};
use clap::ValueEnum;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

use super::log_lines::LogLines;
use crate::failure::Failure;

/// Replaces the configured level, for everything or for single modules: `debug`, `caudal_broker::runtime=debug,warn`.
const VARIABLE: &str = "CAUDAL_LOG";

/// How log lines look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum LogFormat {
    /// Human-readable text
    Text,
    /// One JSON object per line
    Json,
}

impl LogFormat {
    /// The name in the configuration.
    pub(super) fn name(self) -> &'static str {
        match self {
            LogFormat::Text => "text",
            LogFormat::Json => "json",
        }
    }
}

impl From<ConfiguredFormat> for LogFormat {
    fn from(configured: ConfiguredFormat) -> LogFormat {
        match configured {
            ConfiguredFormat::Text => LogFormat::Text,
            ConfiguredFormat::Json => LogFormat::Json,
        }
    }
}

/// Sends the log of this process to stderr. The caller must flush it before the process ends.
pub(super) fn start(level: LogLevel, format: LogFormat) -> Result<LogLines, Failure> {
    let wanted = std::env::var(VARIABLE).ok().filter(|wanted| !wanted.is_empty());
    let filter = filter(wanted.as_deref(), level)?;
    let notice: fn(u64) -> String = match format {
        LogFormat::Json => {
            |missing| serde_json::json!({"level": "WARN", "message": lost(missing)}).to_string()
        }
        LogFormat::Text => |missing| format!("WARN {}", lost(missing)),
    };
    let lines =
        LogLines::start(io::stderr(), notice).map_err(|error| Failure::io("cannot start a thread", error))?;
    // Otherwise the subscriber would report its own errors on stderr, and panic if it cannot.
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .log_internal_errors(false)
        .with_writer(lines.clone());
    let started = match format {
        LogFormat::Json => log.json().flatten_event(true).try_init(),
        LogFormat::Text => {
            let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
            log.with_ansi(!plain && io::stderr().is_terminal()).try_init()
        }
    };
    started.map_err(|error| Failure::refused(format!("cannot initialise logging: {error}")))?;
    std::panic::set_hook(Box::new(log_panic));
    Ok(lines)
}

fn lost(lines: u64) -> String {
    format!("{lines} log lines were dropped: stderr could not be written, or was read too slowly")
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current().name().unwrap_or("(unnamed)").to_owned();
    let trace = Backtrace::capture();
    if trace.status() == BacktraceStatus::Captured {
        tracing::error!("thread {thread}: {panic}\n{trace}");
    } else {
        tracing::error!("thread {thread}: {panic}; set RUST_BACKTRACE=1 for a backtrace");
    }
}

fn filter(wanted: Option<&str>, level: LogLevel) -> Result<EnvFilter, Failure> {
    match wanted {
        Some(wanted) => {
            let refused = |why: String| {
                let levels = "use error, warn, info, debug or trace";
                Failure::refused(format!("{VARIABLE}={wanted}: {why}; {levels}"))
            };
            // The library would take such a word for a module name, and then log nothing.
            if let Some(word) = wanted.split(',').map(str::trim).find(|word| is_no_level(word)) {
                return Err(refused(format!("{word:?} is not a log level")));
            }
            EnvFilter::try_new(by_crate(wanted)).map_err(|error| refused(error.to_string()))
        }
        // Libraries below the broker log only warnings and errors.
        None => EnvFilter::try_new(format!("warn,caudal_broker={level},caudal_cli={level}"))
            .map_err(|error| Failure::refused(format!("log.level={level}: {error}"))),
    }
}

/// Translates the documented names of the broker's parts into those of their crates, which are the targets of log lines.
fn by_crate(directives: &str) -> String {
    let translate = |directive: &str| {
        let Some(path) = directive.strip_prefix("caudal_broker::") else { return directive.to_owned() };
        match path.split([':', '=', '[']).next().unwrap_or_default() {
            "log" | "state" | "node" | "config" | "shard" | "runtime" | "api" | "grpc" | "kafka" | "http" => {
                format!("caudal_broker_{path}")
            }
            "consensus" => format!("caudal_broker_node::{path}"),
            _ => directive.to_owned(),
        }
    };
    directives.split(',').map(str::trim).map(translate).collect::<Vec<_>>().join(",")
}

/// Whether a word is neither a level nor the name of a module.
fn is_no_level(word: &str) -> bool {
    let names_a_part = word.starts_with("caudal") || word.contains(['=', ':', '[']);
    !word.is_empty() && !names_a_part && word.parse::<LevelFilter>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documented_paths_select_the_lines_of_their_crates() {
        use tracing::{Level, enabled};

        let paths = "caudal_broker::runtime::net::peers=debug, caudal_broker::consensus=debug,caudal_broker::server=debug,warn";
        let subscriber =
            tracing_subscriber::fmt().with_env_filter(filter(Some(paths), LogLevel::Info).unwrap());
        tracing::subscriber::with_default(subscriber.finish(), || {
            assert!(enabled!(target: "caudal_broker_runtime::net::peers::link", Level::DEBUG));
            assert!(enabled!(target: "caudal_broker_node::consensus::replica", Level::DEBUG));
            assert!(enabled!(target: "caudal_broker::server::begin", Level::DEBUG));
            assert!(!enabled!(target: "caudal_broker_runtime::disk", Level::INFO));
        });
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter(None, LogLevel::Info).unwrap());
        tracing::subscriber::with_default(subscriber.finish(), || {
            assert!(enabled!(target: "caudal_broker_kafka::connection", Level::INFO));
        });
    }

    #[test]
    fn the_variable_goes_before_the_configuration() {
        assert_eq!(filter(Some("debug"), LogLevel::Info).unwrap().to_string(), "debug");
        let configured = filter(None, LogLevel::Debug).unwrap().to_string();
        assert!(configured.contains("caudal_broker=debug"), "{configured}");
        assert!(filter(Some("caudal_broker=loud"), LogLevel::Info).is_err());
        let verbose = filter(Some("caudal_broker=debug,verbose"), LogLevel::Info).unwrap_err().to_string();
        assert!(verbose.contains("\"verbose\" is not a log level"), "it would log nothing: {verbose}");
        for taken in ["INFO", "off", "caudal_broker", "h2=debug,warn", "warn,"] {
            assert!(filter(Some(taken), LogLevel::Info).is_ok(), "{taken}");
        }
    }
}
