//! The architecture as a test: what `docs/internals/architecture.md` and `docs/internals/style.md` say is so, or this fails.
//!
//! Each check is a function from the files of the repository to the list of breaches, so that bad samples can show
//! that it fails.

#[path = "tidy/api_layers.rs"]
mod api_layers;
#[path = "tidy/bugs.rs"]
mod bugs;
#[path = "tidy/crates.rs"]
mod crates;
#[path = "tidy/docs.rs"]
mod docs;
#[path = "tidy/docs_samples.rs"]
mod docs_samples;
#[path = "tidy/files.rs"]
mod files;
#[path = "tidy/fixture.rs"]
mod fixture;
#[path = "tidy/history.rs"]
mod history;
#[path = "tidy/html.rs"]
mod html;
#[path = "tidy/modules.rs"]
mod modules;
#[path = "tidy/runtime_layers.rs"]
mod runtime_layers;
#[path = "tidy/source.rs"]
mod source;

fn none(breaches: &[String]) {
    assert!(breaches.is_empty(), "\n{}\n", breaches.join("\n"));
}

#[test]
fn layers_use_nothing_that_is_forbidden_to_them() {
    none(&modules::breaches(source::tree()));
}

#[test]
fn one_module_calls_other_brokers() {
    none(&modules::own_connections(source::tree()));
    let code = "use tonic::transport::Channel;\nFetchServiceClient::new(it);\nmpsc::channel(1);";
    let count = |path| modules::own_connections(&[source::Source::new(path, code)]).len();
    assert_eq!(["broker/api/src/topics/a.rs", "broker/api/src/remote/a.rs"].map(count), [2, 0]);
}

#[test]
fn crates_depend_only_as_the_picture_says() {
    none(&crates::breaches(source::tree()));
}

#[test]
fn the_modules_of_the_runtime_have_no_cycle() {
    none(&runtime_layers::breaches(source::tree()));
}

#[test]
fn the_modules_of_the_api_have_no_cycle() {
    none(&api_layers::breaches(source::tree()));
}

#[test]
fn files_are_documented_well_named_and_finished() {
    none(&files::breaches(source::tree()));
}

#[test]
fn tests_use_the_fixture_and_its_waits() {
    none(&fixture::breaches(source::tree()));
}

#[test]
fn the_console_has_no_unescaped_html() {
    none(&html::breaches(source::tree()));
}

#[test]
fn paths_named_in_documents_exist() {
    none(&docs::missing_paths(source::tree()));
}

#[test]
fn links_lead_to_sections_that_exist() {
    none(&docs::missing_sections(source::tree()));
}

#[test]
fn the_manual_keeps_no_history() {
    none(&history::breaches(source::tree()));
}

#[test]
fn tests_named_in_documents_exist() {
    none(&docs::missing_proofs(source::tree()));
}

#[test]
fn every_promise_and_invariant_names_its_test() {
    none(&docs::unproven(source::tree()));
}

#[test]
fn every_reason_of_an_error_is_explained() {
    none(&docs::unexplained(source::tree()));
}

#[test]
fn planted_bugs_fit_the_code() {
    none(&bugs::that_fit_no_more(source::tree()));
    let list = r#"[{"bug": "b", "test": "a.rs::t", "file": "a.rs", "from": "x", "to": "x + 1",
        "also": {"from": "z", "to": ""}}]"#;
    let tree =
        |code| [source::Source::new("tests/mutants/bugs.json", list), source::Source::new("a.rs", code)];
    assert_eq!(bugs::that_fit_no_more(&tree("x z; #[test] fn t() {}")).len(), 0);
    assert_eq!(bugs::that_fit_no_more(&tree("x x")).len(), 3);
}

#[test]
fn comments_and_strings_are_no_code() {
    let code = |text: &str| source::Source::new("a.rs", text).code;
    assert_eq!(code("a // b\nc"), "a     \nc");
    assert_eq!(code("a /* b /* c */ d */ e").trim_end(), format!("a {} e", " ".repeat(17)));
    assert_eq!(code(r#"f("x\"y", 'z', '"', b"w") + g::<'a>()"#).split_whitespace().last(), Some("g::<'a>()"));
    assert_eq!(code("r#\"unsafe \" unsafe\"# + x").trim(), "+ x");
}
