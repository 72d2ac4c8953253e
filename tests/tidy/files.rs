//! What every file must be like: documented, well named, finished; and where `unsafe` and the clock live.

use crate::source::{Source, has_word};

/// Names that say nothing of what is inside.
const EMPTY_NAMES: &[&str] =
    &["util", "utils", "helper", "helpers", "manager", "common", "misc", "impl", "core", "v2"];

/// Words that say a piece is not done. In two parts, so that this file does not break its own rule.
const UNFINISHED: &[&str] = &[
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("todo", "!("),
    concat!("unimplemented", "!("),
    concat!("#[ig", "nore"),
];

/// The only files with `unsafe`, each with its reason.
const UNSAFE: &[(&str, &str)] = &[
    ("broker/fs/src/mmap.rs", "a file that is mapped can change"),
    ("broker/fs/src/platform/linux.rs", "system calls that no dependency makes safe"),
    ("broker/runtime/src/host/memory.rs", "calls of the C library that no crate makes safe"),
    ("broker/runtime/src/net/socket/buffer_options.rs", "socket options that no dependency offers"),
    ("broker/runtime/src/net/socket/tracking.rs", "it resets the sockets of a blocked thread"),
    ("cli/nss/src/lib.rs", "a call of the C library that no crate offers"),
    ("tests/harness/counting.rs", "an allocator that counts"),
];

/// The only files that may read a clock, each with its reason.
pub(crate) const CLOCKS: &[(&str, &str)] = &[
    ("benches/micro/balancer.rs", "the benchmark times single calls"),
    (
        "broker/runtime/src/clock.rs",
        "the shell's clock: every decision gets its time from here, as an argument",
    ),
    ("cli/src/clock.rs", "the command line's clock: durations of a load and times relative to now"),
    ("cli/stamp/src/lib.rs", "the time of a build"),
    ("client/src/clock.rs", "the SDK's clock: its policy gets its time from here, as an argument"),
    ("lake/decode/src/registry/retries.rs", "how long a schema registry has been unavailable"),
    ("lake/src/clock.rs", "commit intervals and progress"),
    ("lake/table/src/clock.rs", "the times of snapshots, and the ages of files"),
    ("libs/net/src/dial/order.rs", "how long an address has been silent"),
    ("libs/net/src/resolver.rs", "the age of a name lookup"),
    ("tests/harness/wait.rs", "the limit of a test's wait"),
    ("tests/support/round_trips.rs", "how long a client has been idle"),
];

const CLOCK_CALLS: &[&str] = &[
    "Instant::now",
    "SystemTime::now",
    "UNIX_EPOCH.elapsed",
    "Timestamp::now",
    "Zoned::now",
    "clock_gettime",
];

/// The code that applications link.
const LIBRARIES: &[&str] = &["client/src/", "libs/net/src/", "libs/text/src/", "proto/src/"];

/// What changes a whole process. `black_box` keeps an unused allocation, which moves glibc's thresholds when it is freed.
const PROCESS_WIDE: &[&str] = &[
    "black_box",
    "global_allocator",
    "install_default",
    "malloc_trim",
    "mallopt",
    "set_current_dir",
    "set_global_default",
    "set_hook",
    "set_var",
    "setrlimit",
    "tokio::signal",
    "umask",
];

/// Every breach of the rules above.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources {
        name(source, &mut found);
        unfinished(source, &mut found);
        if source.is_rust() {
            documented(source, &mut found);
            at_home(source, &mut found);
        }
    }
    found
}

fn name(source: &Source, found: &mut Vec<String>) {
    for part in source.path.split('/') {
        let stem = part.split('.').next().unwrap_or(part);
        if let Some(word) = stem.split(['_', '-']).find(|word| EMPTY_NAMES.contains(word)) {
            found.push(format!("{}: `{word}` says nothing of what is inside", source.path));
        }
    }
}

fn unfinished(source: &Source, found: &mut Vec<String>) {
    for (at, line) in source.text.lines().enumerate() {
        for word in UNFINISHED {
            let there = if word.ends_with('(') || word.starts_with('#') {
                line.contains(word)
            } else {
                has_word(line, word)
            };
            if there && source.path != "docs/internals/style.md" {
                found.push(format!("{}:{}: `{word}`: finish it or write an issue", source.path, at + 1));
            }
        }
    }
}

fn documented(source: &Source, found: &mut Vec<String>) {
    let first = source.text.lines().next().unwrap_or_default();
    if !first.starts_with("//! ") {
        found.push(format!("{}: the first line is not `//!` and what the file is", source.path));
    }
}

fn at_home(source: &Source, found: &mut Vec<String>) {
    if LIBRARIES.iter().any(|library| source.path.starts_with(library)) {
        for call in PROCESS_WIDE {
            for line in source.lines_with(call) {
                found.push(format!("{}:{line}: `{call}`: the SDK must not change its process", source.path));
            }
        }
    }
    if UNSAFE.iter().all(|(home, _)| *home != source.path) {
        for line in source.lines_with("unsafe") {
            let homes: Vec<&str> = UNSAFE.iter().map(|(home, _)| *home).collect();
            found.push(format!("{}:{line}: `unsafe` lives in {} only", source.path, homes.join(" and ")));
        }
    }
    if CLOCKS.iter().all(|(home, _)| *home != source.path) {
        for call in CLOCK_CALLS {
            for line in source.lines_with(call) {
                found.push(format!("{}:{line}: `{call}`: take the time as an argument", source.path));
            }
        }
    }
}

#[test]
fn each_rule_can_be_broken() {
    let broken = |path: &str, text: &str| breaches(&[Source::new(path, text)]);
    let one = |path: &str, text: &str, says: &str| {
        let found = broken(path, text);
        assert!(found.len() == 1 && found[0].contains(says), "{path}: {found:?}");
    };
    one("broker/src/a.rs", "fn f() {}", "first line");
    one("broker/src/log_util.rs", "//! A.", "`util`");
    one("broker/src/v2/a.rs", "//! A.", "`v2`");
    one("docs/a.md", concat!("TO", "DO: more"), "finish it");
    one("broker/src/a.rs", concat!("//! A.\n#[ig", "nore]\nfn f() {}"), "finish it");
    one("broker/src/a.rs", concat!("//! A.\nfn f() { todo", "!() }"), "finish it");
    one("broker/src/a.rs", "//! A.\nfn f() { unsafe { g() } }", "`unsafe` lives");
    one("client/src/a.rs", "//! A.\ndrop(std::hint::black_box(block));", "must not change its process");
    one("cli/src/a.rs", "//! A.\nlet t = std::time::Instant::now();", "take the time");
}

#[test]
fn good_files_pass() {
    let broken = |path: &str, text: &str| breaches(&[Source::new(path, text)]);
    assert!(broken("broker/src/a.rs", "//! A.\n// unsafe Instant::now\nlet s = \"unsafe\";").is_empty());
    assert!(broken("broker/fs/src/mmap.rs", "//! A.\nunsafe { map() }").is_empty());
    assert!(broken("broker/runtime/src/clock.rs", "//! A.\nInstant::now()").is_empty());
    assert!(broken("proto/caudal/v1/a.proto", "syntax = \"proto3\";").is_empty());
}
