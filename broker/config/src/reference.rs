//! Writes `config/broker.toml` from the table of keys.

use std::fmt::Write;

use caudal_broker_state::{Effect, TOPIC_KEYS};
use caudal_display::toml::quoted;

use super::keys::{self, Key, Kind};
use super::{registry, remote, webhook};

const HEAD: &str = "\
# The configuration of a Caudal broker: every setting, with its default.
#
#   caudal serve -c broker.toml --set key=value
#
# An omitted setting has its default, and --set overrides the file. `log.level = \"warn\"` is the same as
# `level = \"warn\"` in the section [log]. The broker does not start with an unknown setting or an invalid value.
";

const TOPIC_HEAD: &str = "\
# Defaults for new topics. They are copied when a topic is created, so a change here does not affect existing topics.
# The names are Kafka's, except for durability and memory.sync. Some other Kafka topic settings are accepted but have
# no effect. A setting that ends in .ms also accepts a duration (\"7d\"), and one that ends in .bytes a size (\"64MiB\").
";

/// The text of `config/broker.toml`: every key with its default and what it does.
pub fn reference() -> String {
    let mut file = HEAD.to_owned();
    // TOML wants keys without a section before all sections.
    let has_section = |key: &&Key| key.name.contains('.');
    for key in keys::all().filter(|key| !has_section(key)) {
        file.push('\n');
        entry(&mut file, key.name, key);
    }
    let mut open = "";
    for key in keys::all().filter(has_section) {
        let Some((section, name)) = key.name.split_once('.') else { continue };
        file.push('\n');
        if section != open {
            let _ = writeln!(file, "[{section}]");
            open = section;
        }
        entry(&mut file, name, key);
    }
    let _ = write!(file, "\n{}\n[topic]\n{TOPIC_HEAD}", webhook::REFERENCE);
    for key in TOPIC_KEYS.iter().filter(|key| matches!(key.effect, Effect::Acts(_))) {
        file.push('\n');
        comment(&mut file, key.doc);
        let number = key.default.parse::<i64>().is_ok();
        let value = if number { key.default.to_owned() } else { quoted(key.default) };
        let _ = writeln!(file, "{} = {value}", key.name);
    }
    file
}

fn entry(file: &mut String, name: &str, key: &Key) {
    comment(file, key.doc);
    let value = written(key.kind, key.default.unwrap_or(key.example));
    // Using a copy of the file must be the same as using no file.
    let is_comment = key.default.is_none()
        || key.name.ends_with(".listen")
        || key.name.starts_with(registry::SECTION)
        || key.name.starts_with(remote::SECTION)
        || key.name.starts_with("tls.")
        || ["security.require", "security.disabled"].contains(&key.name)
        // It decides what may be lost, so a copy of the file must not pass for the operator's choice.
        || key.name == "data.allow_empty";
    let _ = writeln!(file, "{}{name} = {value}", if is_comment { "# " } else { "" });
}

fn written(kind: Kind, text: &str) -> String {
    match kind {
        Kind::Text => quoted(text),
        Kind::Integer | Kind::Size | Kind::Duration | Kind::Boolean => text.to_owned(),
        Kind::List => {
            let items: Vec<String> = text.split(',').filter(|item| !item.is_empty()).map(quoted).collect();
            format!("[{}]", items.join(", "))
        }
    }
}

/// Sentences as comment lines of at most 110 characters.
fn comment(file: &mut String, text: &str) {
    let mut line = String::from("#");
    for word in text.split_whitespace() {
        if line.len() + 1 + word.len() > 110 {
            let _ = writeln!(file, "{line}");
            line = String::from("#");
        }
        line.push(' ');
        line.push_str(word);
    }
    let _ = writeln!(file, "{line}");
}
