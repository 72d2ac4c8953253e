//! What scripts around `caudal` rely on: exit codes, what commands print, flags, the ready line, metrics.
//!
//! `said.txt` has commands, each after a `$` as a shell takes it, and below each what came of it:
//!
//! ```text
//! exit 0                          the exit code
//! .topics[].name string           of JSON the fields and their types: another field more breaks nobody
//! .topics[].error null            a field that is empty, at least now and then
//! .error.reason "UNKNOWN_TOPIC"   a word that scripts compare
//! text orders[0]@1 b=2            all other output, by the letter
//! ```

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::process::Stdio;

use caudal_harness::cli::binary;
use caudal_harness::cluster_key::KeyFile;
use caudal_harness::wait;
use caudal_harness::{Broker, Cli, Process, environment};
use serde_json::Value;

use super::{ADVICE, freeze, frozen, is_recording};

const FILE: &str = "said.txt";

/// Fields whose values scripts compare: each is one of a few words.
const WORDS: [&str; 10] = [
    "action",
    "bench",
    "cause",
    "codec",
    "key_encoding",
    "kind",
    "reason",
    "source",
    "state",
    "value_encoding",
];

/// The same for users and ACLs.
const SECURITY_WORDS: [&str; 4] = ["effect", "operation", "resource", "security"];

/// A command, and what came of it.
#[derive(Debug, PartialEq, Eq)]
struct Said {
    command: String,
    lines: BTreeSet<String>,
}

#[test]
fn scripts_see_what_the_release_said() {
    if is_recording() {
        let said = all(&read(&frozen(FILE)));
        freeze(
            FILE,
            said.into_iter().flat_map(|said| [format!("$ {}", said.command)].into_iter().chain(said.lines)),
        );
    }
    let kept = read(&frozen(FILE));
    let broken = differences(&kept, &all(&kept));
    assert!(broken.is_empty(), "scripts and dashboards miss these lines, by command:\n{broken}\n{ADVICE}");
}

/// What is missing, below its command. `now` has the same commands in the same order.
fn differences(kept: &[Said], now: &[Said]) -> String {
    let mut text = String::new();
    for (kept, now) in kept.iter().zip(now) {
        let missing: Vec<&str> =
            kept.lines.iter().filter(|line| !fits(line, &now.lines)).map(String::as_str).collect();
        if !missing.is_empty() {
            text += &format!("$ {}\n  {}\n", kept.command, missing.join("\n  "));
        }
    }
    text
}

/// Whether a line is still said. A field may be empty at one time and not at another.
fn fits(kept: &str, now: &BTreeSet<String>) -> bool {
    // An info metric has one series, whatever its labels are, so more of them change no query.
    if kept.strip_prefix("sample ").is_some_and(|sample| sample.contains("_info ")) {
        return now.iter().any(|line| {
            line.strip_prefix(kept).is_some_and(|more| more.is_empty() || more.starts_with(','))
        });
    }
    // A flag may gain a short form.
    if let Some((command, flag)) = kept.split_once(" --").filter(|_| kept.starts_with("caudal ")) {
        let has_short_form = |line: &String| {
            let short =
                line.strip_prefix(command).and_then(|rest| rest.strip_suffix(flag)?.strip_suffix(", --"));
            short.is_some_and(|short| short.starts_with(" -") && short.len() == 3)
        };
        return now.contains(kept) || now.iter().any(has_short_form);
    }
    let Some((field, form)) = kept.split_once(' ').filter(|(field, _)| field.starts_with('.')) else {
        return now.contains(kept);
    };
    let mut forms = now.iter().filter_map(|line| line.strip_prefix(field)?.strip_prefix(' '));
    forms.any(|now| now == form || now == "null" || form == "null")
}

fn read(lines: &[String]) -> Vec<Said> {
    let mut all: Vec<Said> = Vec::new();
    for line in lines {
        if let Some(command) = line.strip_prefix("$ ") {
            all.push(Said { command: command.to_owned(), lines: BTreeSet::new() });
        } else {
            all.last_mut().expect("a command comes first").lines.insert(line.clone());
        }
    }
    all
}

/// Names that stand where a command does, for what is no command.
const FLAGS: &str = "# flags";
const READY: &str = "# the ready line";
const METRICS: &str = "# metrics";

