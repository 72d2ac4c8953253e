//! Data directories that have been secured, and starts that are rejected because of that.

use std::path::Path;

use caudal_harness::broker_bin::serve;
use caudal_harness::{Broker, Cli, wait};

/// The error of a start that must fail as a configuration error does.
pub fn rejected(data: &Path, settings: &[&str]) -> String {
    let process = Cli::offline().spawn(serve(data, settings));
    assert_eq!(process.lines().next(), None, "it became ready");
    let output = process.finish();
    assert!(output.code == 1 && output.stdout.is_empty(), "{output:?}");
    output.stderr
}

pub fn wait_for_audit_topic(broker: &Broker) {
    wait::until("the audit topic exists", || Ok(broker.run("topic describe __audit").success()?));
}

/// Leaves a data directory as release 0.2.0 does.
pub fn remove_marker(data: &Path) {
    let _ = std::fs::remove_file(data.join("secured"));
}
