//! The precedence of settings, and the messages for invalid ones.

use std::time::Duration;

use caudal_lake_decode::{Column, Mode};
use clap::Parser;

use super::*;
use crate::args::{Cli, Command};

const FILE: &str = r#"
to = "tables"
commit_interval = "5s"
orphan_age = "2h"
columns = { at = "epoch_ms", total = "double" }

[[table]]
topic = "sales"
commit_interval = "1s"
columns = { total = "decimal(12,2)" }

[[table]]
topic = "shop.orders"
name = "orders"
mode = "debezium"
registry = "http://127.0.0.1:1/own"
"#;

/// The destination relative to the file's directory, and the tables.
fn resolve(file: impl AsRef<[u8]>, words: &[&str]) -> Result<(String, Vec<TableSettings>), Failure> {
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path().canonicalize().unwrap();
    let path = directory.join("lake.toml");
    std::fs::write(&path, file).unwrap();
    let cli = Cli::parse_from([&["caudal-lake", "run", "--config", path.to_str().unwrap()], words].concat());
    let Command::Run(args) = cli.command else { unreachable!() };
    let settings = Settings::new(&args.selection)?;
    let tables = settings.tables(&args, Some("http://127.0.0.1:1/environment".to_owned()))?;
    Ok((settings.lake.url().replace(directory.to_str().unwrap(), ""), tables))
}

fn columns(declarations: &[&str]) -> Vec<Column> {
    declarations.iter().map(|text| text.parse().unwrap()).collect()
}

#[test]
fn a_section_overrides_the_top_level_and_the_environment() {
    let (to, tables) = resolve(FILE, &[]).unwrap();
    let [sales, orders] = &tables[..] else { panic!("two tables") };
    assert_eq!(to, "/tables");
    assert_eq!(sales.options.commit_interval, Some(Duration::from_secs(1)));
    assert_eq!(sales.options.retention.orphan_age, Duration::from_hours(2));
    assert_eq!(sales.decode.columns, columns(&["total=decimal(12,2)", "at=epoch_ms"]));
    assert!(format!("{:?}", sales.decode.registry).contains("/environment"));
    assert_eq!((&*orders.options.topic, &*orders.options.table), ("shop.orders", "orders"));
    assert_eq!(orders.options.commit_interval, Some(Duration::from_secs(5)));
    assert_eq!((sales.decode.mode, orders.decode.mode), (Mode::Append, Mode::Debezium));
    assert!(format!("{:?}", orders.decode.registry).contains("/own"));
}

#[test]
fn the_command_line_selects_tables_and_overrides_the_file() {
    let words = ["sales", "other", "other", "--commit-interval", "2s", "--column", "total=string"];
    let (_, tables) = resolve(FILE, &words).unwrap();
    assert_eq!(tables.iter().map(|table| &*table.options.table).collect::<Vec<_>>(), ["sales", "other"]);
    for table in tables {
        assert_eq!(table.options.commit_interval, Some(Duration::from_secs(2)));
        assert_eq!(table.decode.columns, columns(&["total=string", "at=epoch_ms"]));
    }
}

#[test]
fn a_file_can_have_a_byte_order_mark_and_windows_line_ends() {
    let text = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), &utf16] {
        assert_eq!(resolve(bytes, &[]).unwrap().1.len(), 2);
    }
}

#[test]
fn invalid_settings_are_usage_errors_that_name_the_cause() {
    let cases: [(&str, &[&str], &str); 11] = [
        ("", &[], "no topic to load"),
        ("\ncomit_interval = '1s'", &["a"], "line 2: unknown field `comit_interval`"),
        ("\n\ncommit_interval = '10'", &["a"], "line 3: \"10\" is not a duration"),
        ("columns = { a = 'text' }", &["a"], "column \"a\": unknown type \"text\""),
        ("topic = 'a'", &[], "belong in a [[table]]"),
        ("[[table]]\nname = 'a'", &[], "needs a `topic`"),
        ("[[table]]\ntopic = 'a'\nto = 'b'", &[], "before the first [[table]]"),
        ("[[table]]\ntopic = 'a'\n[[table]]\ntopic = 'a'", &[], "two tables would be named \"a\""),
        ("", &["a", "a_errors"], "two tables would be named \"a_errors\""),
        ("", &["a", "--column", "x=int", "--column", "x=long"], "declared twice"),
        ("", &["a", "--registry", "user:secret@host"], "must have the form"),
    ];
    for (file, words, expected) in cases {
        let failure = resolve(file, words).err().unwrap();
        assert!(failure.code == 2 && failure.message.contains(expected), "{failure:?}");
        assert!(!failure.message.contains("secret"));
    }
}

#[test]
fn a_catalog_the_partitioning_and_the_maintenance_can_be_set_in_both_places() {
    let file = "partition_by = 'month(at)'\n[rest_catalog]\nurl = 'http://127.0.0.1:1/'\nnamespace = 'a'";
    let (to, tables) = resolve(file, &["t", "--namespace", "b.c", "--no-maintenance"]).unwrap();
    assert_eq!(to, "namespace b.c of the catalog http://127.0.0.1:1");
    assert_eq!(tables[0].options.partition_by, Some("month(at)".parse().unwrap()));
    assert!(!tables[0].options.maintenance);
}

#[test]
fn invalid_catalog_settings_are_rejected_without_showing_secrets() {
    let catalog = "[rest_catalog]\nurl = 'http://127.0.0.1:1'";
    let cases: [(&str, &[&str], &str); 10] = [
        (catalog, &["a", "--catalog-header", "X-Key=hunter2"], "NAME: VALUE"),
        ("[rest_catalog]\nheaders = 'X-Key: hunter2'", &["a"], "a list"),
        ("", &["a", "--rest-catalog", "http://user:hunter2@127.0.0.1:1"], "without credentials"),
        ("", &["a", "--namespace", "n"], "need --rest-catalog"),
        ("", &["a", "--catalog", "http://127.0.0.1:1"], "pass --rest-catalog"),
        (catalog, &["a", "--catalog", "127.0.0.1:1"], "cannot be combined"),
        (catalog, &["a", "--namespace", "a/.."], "not a valid namespace"),
        (catalog, &["a", "--catalog-ca", "/dev/null"], "no certificate"),
        ("[rest_catalog]\ntoken = 'hunter2'", &["a"], "unknown field `token`"),
        ("partition_by = 'week(at)'", &["a"], "month(COLUMN)"),
    ];
    for (file, words, expected) in cases {
        let failure = resolve(file, words).err().unwrap();
        assert!(failure.code == 2 && failure.message.contains(expected), "{failure:?}");
        assert!(!failure.message.contains("hunter2"));
    }
}
