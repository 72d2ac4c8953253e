//! Reads the declarations of a file from TOML, with the line of each value.

use std::collections::BTreeMap;
use std::ops::Range;

use caudal_display::units::plain_topic_value;
use toml::de::DeTable;

use super::acl::AclTable;
use super::entry::{Entry, meant};
use super::queue::DeclaredQueue;
use super::{Declarations, Declared, Located, TOPICS_MAX, is_managed_setting};
use crate::values::{AUDIT_TOPIC, TOPIC_KEYS, not_toml};

const TABLES: [&str; 3] = ["topic", "queue", "acl"];

/// The keys of a topic that are not settings, and the words that other tools have for them.
const OWN_KEYS: [&str; 3] = ["name", "partitions", "replicas"];
const SYNONYMS: [(&str, &str); 3] =
    [("replication.factor", "replicas"), ("num.partitions", "partitions"), ("partition.count", "partitions")];

/// The declarations in the order of the text, or all errors in that order.
pub(super) fn declarations(text: &str) -> Result<Declarations, Vec<Located<String>>> {
    let document = DeTable::parse(text).map_err(|error| vec![syntax_error(text, &error)])?;
    let newlines = text.match_indices('\n').map(|(at, _)| at).collect();
    let mut parser = Parser { newlines, errors: Vec::new(), found: Declarations::default() };

    for (key, value) in document.get_ref() {
        let kind: &str = key.get_ref();
        let Some(items) = value.get_ref().as_array().filter(|_| TABLES.contains(&kind)) else {
            let meant = meant(kind, &TABLES, &[("access", "acl"), ("acls", "acl")]).unwrap_or("topic");
            parser.error(parser.line(&key.span()), format!("unexpected {kind:?}: {}", form(meant)));
            continue;
        };
        for item in items.iter() {
            let line = parser.line(&item.span());
            match item.get_ref().as_table() {
                Some(table) => parser.table(kind, line, table),
                None => parser.error(line, format!("expected a table: {}", form(kind))),
            }
        }
    }
    parser.finish()
}

/// The key that every table of this kind must have.
fn naming_key(kind: &str) -> &'static str {
    if kind == "acl" { "user" } else { "name" }
}

fn form(kind: &str) -> String {
    format!("begin each {kind} with the lines [[{kind}]] and {} = \"NAME\"", naming_key(kind))
}

fn syntax_error(text: &str, error: &toml::de::Error) -> Located<String> {
    let (line, why) = not_toml(text, error);
    let value =
        text.lines().nth(line - 1).and_then(|line| line.split_once('=')).map(|(_, value)| value.trim());
    let is_unquoted = value.is_some_and(|value| value.starts_with(char::is_alphanumeric));
    let hint = match why.contains("duplicate") {
        true => {
            "; each topic, queue or ACL needs its own [[topic]], [[queue]] or [[acl]] line, and each key can appear once in it"
        }
        false if is_unquoted => "; put text and values with units in quotes, as in \"7d\"",
        false => "",
    };
    Located { value: format!("invalid TOML: {why}{hint}"), line }
}

struct Parser {
    /// The position of each line feed.
    newlines: Vec<usize>,
    errors: Vec<Located<String>>,
    found: Declarations,
}

impl Parser {
    fn line(&self, span: &Range<usize>) -> usize {
        self.newlines.partition_point(|at| *at < span.start) + 1
    }

    fn error(&mut self, line: usize, message: String) {
        self.errors.push(Located { value: message, line });
    }

    fn table(&mut self, kind: &str, line: usize, table: &DeTable<'_>) {
        let mut entries = Vec::new();
        self.flatten("", table, &mut entries);
        entries.sort_by_key(|entry| entry.line);

        let key = naming_key(kind);
        let named = entries.iter().find(|entry| entry.key == key);
        let Some(Located { value: name, line }) = named.and_then(|it| Some(it.located(it.text().ok()?)))
        else {
            return self.error(line, format!("this {kind} has no {key}: {}", form(kind)));
        };

        let subject = if kind == "acl" { format!("user {name}") } else { format!("{kind} {name}") };
        match kind {
            "topic" => {
                let mut topic = Declared { name, line, ..Declared::default() };
                self.read(&subject, &entries, |entry| add(&mut topic, entry));
                self.found.topics.push(topic);
            }
            "queue" => {
                let mut queue = DeclaredQueue::new(name, line);
                if self.read(&subject, &entries, |entry| queue.add(entry))
                    && let Err(error) = queue.check()
                {
                    self.error(error.line, format!("{subject}: {}", error.value));
                }
                self.found.queues.push(queue);
            }
            _ => {
                let mut acl = AclTable::default();
                if self.read(&subject, &entries, |entry| acl.add(entry)) {
                    match acl.rules() {
                        Ok(rules) => {
                            self.found.acls.extend(rules.into_iter().map(|value| Located { value, line }))
                        }
                        Err(why) => self.error(line, format!("{subject}: {why}")),
                    }
                }
            }
        }
    }

