//! What every command needs: how to reach brokers, how much to print, and in which format.

use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use caudal_client::{Client, ClientBuilder, ClientConfig, ErrorKind, Profile};
use serde::Serialize;
use tokio::sync::OnceCell;

use crate::args::{Form, Global};
use crate::cluster_key::{self, KeySource};
use crate::escape::{escaped, for_terminal};
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{parse_duration, with_port};
use crate::warnings;

/// The default address of a broker.
const BROKERS_DEFAULT: &str = "127.0.0.1:7171";

/// The default time for one request.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The global flags, resolved.
#[derive(Debug, Clone)]
pub(crate) struct Context {
    /// How to reach a cluster and log in.
    pub(crate) client: ClientBuilder,
    /// The brokers and timeouts of `client`.
    pub(crate) config: ClientConfig,
    /// The named profile, or else the environment's.
    pub(crate) profile: Profile,
    pub(crate) key: Option<KeySource>,
    /// The value of `--cluster-key`.
    pub(crate) key_flag: Option<PathBuf>,
    /// One JSON document instead of tables.
    pub(crate) json: bool,
    /// More on stderr.
    pub(crate) verbose: bool,
    /// Only errors on stderr.
    pub(crate) quiet: bool,
    pub(crate) shared_client: Arc<OnceCell<Client>>,
}

impl Context {
    /// Resolves the global flags. A flag has priority over the profile, and the profile over the environment.
    pub(crate) fn new(global: &Global) -> Result<Context, Failure> {
        let profile = match &global.profile {
            Some(name) => Profile::named(name)?,
            None => Profile::from_env()?,
        };
        let environment = std::env::var("CAUDAL_BROKERS").ok().filter(|brokers| !brokers.is_empty());
        let brokers = global.brokers.as_deref().or(profile.brokers()).or(environment.as_deref());
        let in_profile = profile.timeout().map(parse_duration).transpose();
        let in_profile = in_profile
            .map_err(|error| Failure::refused(format!("invalid timeout in the profile: {error}")))?;
        let timeout = global.timeout.or(in_profile).unwrap_or(TIMEOUT_DEFAULT);
        if timeout.is_zero() {
            return Err(Failure::usage("--timeout must be greater than 0, such as 10s"));
        }
        let mut config = ClientConfig::new(brokers.unwrap_or(BROKERS_DEFAULT));
        config.brokers = config.brokers.iter().map(|address| with_port(address)).collect();
        config.one_address = global.one_address;
        config.request_timeout = timeout;
        config.connect_timeout = timeout.min(config.connect_timeout);
        config.client_id = concat!("caudal-cli/", env!("CARGO_PKG_VERSION")).to_owned();
        let key = KeySource::find(global, &profile);
        let client = Client::from_profile(profile.clone()).config(config.clone());
        let is_operator = global.cluster_key.is_some() || !profile.has_login();
        let has_authority = profile.authority().is_some() || profile.authority_file().is_some();
        let client = match &key {
            Some(KeySource::File(path)) if is_operator => client.cluster_key_file(path),
            Some(KeySource::Text(text)) if is_operator => client.cluster_key(text.expose()),
            // Beside another login the key only verifies the brokers. A command that needs more of it says what is wrong.
            Some(key) if !has_authority => match key.read() {
                Ok(key) => client.authority(cluster_key::hashes(&key)),
                Err(_) => client,
            },
            _ => client,
        };
        Ok(Context {
            client,
            config,
            profile,
            key,
            key_flag: global.cluster_key.clone(),
            json: global.json || global.output == Form::Json,
            verbose: global.verbose > 0,
            quiet: global.quiet,
            shared_client: Arc::default(),
        })
    }

    /// Connects to the cluster.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        if !self.quiet {
            warnings::show();
        }
        let client = self.client.clone().connect().await.map_err(|error| {
            if error.kind() == ErrorKind::Unreachable && self.config.brokers == [BROKERS_DEFAULT] {
                return Failure::from(error)
                    .about("using the default broker (pass -b HOST or --profile NAME for another)");
            }
            let is_refused = error.kind() == ErrorKind::Denied;
            match self
                .key
                .as_ref()
                .filter(|_| is_refused && self.key_flag.is_none() && !self.profile.has_login())
            {
                Some(key) => Failure::from(error)
                    .about(format_args!("using {key} (pass --no-cluster-key to ignore it)")),
                None => error.into(),
            }
        })?;
        self.detail(&format!("connected using bootstrap brokers {}", self.config.brokers.join(", ")));
        Ok(client)
    }

    /// One client for all parts of a long-running command. A client learns of new brokers only from metadata, so a separate one
    /// that only looks up schemas would depend on the brokers that existed when the command started.
    pub(crate) async fn shared_client(&self) -> Result<Client, Failure> {
        self.shared_client.get_or_try_init(|| self.connect()).await.cloned()
    }

    /// Prints a line on stderr, unless `-q` is set.
    pub(crate) fn note(&self, line: &str) {
        if !self.quiet {
            tell(line);
        }
    }

    /// Prints a line on stderr if `-v` is set.
    pub(crate) fn detail(&self, line: &str) {
        if self.verbose {
            tell(line);
        }
    }

    /// Prints the one JSON document of a command.
    pub(crate) fn print_json(&self, document: &impl Serialize) -> Result<(), Failure> {
        let mut text = serde_json::to_vec_pretty(document)
            .map_err(|error| Failure::refused(format!("cannot encode the output as JSON: {error}")))?;
        text.push(b'\n');
        print(&text)
    }

    /// Prints a table on stdout.
    pub(crate) fn print_table(&self, table: &Table) -> Result<(), Failure> {
        print(table.render().as_bytes())
    }
}

pub(crate) static STDOUT_IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());

/// Writes to stdout and flushes. Control characters are escaped for a terminal, but not for a pipe or a file.
pub(crate) fn print(bytes: &[u8]) -> Result<(), Failure> {
    if *STDOUT_IS_TERMINAL { print_exact(for_terminal(bytes).as_bytes()) } else { print_exact(bytes) }
}

/// For formatted records: their fields are already escaped, and the user's own format may contain colours.
pub(crate) fn print_exact(bytes: &[u8]) -> Result<(), Failure> {
    let mut stdout = io::stdout().lock();
    stdout
        .write_all(bytes)
        .and_then(|()| stdout.flush())
        .map_err(|error| Failure::io("cannot write to stdout", error))
}

/// Prints a line on stderr. If nothing reads stderr any more (`2>&1 | head`), the command continues all the same.
pub(crate) fn tell(line: &str) {
    let _ = writeln!(io::stderr(), "{}", escaped(line));
}

/// Whether progress may be shown: stderr is a terminal, and the user has not asked for plain text.
pub(crate) fn may_animate() -> bool {
    let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    !plain && io::stdout().is_terminal() && io::stderr().is_terminal()
}
