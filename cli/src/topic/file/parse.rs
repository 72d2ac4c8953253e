//! Reads the declarations of topics from TOML, with the line of each value.

use std::collections::BTreeMap;
use std::ops::Range;

use caudal_display::units::plain_topic_value;
use toml::de::{DeTable, DeValue};

use super::{Declared, Located, TOPICS_MAX, is_managed_setting};
use crate::values::not_toml;

const FORM: &str = "begin each topic with the lines [[topic]] and name = \"NAME\"";

/// The topics in the order of the text, or all errors in that order.
pub(super) fn topics(text: &str) -> Result<Vec<Declared>, Vec<Located<String>>> {
    let document = DeTable::parse(text).map_err(|error| vec![syntax_error(text, &error)])?;
    let newlines = text.match_indices('\n').map(|(at, _)| at).collect();
    let mut parser = Parser { newlines, errors: Vec::new() };

    let mut topics = Vec::new();
    for (key, value) in document.get_ref() {
        let line = parser.line(&key.span());
        let Some(items) = value.get_ref().as_array().filter(|_| key.get_ref() == "topic") else {
            parser.error(line, format!("unexpected {:?}: {FORM}", key.get_ref()));
            continue;
        };
        for item in items.iter() {
            let line = parser.line(&item.span());
            match item.get_ref().as_table() {
                Some(table) => topics.extend(parser.topic(line, table)),
                None => parser.error(line, format!("expected a table: {FORM}")),
            }
        }
    }

    let mut first_lines = BTreeMap::new();
    for topic in &topics {
        if let Some(first) = first_lines.insert(&topic.name, topic.line) {
            parser.error(topic.line, format!("topic {} is already declared on line {first}", topic.name));
        }
    }
    if topics.is_empty() && parser.errors.is_empty() {
        // A failed export leaves an empty file, which would pass every check.
        parser.error(1, format!("the file declares no topics: {FORM}"));
    }
    if let Some(topic) = topics.get(TOPICS_MAX) {
        parser.error(topic.line, format!("a file can declare at most {TOPICS_MAX} topics: split it"));
    }

    parser.errors.sort_by_key(|error| error.line);
    if parser.errors.is_empty() { Ok(topics) } else { Err(parser.errors) }
}

fn syntax_error(text: &str, error: &toml::de::Error) -> Located<String> {
    let (line, why) = not_toml(text, error);
    let value =
        text.lines().nth(line - 1).and_then(|line| line.split_once('=')).map(|(_, value)| value.trim());
    let is_unquoted = value.is_some_and(|value| value.starts_with(char::is_alphanumeric));
    let hint = match why.contains("duplicate") {
        true => "; each topic needs its own [[topic]] line, and each key can appear once in it",
        false if is_unquoted => "; put text and values with units in quotes, as in \"7d\"",
        false => "",
    };
    Located { value: format!("invalid TOML: {why}{hint}"), line }
}

struct Parser {
    /// The position of each line feed.
    newlines: Vec<usize>,
    errors: Vec<Located<String>>,
}

impl Parser {
    fn line(&self, span: &Range<usize>) -> usize {
        self.newlines.partition_point(|at| *at < span.start) + 1
    }

    fn error(&mut self, line: usize, message: String) {
        self.errors.push(Located { value: message, line });
    }

    fn topic(&mut self, line: usize, table: &DeTable<'_>) -> Option<Declared> {
        let mut entries = Vec::new();
        self.flatten("", table, &mut entries);
        entries.sort_by_key(|(_, entry)| entry.line);
        let name = entries.iter().find(|(key, _)| key == "name");
        let Some((_, Located { value: Some(name), line })) = name else {
            self.error(line, format!("this topic has no name: {FORM}"));
            return None;
        };

        let mut topic = Declared { name: name.clone(), line: *line, ..Declared::default() };
        for (key, Located { value, line }) in entries {
            if let Err(why) = add(&mut topic, &key, value, line) {
                self.error(line, format!("topic {}: {key} {why}", topic.name));
            }
        }
        Some(topic)
    }

    /// TOML reads the unquoted key `retention.ms` as a table `retention`, so nested keys are joined again.
    fn flatten(
        &self,
        prefix: &str,
        table: &DeTable<'_>,
        entries: &mut Vec<(String, Located<Option<String>>)>,
    ) {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            match value.get_ref().as_table() {
                Some(nested) => self.flatten(&format!("{name}."), nested, entries),
                None => entries
                    .push((name, Located { value: text(value.get_ref()), line: self.line(&key.span()) })),
            }
        }
    }
}

/// The error completes a sentence that begins with the key.
fn add(topic: &mut Declared, key: &str, value: Option<String>, line: usize) -> Result<(), String> {
    let value = value.ok_or("must be a string, a number, true or false")?;
    let count = || match value.trim().parse() {
        Ok(value @ 1..) => Ok(Located { value, line }),
        _ => Err("must be a positive whole number"),
    };

    let is_repeated = match key {
        "name" => false,
        "partitions" => topic.partitions.replace(count()?).is_some(),
        "replicas" | "replication.factor" | "replication_factor" | "replication-factor" => {
            topic.replicas.replace(count()?).is_some()
        }
        _ if is_managed_setting(key) => {
            return Err("is set by the brokers, a migration, a restore or a reassignment: remove it".into());
        }
        _ if ["config.", "configs.", "settings."].iter().any(|table| key.starts_with(table)) => {
            return Err("is not a setting: write settings directly below the name, without a table".into());
        }
        _ => {
            let value = plain_topic_value(key, value.trim().to_owned())?;
            topic.settings.insert(key.to_owned(), Located { value, line }).is_some()
        }
    };
    if is_repeated { Err("is declared twice".into()) } else { Ok(()) }
}

/// A value as the broker takes it; `None` for a date, or for an array of anything but strings.
fn text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(integer) => {
            Some(i128::from_str_radix(integer.as_str(), integer.radix()).ok()?.to_string())
        }
        DeValue::Float(float) => Some(float.as_str().to_owned()),
        DeValue::Boolean(boolean) => Some(boolean.to_string()),
        DeValue::Array(items) => {
            let words: Option<Vec<&str>> = items.iter().map(|item| item.get_ref().as_str()).collect();
            Some(words?.join(","))
        }
        DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}
