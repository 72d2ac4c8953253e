//! Records cannot control the terminal of the user who reads them.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};

use caudal_harness::{Broker, Fixture, Process};
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// What a command prints on a terminal: a new pseudoterminal that echoes it unchanged.
fn on_terminal(broker: &Broker, arguments: &[&str]) -> String {
    let mut terminal = File::options().read(true).write(true).open("/dev/ptmx").unwrap();
    let mut modes = tcgetattr(&terminal).unwrap();
    modes.make_raw();
    modes.local_modes = LocalModes::ECHO;
    tcsetattr(&terminal, OptionalActions::Now, &modes).unwrap();
    Process::spawn(broker.command(arguments).stdout(terminal.try_clone().unwrap()))
        .finish()
        .success()
        .unwrap();
    terminal.write_all(b"\0").unwrap();
    let printed = BufReader::new(terminal).split(0).next().unwrap().unwrap();
    String::from_utf8_lossy(&printed).into_owned()
}

#[test]
fn control_characters_are_escaped_on_a_terminal_and_exact_in_a_pipe() {
    let broker = Fixture::new().topic("t -p 1").broker();
    let text = "\u{1b}[2J\u{9b}31m\r\tGröße";
    let lines = [text.as_bytes(), b"\n\x9b\n"].concat();
    broker.input(&lines).ok("produce t -H h\u{7}=\u{8}");
    assert_eq!(broker.run("consume t -n 2").bytes, lines);
    assert_eq!(
        on_terminal(&broker, &["consume", "t", "-n", "2"]),
        "\\u001b[2J\\u009b31m\\u000d\tGröße\n\\x9b\n"
    );
    let formatted = |format| on_terminal(&broker, &["consume", "t", "-n", "1", "-f", format]);
    assert_eq!(formatted("\u{1b}[1m%h{%k=%v}"), "\u{1b}[1mh\\u0007=\\u0008");
    let json = formatted("json");
    assert!(!json.trim_end().contains(char::is_control), "{json:?}");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&json).unwrap()["value"], text);
}
