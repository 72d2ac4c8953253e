//! A broker as a process: `caudal serve` on a directory, to start, kill and stop.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tonic::transport::Channel;

use crate::cli::{self, Cli};
use crate::cluster_key::KeyFile;
use crate::fixture::Shared;
use crate::port::Port;
use crate::process::{self, Process, Signal};
use crate::{usable, wait};

/// A broker. Dropping it kills it, and prints the end of its log if the test has failed. It dereferences to a [`Cli`] for it.
pub struct Broker {
    process: Process,
    data: PathBuf,
    launcher: Cli,
    settings: Vec<String>,
    ready: BTreeMap<String, String>,
    cli: Cli,
    /// Keeps its gRPC port for a restart.
    port: Port,
    /// If a fixture started it: its directory and key, and its peer port.
    fixture: Option<(Arc<Shared>, Port)>,
}

impl Deref for Broker {
    type Target = Cli;

    fn deref(&self) -> &Cli {
        &self.cli
    }
}

impl Broker {
    /// Starts a broker on a directory that the test has prepared, and waits until it is ready. For a new directory, use
    /// [`Fixture`](crate::Fixture). `settings` are `KEY=VALUE`. Its log is the file `data` with the extension `log`.
    pub fn start(data: &Path, settings: &[&str]) -> io::Result<Broker> {
        Broker::start_through(&Cli::offline(), data, settings)
    }

    /// The same, with the environment and the wrapper of `launcher`.
    pub fn start_through(launcher: &Cli, data: &Path, settings: &[&str]) -> io::Result<Broker> {
        let mut broker = Broker::spawn(launcher, data.to_owned(), owned(settings), None)?;
        broker.wait_until_ready()?;
        Ok(broker)
    }

    pub(crate) fn spawn(
        launcher: &Cli,
        data: PathBuf,
        settings: Vec<String>,
        fixture: Option<(Arc<Shared>, Port)>,
    ) -> io::Result<Broker> {
        let port = Port::reserve()?;
        let process = launch(launcher, &data, &port.address(), &settings)?;
        let (launcher, cli) = (launcher.clone(), Cli::offline());
        Ok(Broker { process, data, launcher, settings, ready: BTreeMap::new(), cli, port, fixture })
    }

    /// Starts it again after it has exited, and does not wait. The settings may name another gRPC address.
    pub fn respawn(&mut self) -> io::Result<()> {
        assert!(!self.is_running(), "the broker is still running");
        let address = self.ready.get("grpc").cloned().unwrap_or_else(|| self.port.address());
        self.process = launch(&self.launcher, &self.data, &address, &self.settings)?;
        Ok(())
    }

    /// Waits for its ready line. Fails if it exits instead.
    pub fn wait_until_ready(&mut self) -> io::Result<()> {
        let line = self.process.lines().next().unwrap_or_default();
        let Some(fields) = ready_fields(&line) else {
            let (status, log) = (self.kill()?, self.log());
            return Err(io::Error::other(format!(
                "the broker {} printed {line:?}, then {status}; its log:\n{log}",
                cli::binary().display()
            )));
        };
        self.ready = fields;
        let key_file = self.settings.iter().rev().find_map(|setting| setting.strip_prefix("security.key="));
        let cli = Cli::offline().at(self.address());
        self.cli = key_file.map_or_else(|| cli.clone(), |file| cli.with_key(Path::new(file)));
        Ok(())
    }

    /// For a single broker: see [`Cluster::wait_until_usable`](crate::Cluster::wait_until_usable).
    pub fn wait_until_usable(&self) {
        usable::wait_for(&[self]);
    }

    /// HOST:PORT of its gRPC listener.
    pub fn address(&self) -> &str {
        self.ready.get("grpc").map_or("", String::as_str)
    }

    /// `http://HOST:PORT` of its gRPC listener.
    pub fn uri(&self) -> String {
        format!("http://{}", self.address())
    }

    /// A gRPC connection, as the operator if a secured fixture started it. It is opened with the first request.
    pub fn channel(&self) -> Channel {
        match self.try_key() {
            Some(key) => key.operator(self.address()),
            None => Channel::from_shared(self.uri()).expect("an address is a URI").connect_lazy(),
        }
    }

    /// A field of the line it printed when it was ready: `grpc`, `node`, `cluster`, …
    pub fn ready(&self, field: &str) -> Option<&str> {
        self.ready.get(field).map(String::as_str)
    }

    /// What it has printed on standard output since its last start.
    pub fn stdout(&self) -> String {
        self.process.stdout()
    }

    /// Its node id.
    pub fn node(&self) -> i32 {
        self.ready("node").and_then(|node| node.parse().ok()).expect("the ready line has the node id")
    }

    /// The cluster key, if a secured fixture started it.
    pub fn key(&self) -> &KeyFile {
        self.try_key().expect("the fixture is secured")
    }

    pub(crate) fn try_key(&self) -> Option<&KeyFile> {
        self.fixture.as_ref()?.0.key.as_ref()
    }

