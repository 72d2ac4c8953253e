//! Runs the README's commands in their order, in one directory, while everything that was started earlier keeps running.
//!
//! Each port of the README, of `config/cluster/` and of the defaults is replaced by the same free port wherever it occurs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};

use caudal_broker::config::Config;
use caudal_harness::broker_bin::binary;
use caudal_harness::port;
use caudal_harness::wait::{PATIENCE, polls};

use crate::first_minute::blocks;

const LOOPBACK: &str = "127.0.0.1:";

struct Reader {
    directory: tempfile::TempDir,
    ports: BTreeMap<String, u16>,
    /// The value of `CAUDAL_BROKERS`.
    brokers: String,
    running: Vec<Child>,
}

impl Reader {
    fn new() -> Reader {
        let (ports, brokers, running) = Default::default();
        let mut reader = Reader { directory: tempfile::tempdir().unwrap(), ports, brokers, running };
        reader.brokers = reader.with_free_ports(&Config::default().grpc_listen.to_string());
        let copy = reader.directory.path().join("config/cluster");
        fs::create_dir_all(&copy).unwrap();
        for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../config/cluster")).unwrap() {
            let file = entry.unwrap();
            let text = reader.with_free_ports(&fs::read_to_string(file.path()).unwrap());
            fs::write(copy.join(file.file_name()), text).unwrap();
        }
        reader
    }

    fn with_free_ports(&mut self, text: &str) -> String {
        let mut parts = text.split(LOOPBACK);
        let mut replaced = parts.next().unwrap().to_owned();
        for part in parts {
            let (port, rest) = part.split_at(4);
            let free = self.ports.entry(port.to_owned()).or_insert_with(|| port::free().unwrap());
            replaced += &format!("{LOOPBACK}{free}{rest}");
        }
        replaced
    }

    fn shell(&mut self, line: &str) -> Command {
        let line = self.with_free_ports(line).replace("caudal ", &format!("exec '{}' ", binary().display()));
        let mut shell = Command::new("bash");
        shell.args(["-c", &line]).current_dir(&self.directory).env("CAUDAL_BROKERS", &self.brokers);
        shell
    }

    fn run(&mut self, line: &str) -> Output {
        self.shell(line).output().unwrap()
    }

    /// Starts a command that keeps running. The result receives its first line of output.
    fn start(&mut self, line: &str) -> Receiver<String> {
        let log =
            fs::File::options().create(true).append(true).open(self.directory.path().join("log")).unwrap();
        let mut child =
            self.shell(line).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
        let (sender, first) = sync_channel(1);
        std::thread::spawn(move || lines.for_each(|line| drop(sender.try_send(line))));
        self.running.push(child);
        first
    }

    fn first_line(&self, output: &Receiver<String>) -> String {
        let log = || fs::read_to_string(self.directory.path().join("log")).unwrap();
        output.recv_timeout(PATIENCE).unwrap_or_else(|_| panic!("a command has printed nothing:\n{}", log()))
    }

    /// The cluster id in a broker's first line.
    fn cluster(&self, output: &Receiver<String>) -> String {
        self.first_line(output).split(' ').find(|field| field.starts_with("cluster=")).unwrap().to_owned()
    }

    /// Types a block of commands, each of which must succeed.
    fn follow(&mut self, block: &str) {
        for line in block.lines().filter(|line| !line.starts_with("alias ")) {
            if let Some(brokers) = line.strip_prefix("export CAUDAL_BROKERS=") {
                self.brokers = self.with_free_ports(brokers);
                continue;
            }
            if line == "caudal cluster health" {
                // A new topic is healthy once its partitions have elected leaders.
                let _ = polls().any(|()| self.run(line).status.success());
            }
            let output = self.run(line);
            assert!(output.status.success(), "{line}: {output:?}");
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        for child in &mut self.running {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

#[test]
fn the_commands_work_in_their_order_and_build_a_cluster_of_three() {
    let mut reader = Reader::new();
    let serve = blocks("The two commands")[0].replace("cargo run --release --bin caudal --", "caudal");
    let Config { grpc_listen, peer_listen, http_listen, kafka_listen, .. } = Config::default();
    let listeners =
        [("grpc", grpc_listen), ("peer", peer_listen), ("http", http_listen), ("kafka", kafka_listen[0])];
    let defaults = listeners.map(|(name, address)| format!(" --set {name}.listen={address}")).concat();
    let single = reader.start(&format!("{serve}{defaults}"));
    let single = reader.cluster(&single);
    reader.follow(&blocks("The first record in a minute")[0]);

    let share = blocks("Share the work");
    let consumer = reader.start(&share[0]);
    reader.follow(&share[1]);
    reader.first_line(&consumer);
    reader.follow(&share[2]);

    let three = blocks("Three brokers");
    let brokers: Vec<_> = three[0].lines().map(|line| reader.start(line.trim_end_matches('&'))).collect();
    let clusters: BTreeSet<String> = brokers.iter().map(|broker| reader.cluster(broker)).collect();
    assert!(
        brokers.len() == 3 && clusters.len() == 1 && !clusters.contains(&single),
        "{single} {clusters:?}"
    );
    reader.follow(&three[1]);
    assert!(!reader.run("caudal topic describe greetings").status.success(), "it is a new cluster");
    assert!(!reader.directory.path().join("caudal-data/1").exists(), "no data directory is inside another");
}
