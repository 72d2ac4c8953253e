//! A secured broker with certificate files, and a CLI that runs where an operator keeps the cluster key and profiles.

use std::ops::Deref;

use caudal_harness::{Broker, Cli, Fixture, Output};
use caudal_tests::pki::set_file;
use tempfile::TempDir;

/// It dereferences to a CLI that finds the cluster key only in its working directory, so that other credentials take precedence.
pub(super) struct Site {
    pub(super) broker: Broker,
    cli: Cli,
    _certificates: TempDir,
}

impl Deref for Site {
    type Target = Cli;

    fn deref(&self) -> &Cli {
        &self.cli
    }
}

impl Site {
    /// `files` are settings that name a file, with its content.
    pub(super) fn start(files: &[(&str, &str)]) -> Site {
        Site::with_settings(files, Vec::new())
    }

    pub(super) fn with_settings(files: &[(&str, &str)], others: Vec<String>) -> Site {
        let certificates = tempfile::tempdir().unwrap();
        let settings = files.iter().map(|(key, text)| set_file(certificates.path(), key, text)).chain(others);
        let broker = settings.fold(Fixture::new().secured().listener("kafka"), Fixture::setting).broker();
        let directory = broker.key().path.parent().unwrap();
        let cli = broker.without_key().in_directory(directory).env("XDG_CONFIG_HOME", directory);
        Site { broker, cli, _certificates: certificates }
    }

    /// Writes a file to the CLI's working directory.
    pub(super) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.broker.path(name), text).unwrap();
    }
}

/// The standard error of a command that must have failed.
#[track_caller]
pub(super) fn error(output: Output) -> String {
    output.success().unwrap_err().stderr
}