    /// A path alongside its data directory, for the test's own files.
    pub fn path(&self, name: &str) -> PathBuf {
        self.data.with_file_name(name)
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Whether it has not exited. A paused broker is running.
    pub fn is_running(&self) -> bool {
        self.process.is_running()
    }

    /// The bytes of memory that are its own: without mapped files. 0 when it is gone.
    pub fn memory(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        let anonymous = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
        let kibibytes = anonymous.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
        kibibytes.map_or(0, |n| n * 1024)
    }

    /// Its data folder.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// `kill -9`, and waits until it is gone. The page cache stays: this is a crash of the process, not of the power.
    pub fn kill(&mut self) -> io::Result<ExitStatus> {
        self.signal(Signal::KILL)?;
        self.wait()
    }

    /// Shuts it down gracefully (SIGTERM), and waits until it has exited.
    pub fn stop(&mut self) -> io::Result<ExitStatus> {
        self.terminate()?;
        self.wait()
    }

    /// Sends SIGTERM and does not wait.
    pub fn terminate(&self) -> io::Result<()> {
        self.signal(Signal::TERM)
    }

    /// Sends SIGSTOP, and waits until it has stopped.
    pub fn pause(&self) -> io::Result<()> {
        self.signal(Signal::STOP)
    }

    /// Sends SIGCONT.
    pub fn go_on(&self) -> io::Result<()> {
        self.signal(Signal::CONT)
    }

    /// Sends a signal, unless it has exited.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        self.process.signal(signal);
        Ok(())
    }

    /// Waits until it has exited.
    #[track_caller]
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        Ok(self.process.wait())
    }

    /// Starts it again on the same directory and the same port, after it has exited. Waits until it is ready.
    pub fn restart(&mut self) -> io::Result<()> {
        self.respawn()?;
        self.wait_until_ready()
    }

    /// The same with more settings, which override the earlier ones.
    pub fn restart_with(&mut self, settings: &[&str]) -> io::Result<()> {
        self.settings.extend(owned(settings));
        self.restart()
    }

    /// Starts it and kills it after a while, ready or not. Then [`restart`](Broker::restart).
    pub fn restart_and_kill(&mut self, after: Duration) -> io::Result<()> {
        self.respawn()?;
        wait::pause(after);
        self.kill().map(drop)
    }

    /// What it has logged, over all its starts.
    pub fn log(&self) -> String {
        std::fs::read_to_string(log_path(&self.data)).unwrap_or_default()
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- log of the broker in {}\n{}", self.data.display(), process::tail(&self.log()));
        }
    }
}

fn owned(settings: &[&str]) -> Vec<String> {
    settings.iter().map(|setting| (*setting).to_owned()).collect()
}

fn log_path(data: &Path) -> PathBuf {
    data.with_extension("log")
}

/// Disables the optional listeners, unless a later setting enables one. Older releases do not know their keys.
static WITHOUT_OPTIONAL: LazyLock<Vec<&'static str>> = LazyLock::new(|| {
    let is_current = std::env::var_os("CAUDAL_BIN").is_none();
    let is_known =
        |setting: &&str| is_current || Cli::offline().run(("serve --check --set", setting)).code == 0;
    ["kafka.listen=", "registry.listen="].into_iter().filter(is_known).collect()
});

/// The arguments of a `caudal serve` on free ports, for a start that must fail: `Cli::offline().fails(serve(…), 1)`.
pub fn serve(data: &Path, settings: &[&str]) -> Vec<String> {
    let listeners = ["grpc.listen=127.0.0.1:0", "peer.listen=127.0.0.1:0", "http.listen=127.0.0.1:0"];
    let settings = listeners.iter().chain(WITHOUT_OPTIONAL.iter()).chain(settings);
    let mut arguments = owned(&["serve", "--data-dir", data.to_str().expect("a temporary path is UTF-8")]);
    arguments.extend(settings.flat_map(|setting| owned(&["--set", setting])));
    arguments
}

fn launch(launcher: &Cli, data: &Path, address: &str, settings: &[String]) -> io::Result<Process> {
    let log = File::options().create(true).append(true).open(log_path(data))?;
    let listen = format!("grpc.listen={address}");
    let settings: Vec<&str> = [&listen].into_iter().chain(settings).map(String::as_str).collect();
    // `caudal.rs` reads the variable, and the `Process` keeps the pipe open.
    Ok(Process::spawn(launcher.command(serve(data, &settings)).env("EXIT_WITH_STDIN", "1").stderr(log)))
}

/// The fields of a line `ready key=value …`.
fn ready_fields(line: &str) -> Option<BTreeMap<String, String>> {
    let fields = line.trim_end().strip_prefix("ready ")?.split(' ').filter_map(|field| field.split_once('='));
    let fields: BTreeMap<String, String> = fields.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
    fields.contains_key("grpc").then_some(fields)
}

#[test]
fn the_ready_line() {
    let fields = ready_fields("ready grpc=127.0.0.1:7171 peer=a:1 node=1 cluster=x\n").unwrap();
    assert_eq!(fields["grpc"], "127.0.0.1:7171");
    assert_eq!(fields["node"], "1");
    assert_eq!(ready_fields("ready node=1"), None);
    assert_eq!(ready_fields(""), None);
}