    /// Returns whether all entries are valid.
    fn read(
        &mut self,
        subject: &str,
        entries: &[Entry],
        mut add: impl FnMut(&Entry) -> Result<(), String>,
    ) -> bool {
        let before = self.errors.len();
        for entry in entries {
            if let Err(why) = add(entry) {
                self.error(entry.line, format!("{subject}: {} {why}", entry.key));
            }
        }
        self.errors.len() == before
    }

    /// TOML reads the unquoted key `retention.ms` as a table `retention`, so nested keys are joined again.
    fn flatten(&self, prefix: &str, table: &DeTable<'_>, entries: &mut Vec<Entry>) {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            match value.get_ref().as_table() {
                Some(nested) => self.flatten(&format!("{name}."), nested, entries),
                None => entries.push(Entry::new(name, self.line(&key.span()), value.get_ref())),
            }
        }
    }

    /// Checks the file as a whole.
    fn finish(mut self) -> Result<Declarations, Vec<Located<String>>> {
        let found = std::mem::take(&mut self.found);
        let topics = found.topics.iter().map(|topic| ("topic", &topic.name, topic.line));
        let queues = found.queues.iter().map(|queue| ("queue", &queue.name, queue.line));

        let mut first_lines = BTreeMap::new();
        for (kind, name, line) in topics.chain(queues) {
            if let Some(first) = first_lines.insert((kind, name), line) {
                self.error(line, format!("{kind} {name} is already declared on line {first}"));
            }
        }
        if first_lines.is_empty() && found.acls.is_empty() && self.errors.is_empty() {
            // A failed export leaves an empty file, which would pass every check.
            self.error(1, format!("the file declares no topics, queues or ACLs: {}", form("topic")));
        }
        if let Some(topic) = found.topics.get(TOPICS_MAX) {
            self.error(topic.line, format!("a file can declare at most {TOPICS_MAX} topics: split it"));
        }

        self.errors.sort_by_key(|error| error.line);
        if self.errors.is_empty() { Ok(found) } else { Err(self.errors) }
    }
}

/// The error completes a sentence that begins with the key.
fn add(topic: &mut Declared, entry: &Entry) -> Result<(), String> {
    let key = entry.key.as_str();
    let value = entry.text()?;
    let count = || match value.trim().parse() {
        Ok(count @ 1..) => Ok(entry.located(count)),
        _ => Err("must be a positive whole number"),
    };

    let is_repeated = match key {
        // A broker takes this topic for evidence that its cluster is secured, so a file must not create it either.
        "name" if value == AUDIT_TOPIC => {
            return Err("belongs to the brokers: remove the topic from the file".into());
        }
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
            check_not_own(key)?;
            let value = plain_topic_value(key, value.trim().to_owned())?;
            topic.settings.insert(key.to_owned(), entry.located(value)).is_some()
        }
    };
    if is_repeated { Err("is declared twice".into()) } else { Ok(()) }
}

/// The brokers judge all other keys, because they may have newer settings. But they do not know the file's own keys.
fn check_not_own(key: &str) -> Result<(), String> {
    let keys: Vec<&str> = TOPIC_KEYS.iter().map(|setting| setting.name).chain(OWN_KEYS).collect();
    if keys.contains(&key) {
        return Ok(());
    }

    match meant(key, &keys, &SYNONYMS).filter(|near| OWN_KEYS.contains(near)) {
        Some(near) => Err(format!("is unknown; did you mean {near:?}?")),
        None => Ok(()),
    }
}
