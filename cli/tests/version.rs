//! The stamp of the real binary. The other tests of the CLI are in `tests/e2e/cli/`, whose binary has a fixed stamp.

use std::io::Write;
use std::net::TcpStream;
use std::process::Stdio;

use caudal_harness::cli::Arguments;
use caudal_harness::{Process, broker_bin, environment, wait};

fn spawn(arguments: impl Arguments) -> Process {
    let mut command = environment::command(env!("CARGO_BIN_EXE_caudal"));
    Process::spawn(
        command.args(arguments.words()).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()),
    )
}

#[test]
fn the_version_the_log_and_the_metrics_name_the_same_build() {
    let printed = spawn("--version").finish().stdout;
    let version = env!("CARGO_PKG_VERSION");
    let build =
        printed.strip_prefix(&format!("caudal {version} (build ")).and_then(|rest| rest.strip_suffix(")\n"));
    let build = build.unwrap_or_else(|| panic!("{printed}"));
    let (time, source) = build.split_once('.').unwrap();
    assert!(time.len() == 14 && (source.contains(".g") || source == "nogit"), "{build}");

    let directory = tempfile::tempdir().unwrap();
    let broker = spawn(broker_bin::serve(directory.path(), &[]));
    let ready = broker.lines().next().expect("the broker becomes ready");
    wait::until("the line about the start names the build", || {
        wait::that(broker.stderr(), |log| {
            log.lines().find(|line| line.contains("starting")).is_some_and(|line| line.contains(build))
        })
    });
    let address = ready.split_whitespace().find_map(|word| word.strip_prefix("http=")).unwrap();
    let mut http = TcpStream::connect(address).unwrap();
    http.set_read_timeout(Some(wait::PATIENCE)).unwrap();
    http.write_all(b"GET /metrics HTTP/1.1\r\nHost: caudal\r\nConnection: close\r\n\r\n").unwrap();
    let page = std::io::read_to_string(http).unwrap();
    assert!(
        page.contains(&format!("caudal_build_info{{version=\"{version}\",build=\"{build}\"}} 1")),
        "{page}"
    );
}
