//! How commands end after a signal, and when nothing reads their output.

use std::io::Write;

use caudal_harness::broker_bin::serve;
use caudal_harness::{Cli, Fixture, Signal, wait};

use super::piped_to_head;

#[test]
fn the_broker_says_when_it_is_ready_and_stops_in_order() {
    let mut broker = Fixture::new().without_waiting().broker();
    let ready = broker.stdout();
    let words: Vec<&str> = ready.trim_end().split(' ').collect();
    assert_eq!(words[0], "ready");
    for (word, name) in words[1..].iter().zip(["grpc=", "peer=", "http=", "node=", "cluster="]) {
        assert!(word.starts_with(name) && word.len() > name.len(), "{ready}");
    }
    assert!(broker.stop().unwrap().success());
}

#[test]
fn a_closed_terminal_stops_the_broker_in_order_unless_it_was_to_outlive_it() {
    let start =
        |flag| Fixture::new().launcher(Cli::offline().wrapped(["env", flag])).without_waiting().broker();
    // These tests themselves may run under `nohup`.
    let mut broker = start("--default-signal=HUP");
    broker.signal(Signal::HUP).unwrap();
    broker.signal(Signal::HUP).unwrap();
    assert_eq!(broker.wait().unwrap().code(), Some(0), "the shell and the end of its session both send one");
    let mut outlives = start("--ignore-signal=HUP");
    outlives.signal(Signal::HUP).unwrap();
    outlives.ok("topic create t");
    assert!(outlives.stop().unwrap().success());
}

#[test]
fn signals_that_come_together_are_one() {
    let mut broker = Fixture::new().without_waiting().broker();
    // It gets both signals when it continues.
    for sent in [Signal::STOP, Signal::TERM, Signal::INT, Signal::CONT] {
        broker.signal(sent).unwrap();
    }
    assert_eq!(broker.wait().unwrap().code(), Some(0), "`timeout` sends its signal twice");
}

#[test]
fn a_folder_and_a_port_have_one_broker() {
    let broker = Fixture::new().broker();
    let error = Cli::offline().fails(serve(broker.data(), &[]), 1);
    assert!(error.contains(&broker.pid().to_string()), "{error}");
    let listen = format!("grpc.listen={}", broker.address());
    let error = Cli::offline().fails(serve(&broker.path("other"), &[&listen]), 1);
    assert!(error.contains(broker.address()), "{error}");
}

#[test]
fn a_wrong_configuration_names_the_nearest_key() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("broker.toml");
    std::fs::write(&file, "[grpc]\nlisen = \"127.0.0.1:0\"\n").unwrap();
    let ran = Cli::offline().run(["serve", "-c", file.to_str().unwrap()]);
    assert_eq!((ran.code, ran.stderr.lines().count()), (1, 1), "{}", ran.stderr);
    assert!(ran.stderr.contains("grpc.lisen") && ran.stderr.contains("grpc.listen"), "{}", ran.stderr);
}

#[test]
fn an_interrupted_reader_ends_with_130() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("first\n").ok("produce t");
    let reader = broker.spawn("consume t");
    let mut lines = reader.lines();
    assert_eq!(lines.next().as_deref(), Some("first"));
    // It reads the log without an end.
    broker.input("second\n").ok("produce t");
    assert_eq!(lines.next().as_deref(), Some("second"));
    reader.signal(Signal::INT);
    let output = reader.finish();
    assert_eq!((output.code, output.stderr.as_str()), (130, ""), "who interrupts it knows it");
}

#[test]
fn an_interrupted_writer_says_how_far_it_came() {
    let broker = Fixture::new().topic("t").broker();
    let writer = broker.spawn(r"produce t --print %v\n");
    let mut stdin = writer.stdin();
    stdin.write_all(b"one\ntwo\n").unwrap();
    let printed: Vec<String> = writer.lines().take(2).collect();
    assert_eq!(printed, ["one", "two"], "acknowledged records are printed while the input is open");
    writer.signal(Signal::INT);
    let output = writer.finish();
    assert!(output.code == 130 && output.stderr.contains("2 records"), "{output:?}");
}

#[test]
fn a_command_that_can_resume_says_so_after_any_signal() {
    let directory = tempfile::tempdir().unwrap();
    for (command, signal) in [
        ("backup create backups", Signal::TERM),
        ("queue redrive jobs", Signal::INT),
        ("remote recover --all", Signal::HUP),
        ("migrate --from ADDRESS", Signal::TERM),
    ] {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        silent.set_nonblocking(true).unwrap();
        let address = silent.local_addr().unwrap().to_string();
        let cli = Cli::offline().at(&address).in_directory(directory.path());
        let process =
            cli.wrapped(["env", "--default-signal=HUP"]).spawn(command.replace("ADDRESS", &address));
        let _connection = wait::until("the command connects", || Ok(silent.accept()?));
        process.signal(signal);
        let output = process.finish();
        assert!(output.code == 130 && output.stderr.contains("again to resume"), "{command}: {output:?}");
    }
}

#[test]
fn a_reader_that_nobody_reads_ends_quietly() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("a line of some length\n".repeat(50_000)).ok("produce t");
    let (_, output) = piped_to_head(&broker, "consume t");
    assert_eq!((output.code, output.stderr.as_str()), (0, ""));
}

#[test]
fn a_reader_that_nobody_reads_ends_without_another_record() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("only\n").ok("produce t");
    for arguments in ["consume t", "consume t -g g"] {
        let (line, output) = piped_to_head(&broker, arguments);
        assert_eq!((line.as_str(), output.code), ("only\n", 0), "{arguments}: {output:?}");
    }
    assert_eq!(broker.json("group describe g")["groups"][0]["state"], "empty", "it left");
}
