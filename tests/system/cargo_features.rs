//! Every test command selects the same features of third-party crates, so none is compiled twice.

use std::collections::BTreeSet;

use caudal_harness::environment;

/// The output of `cargo tree` for `selection`, one package in each line.
fn cargo_tree(selection: &[&str], options: &[&str]) -> BTreeSet<String> {
    let output = environment::command(env!("CARGO"))
        // Cargo needs the contributor's toolchain and its downloaded crates.
        .envs(std::env::vars().filter(|(name, _)| {
            name == "HOME" || name.starts_with("CARGO_HOME") || name.starts_with("RUSTUP_")
        }))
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
