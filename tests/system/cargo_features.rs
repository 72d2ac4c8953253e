//! Every way to build selects the same features and settings, so the tests check what users get, and no crate is compiled twice.

use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;

use caudal_harness::{Process, environment};
use caudal_tests::repository::in_repository;

/// Features that only tests select. None changes the result of a function that exists without it.
const TEST_FEATURES: &[(&str, &[&str])] = &[
    // Another kind of runtime, and a clock that a test can pause.
    ("tokio", &["rt-multi-thread", "test-util"]),
    // Other names for `std`, which a release has too.
    ("regex-syntax", &["default"]),
    ("uuid", &["default"]),
    // Derive macros.
    ("zerocopy", &["derive", "zerocopy-derive"]),
];

/// Runs a tool of the contributor's toolchain, with its downloaded crates.
fn toolchain_command(program: &str) -> std::process::Command {
    let mut command = environment::command(program);
    for (name, value) in std::env::vars() {
        if name == "HOME" || name.starts_with("CARGO_HOME") || name.starts_with("RUSTUP_") {
            command.env(name, value);
        }
    }
    command
}

/// The output of `cargo tree` for `selection`, one package in each line.
fn cargo_tree(selection: &[&str], options: &[&str]) -> BTreeSet<String> {
    let output = toolchain_command(env!("CARGO"))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .args(["tree", "--frozen", "--prefix", "none"])
        .args(selection)
        .args(options)
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().filter(|line| !line.is_empty()).map(|line| line.replace(" (*)", "")).collect()
}

/// The packages that the tests of `selection` link, each with its features.
fn linked(selection: &[&str]) -> BTreeSet<String> {
    cargo_tree(selection, &["--edges", "normal,dev,no-proc-macro", "--format", "{p} with {f}"])
}

#[test]
fn each_package_is_tested_with_the_features_of_the_workspace() {
    let workspace = linked(&["--workspace"]);
    let members = cargo_tree(&["--workspace"], &["--edges", "normal", "--depth", "0"]);
    let mut differences = Vec::new();
    for name in members.iter().filter_map(|line| line.split(' ').next()) {
        let own = linked(&["--package", name]);
        // Only the CLI and the tests select the SDK's feature `schemas`.
        let different = own.difference(&workspace).filter(|package| !package.starts_with("caudal-client "));
        differences.extend(different.map(|package| format!("{name} gets {package}")));
    }
    assert!(members.len() > 1, "cargo tree lists the members");
    assert!(
        differences.is_empty(),
        "select the missing features in tests/features/Cargo.toml:\n{}",
        differences.join("\n")
    );
}

#[test]
fn the_sdk_compiles_no_web_server_and_no_schema_parser_by_default() {
    let packages =
        cargo_tree(&["--package", "caudal-client"], &["--edges", "normal", "--format", "{p} with {f}"]);
    let line = |name: &str| packages.iter().find(|line| line.split(' ').next() == Some(name));
    assert_eq!([line("axum"), line("caudal-schema")], [None, None]);
    assert!(!line("tonic").unwrap().contains("server"), "{packages:?}");
}

#[test]
fn a_release_has_the_features_that_the_tests_have() {
    let tested = linked(&["--workspace"]);
    let options = ["--edges", "normal,no-proc-macro", "--format", "{p} with {f}"];
    let released = cargo_tree(&["--package", "caudal"], &options);
    let mut differences = Vec::new();
    for line in &released {
        let (package, features) = line.split_once(" with ").unwrap();
        let name = package.split(' ').next().unwrap();
        let prefix = format!("{package} with ");
        let tested_features = tested.iter().find_map(|line| line.strip_prefix(&prefix)).unwrap();
        for feature in tested_features.split(',') {
            let is_harmless =
                TEST_FEATURES.iter().any(|(it, allowed)| *it == name && allowed.contains(&feature));
            if !is_harmless && !features.split(',').any(|it| it == feature) {
                differences.push(format!("{name}/{feature}"));
            }
        }
    }
    assert!(released.len() > 100, "cargo tree lists the dependencies");
    assert!(differences.is_empty(), "only the tests have {differences:?}: select them in Cargo.toml");
}

/// `cargo install --git` ignores the file.
#[test]
fn cargos_configuration_has_only_settings_for_speed_and_for_tests() {
    // rustc's own default is full RELRO, which these two flags add up to.
    let relro = r#"rustflags = ["-C", "relro-level=partial", "-C", "link-arg=-Wl,-z,now"]"#;
    let allowed =
        ["#", "[", "AWS_LC_SYS_NO_JITTER_ENTROPY ", "PROPTEST_RNG_SEED ", "RUST_TEST_THREADS ", relro];
    for line in fs::read_to_string(in_repository(".cargo/config.toml")).unwrap().lines() {
        assert!(line.is_empty() || allowed.iter().any(|start| line.starts_with(start)), "{line}");
    }
}

#[test]
fn no_cryptography_of_the_building_machine_is_linked() {
    for script in ["packages/static.sh", "packages/pgo/build.sh"] {
        let text = fs::read_to_string(in_repository(script)).unwrap();
        assert!(text.contains("export AWS_LC_SYS_USE_SYSTEM=0"), "{script}");
    }
}

#[test]
fn on_another_system_the_brokers_build_names_the_container_image_and_the_sdk_is_not_affected() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("build-script");
    let mut rustc = toolchain_command("rustc");
    rustc.arg(in_repository("broker/fs/build.rs")).arg("-o").arg(&script);
    Process::spawn(&mut rustc).finish().success().unwrap();
    for (system, expected) in [("linux", 0), ("macos", 0), ("windows", 1)] {
        let mut command = environment::command(&script);
        let output = Process::spawn(command.env("CARGO_CFG_TARGET_OS", system).stdout(Stdio::piped()))
            .finish()
            .success()
            .unwrap();
        let errors: Vec<_> = output.lines().filter(|line| line.starts_with("cargo::error=")).collect();
        assert_eq!(errors.len(), expected, "{output}");
        assert!(errors.iter().all(|error| error.contains("container image")), "{output}");
    }

    let sdk = cargo_tree(&["--package", "caudal-client", "--all-features"], &["--edges", "normal,build"]);
    assert!(!sdk.iter().any(|package| package.starts_with("caudal-broker")), "{sdk:?}");
}
