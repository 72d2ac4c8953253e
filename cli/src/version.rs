//! The text that tells two builds of one version apart.

use jiff::Timestamp;

/// What `serve` and `bench` report in a development build, so that nobody takes its speed for the product's.
pub(crate) fn unoptimised() -> Option<&'static str> {
    cfg!(debug_assertions).then_some(
        "this binary is unoptimised; for production and benchmarks, build it with `cargo build --release -p caudal`",
    )
}

/// `TIME.SOURCE`. It is valid in the version of a Debian package, where a later build sorts higher.
pub(crate) fn build((seconds, source): (i64, &str)) -> String {
    let time = Timestamp::from_second(seconds).unwrap_or_default();
    format!("{}.{source}", time.strftime("%Y%m%d%H%M%S"))
}

/// What `--version` prints after the program's name. Scripts take the version from its first word.
pub(crate) fn line(build: &str) -> String {
    format!("{} (build {build})", env!("CARGO_PKG_VERSION"))
}

#[test]
fn a_build_begins_with_its_time_in_utc() {
    assert_eq!(build((1_798_285_455, "912.g45156fe")), "20261226114415.912.g45156fe");
}