/// What comes of these commands, one after the other, against a broker of their own. `$SECURED` expands to the flags for
/// a second broker, which has a cluster key.
fn all(kept: &[Said]) -> Vec<Said> {
    let folder = tempfile::tempdir().unwrap();
    symlink(binary(), folder.path().join("caudal")).unwrap();
    let settings = [
        "shards=1",
        "kafka.listen=127.0.0.1:0",
        "registry.listen=127.0.0.1:0",
        "remote.upload_interval=100ms",
    ];
    let broker = Broker::start(&folder.path().join("data"), &settings).unwrap();
    // Not in the working directory, where every command would find the key.
    let key = KeyFile::create(&folder.path().join("secured")).unwrap();
    let secured_settings = [settings[0], settings[1], "kafka.sasl_plaintext=127.0.0.1:0", &key.setting()];
    let secured = Broker::start(&folder.path().join("secured/data"), &secured_settings).unwrap();
    // It takes connections, and never says a word.
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap();
    let shell = |command: &str| {
        let mut shell = environment::command("sh");
        shell.args(["-c", command]).current_dir(folder.path()).stdin(Stdio::null());
        let path = std::env::var("PATH").unwrap_or_default();
        shell.env("PATH", format!("{}:{path}", folder.path().display()));
        shell.env("DATA", broker.data()).env("NODE", broker.ready("node").unwrap());
        shell.env("SECURED", format!("--brokers {} --cluster-key {}", secured.address(), key.path.display()));
        shell.env("KAFKA", broker.ready("kafka").unwrap());
        shell.env("SECURED_KAFKA", secured.ready("kafka").unwrap());
        shell.env("REGISTRY", format!("http://{}", broker.ready("registry").unwrap()));
        shell.env("NOBODY", nobody.local_addr().unwrap().to_string());
        shell.env("CAUDAL_BROKERS", broker.address()).env("XDG_CONFIG_HOME", folder.path().join("config"));
        shell.env("CAUDAL_TIMEOUT", format!("{}s", wait::PATIENCE.as_secs()));
        Process::spawn(shell.stdout(Stdio::piped()).stderr(Stdio::piped())).finish()
    };
    let says = |said: &Said| {
        let lines = match said.command.as_str() {
            FLAGS => flags(&[]),
            READY => ["grpc", "peer", "http", "kafka", "node", "cluster", "console", "registry"]
                .into_iter()
                .filter(|field| broker.ready(field).is_some_and(|value| !value.is_empty()))
                .map(str::to_owned)
                .collect(),
            METRICS => sampled_metrics(broker.ready("http").unwrap(), &said.lines),
            command => {
                let output = shell(command);
                let mut lines = printed(&output.bytes);
                lines.insert(format!("exit {}", output.code));
                lines
            }
        };
        Said { command: said.command.clone(), lines }
    };
    kept.iter().map(says).collect()
}

/// Of JSON the form, of everything else the text.
fn printed(stdout: &[u8]) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    let documents: Result<Vec<Value>, _> = serde_json::Deserializer::from_slice(stdout).into_iter().collect();
    match documents {
        Ok(documents) if documents.iter().all(Value::is_object) => {
            documents.iter().for_each(|document| form("", document, &mut lines));
        }
        _ => lines.extend(String::from_utf8_lossy(stdout).lines().map(|line| format!("text {line}"))),
    }
    lines
}

fn form(path: &str, value: &Value, lines: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(word) => {
            let name = path.rsplit('.').next().unwrap_or(path);
            lines.insert(if WORDS.contains(&name) || SECURITY_WORDS.contains(&name) {
                format!("{path} {word:?}")
            } else {
                format!("{path} string")
            });
            return;
        }
        Value::Array(values) => {
            values.iter().for_each(|value| form(&format!("{path}[]"), value, lines));
            "array"
        }
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| form(&format!("{path}.{name}"), value, lines));
            "object"
        }
    };
    if !path.is_empty() {
        lines.insert(format!("{path} {kind}"));
    }
}

/// The flags of a verb and of all below it, as its help shows them, and the words that they take.
fn flags(verb: &[&str]) -> BTreeSet<String> {
    let help = Cli::offline().run((verb, "--help")).stdout;
    let mut lines = BTreeSet::new();
    let mut heading = "";
    for line in help.lines() {
        let Some(entry) = line.strip_prefix("  ") else {
            if !line.is_empty() {
                heading = line;
            }
            continue;
        };
        if heading == "Commands:" && !entry.starts_with(' ') {
            let name = entry.split(' ').next().unwrap_or(entry);
            lines.extend(flags(&[verb, &[name]].concat()));
        } else if heading != "Global options:" || verb.is_empty() {
            lines.extend(flag(entry.trim_start()).map(|flag| ["caudal", &verb.join(" "), &flag].join(" ")));
        }
    }
    lines
}

