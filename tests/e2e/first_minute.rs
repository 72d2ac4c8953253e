//! Checks the output of the first commands in the README and in `docs/guides/getting-started.md`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use caudal_harness::broker_bin::{binary, caudal};
use caudal_harness::port;
use caudal_tests::api::start;

use crate::page_runner::in_repository;

/// A line that does not come within this does not come.
const PATIENCE: Duration = Duration::from_secs(60);

/// The blocks of shell and of output in a section of a page, in order.
fn blocks(page: &str, heading: &str) -> Vec<String> {
    let page = std::fs::read_to_string(in_repository(page)).unwrap();
    let section = page.split(&format!("## {heading}\n")).nth(1).expect("the section is there");
    let section = section.split("\n## ").next().unwrap_or(section);
    let blocks = section.split("```").skip(1).step_by(2);
    blocks.map(|block| block.trim_start_matches("sh").trim().to_owned()).collect()
}

#[test]
fn the_first_record_comes_back_as_the_readme_says() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let blocks = blocks("README.md", "The first record");
    let [commands, output] = &blocks[..] else { panic!("a block of commands and one of output") };
    let alias = commands.lines().next().unwrap();
    assert!(alias.starts_with("alias caudal="), "{alias}");
    let script = commands.replacen(alias, "", 1);
    let script = format!("set -e\ncaudal() {{ '{}' \"$@\"; }}\n{script}", binary().display());
    let ran = Command::new("bash")
        .args(["-c", &script])
        .env("CAUDAL_BROKERS", broker.address())
        .output()
        .expect("bash runs");
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    let said = String::from_utf8_lossy(&ran.stdout);
    assert_eq!(said.lines().last(), Some(output.as_str()), "{said}");
}

/// Runs a line of the guide in a terminal of its own; what it prints goes to `lines`, with the terminal's number.
fn terminal(address: &str, line: &str, number: usize, lines: SyncSender<(usize, String)>) -> Child {
    let line = line.replace("caudal ", &format!("exec '{}' ", binary().display()));
    let mut child = Command::new("bash")
        .args(["-c", &line])
        .env("CAUDAL_BROKERS", address)
        .stdout(Stdio::piped())
        .spawn()
        .expect("bash runs");
    let stdout = BufReader::new(child.stdout.take().expect("stdout is piped"));
    std::thread::spawn(move || {
        for line in stdout.lines().map_while(Result::ok) {
            if lines.send((number, line)).is_err() {
                return;
            }
        }
    });
    child
}

/// Whether both have partitions, and keep them.
fn is_shared(address: &str) -> bool {
    let asked = caudal(address, &["group", "describe", "readers", "--output", "json"], b"").unwrap();
    let Ok(answer) = serde_json::from_slice::<serde_json::Value>(&asked.stdout) else { return false };
    let group = &answer["groups"][0];
    let has_some = |member: &serde_json::Value| member["assigned"] != serde_json::json!([]);
    let members = group["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    group["state"] == "stable" && members.len() == 2 && members.iter().all(has_some)
}

#[test]
fn two_terminals_share_the_work_as_the_guide_says() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let run = |line: &str| {
        let line = line.replace("caudal ", &format!("'{}' ", binary().display()));
        let mut bash = Command::new("bash");
        let ran = bash.args(["-ec", &line]).env("CAUDAL_BROKERS", broker.address()).output().unwrap();
        assert!(ran.status.success(), "{line}: {}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8_lossy(&ran.stdout).into_owned()
    };
    let blocks = blocks("docs/guides/getting-started.md", "Use a consumer group");
    let [read, write, look] = &blocks[..] else { panic!("three blocks of commands") };
    run("caudal topic create greetings -p 3");
    let (lines, printed) = sync_channel(100);
    let mut readers = [0, 1].map(|number| terminal(broker.address(), read, number, lines.clone()));
    while !is_shared(broker.address()) {}
    run(write);
    let mut of = [Vec::new(), Vec::new()];
    for _ in 0..30 {
        let (terminal, line) = printed.recv_timeout(PATIENCE).expect("each number is printed");
        of[terminal].push(line.split(' ').next().unwrap_or("").parse::<u32>().expect("a number first"));
    }
    assert!(of.iter().all(|numbers| !numbers.is_empty()), "both print some: {of:?}");
    let mut all = of.concat();
    all.sort_unstable();
    assert_eq!(all, (1..=30).collect::<Vec<_>>(), "each once");
    let said = run(look);
    assert!(said.contains("stable, 2 members"), "{said}");
    for reader in &mut readers {
        reader.kill().unwrap();
        reader.wait().unwrap();
    }
}

#[test]
fn the_command_line_ends_with_the_codes_it_promises() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let run = |arguments: &[&str], stdin: &str| {
        let output = caudal(broker.address(), arguments, stdin.as_bytes()).unwrap();
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(run(&["topic", "create", "t"], "").0, Some(0));
    assert_eq!(run(&["topic", "create", "t"], "").0, Some(1), "it exists");
    assert_eq!(run(&["topic", "create", "t", "--if-not-exists"], "").0, Some(0));
    assert_eq!(run(&["topic", "describe", "nowhere"], "").0, Some(1));
    assert_eq!(run(&["topic", "delete", "t", "nowhere", "--yes"], "").0, Some(4), "done in part");
    assert_eq!(run(&["topic", "frobnicate"], "").0, Some(2));
    assert_eq!(run(&["produce", "nowhere"], "x\n").0, Some(1));
    let (code, said) = run(&["topic", "delete", "t"], "");
    assert_ne!(code, Some(0), "without a terminal it needs --yes: {said}");
    let free = format!("127.0.0.1:{}", port::free().unwrap());
    let output = caudal(&free, &["--timeout", "1s", "topic", "list"], b"").unwrap();
    assert_eq!(output.status.code(), Some(3), "no broker reached");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains(&free) && said.trim_end().lines().count() == 1, "one line that names it: {said}");
}
