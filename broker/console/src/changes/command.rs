//! The `caudal` command that is equivalent to a change, quoted for a shell.

use std::fmt::Display;

use caudal_display::escape::{is_plain, shell_word};

#[derive(Debug, Clone)]
pub(crate) struct Command {
    subcommand: &'static str,
    options: String,
}

impl Command {
    pub(crate) fn new(subcommand: &'static str) -> Command {
        Command { subcommand, options: String::new() }
    }

    pub(crate) fn flag(mut self, name: &str) -> Command {
        self.options.extend([" ", name]);
        self
    }

    pub(crate) fn option(self, name: &str, value: impl Display) -> Command {
        let value = value.to_string();
        // After a space, the CLI would take such a value for another option.
        let separator = if value.starts_with('-') { '=' } else { ' ' };
        self.flag(&format!("{name}{separator}{}", word(&value)))
    }

    pub(crate) fn option_if(self, name: &str, value: Option<impl Display>) -> Command {
        value.into_iter().fold(self, |command, value| command.option(name, value))
    }

    /// The command line for a topic, a group or a transactional id.
    pub(crate) fn on(self, name: &str) -> String {
        let Command { subcommand, options } = self;
        match name.starts_with('-') {
            true => format!("caudal {subcommand}{options} -- {}", word(name)),
            false => format!("caudal {subcommand} {}{options}", word(name)),
        }
    }
}

/// One word of a command line. Invisible characters would not survive copying, and are written as escapes in `$'…'`.
pub(super) fn word(text: &str) -> String {
    if text.chars().all(is_plain) {
        // An equals sign is special only at the beginning of a word.
        let is_pair = text
            .split_once('=')
            .is_some_and(|(key, value)| shell_word(key) == key && shell_word(value) == value);
        return if is_pair { text.to_owned() } else { shell_word(text) };
    }
    let escaped = text.chars().map(|c| match c {
        '\'' | '\\' | '\n' | '\t' => c.escape_default().to_string(),
        _ if is_plain(c) => c.to_string(),
        _ => c.to_string().bytes().map(|byte| format!("\\{byte:03o}")).collect(),
    });
    format!("$'{}'", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_or_value_that_begins_with_a_dash_is_not_taken_for_an_option() {
        let seek = || Command::new("group seek").option("--to", -5).flag("--execute");
        assert_eq!(seek().on("a b"), "caudal group seek 'a b' --to=-5 --execute");
        assert_eq!(seek().on("--help"), "caudal group seek --to=-5 --execute -- --help");
    }

    #[test]
    fn a_shell_reads_every_word_as_it_was() {
        let characters = "a1=~'\"\\$`!*;& \n\t\r\u{1b}é\u{202e}";
        let pairs =
            characters.chars().flat_map(|one| characters.chars().map(move |other| format!("{one}{other}1")));
        let texts: Vec<String> = pairs.chain([String::new(), "a=b".into(), "a=~".into()]).collect();
        let words: Vec<String> = texts.iter().map(|text| word(text)).collect();
        let script = format!("printf '%s\\0' {}", words.join(" "));
        let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(output).unwrap().split_terminator('\0').collect::<Vec<_>>(), texts);
    }
}