/// A flag, or a word that one takes, without what is said about it.
fn flag(entry: &str) -> Option<String> {
    if let Some(word) = entry.strip_prefix("- ") {
        return Some(format!("- {}", word.split(':').next()?));
    }
    // What it does stands behind two blanks. How its value is called is for people.
    let flag = entry.split("  ").next().filter(|flag| flag.starts_with('-'))?;
    Some(flag.split_once('<').map_or_else(|| flag.to_owned(), |(flag, _)| format!("{flag}VALUE")))
}

/// Waits for the `expected` metrics, because groups and queues are sampled only every few seconds.
fn sampled_metrics(address: &str, expected: &BTreeSet<String>) -> BTreeSet<String> {
    wait::until("no metric of a release is missing", || {
        let page = metrics(address);
        let missing: Vec<&String> = expected.iter().filter(|line| !fits(line, &page)).collect();
        wait::that(missing, Vec::is_empty).map(|_| page)
    })
}

/// Families with their types, and samples with the names of their labels.
fn metrics(address: &str) -> BTreeSet<String> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: caudal\r\nConnection: close\r\n\r\n").unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).unwrap();
    let (_, page) = page.split_once("\r\n\r\n").expect("a head and a body");
    page.lines().filter_map(metric).collect()
}

fn metric(line: &str) -> Option<String> {
    if line.starts_with('#') {
        return line.strip_prefix("# TYPE ").map(|family| format!("family {family}"));
    }
    let (sample, _value) = line.rsplit_once(' ')?;
    let (name, labels) = sample.split_once('{').unwrap_or((sample, ""));
    // Each label ends where its value begins.
    let labels = labels.split("=\"").filter_map(|part| part.rsplit(['"', ',']).next());
    let labels: Vec<&str> = labels.filter(|label| !label.is_empty() && *label != "}").collect();
    Some(format!("sample {name} {}", labels.join(",")).trim_end().to_owned())
}

#[test]
fn a_field_that_goes_a_flag_and_another_exit_code_are_told() {
    let kept = ["$ caudal topic list", "exit 0", ".name string", ".error null", "text a"].map(str::to_owned);
    let said = |lines: &[&str]| {
        let lines = lines.iter().map(|line| (*line).to_owned()).collect();
        vec![Said { command: "caudal topic list".to_owned(), lines }]
    };
    let differ = |lines: &[&str]| differences(&read(&kept), &said(lines));
    assert_eq!(
        differ(&["exit 0", ".name string", ".error object", ".error.kind \"busy\"", "text a", "text b"]),
        ""
    );
    assert_eq!(
        differ(&["exit 1", ".name string", "text a"]),
        "$ caudal topic list\n  .error null\n  exit 0\n"
    );
    assert_eq!(
        differ(&["exit 0", ".name number", ".error null"]),
        "$ caudal topic list\n  .name string\n  text a\n"
    );
    let still = |kept: &str, now: &str| fits(kept, &BTreeSet::from([now.to_owned()]));
    assert!(still("sample caudal_build_info version", "sample caudal_build_info version,build"));
    assert!(!still("sample caudal_build_info version", "sample caudal_build_info versions"));
    assert!(!still("sample caudal_requests_total method", "sample caudal_requests_total method,user"));
    let sample = "caudal_requests_total{method=\"Fetch\",outcome=\"OK\"} 7";
    assert_eq!(metric(sample).as_deref(), Some("sample caudal_requests_total method,outcome"));
    assert_eq!(metric("caudal_ready 1").as_deref(), Some("sample caudal_ready"));
    assert_eq!(flag("-n, --count <N>  Stops after N").as_deref(), Some("-n, --count VALUE"));
    assert_eq!(flag("- json:  One document").as_deref(), Some("- json"));
    assert_eq!(flag("Stops -n records later"), None);
    assert_eq!(metric("# TYPE caudal_ready gauge").as_deref(), Some("family caudal_ready gauge"));
}
