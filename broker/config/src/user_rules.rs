//! `tls.user_rules`: derives a user name from a certificate's subject, in the syntax of Kafka's `ssl.principal.mapping.rules`.

use regex::bytes::{Regex, RegexBuilder};

use super::java_pattern;

const SYNTAX: &str = "expected rules such as RULE:^CN=([^,]+),.*$/$1/L or DEFAULT, separated by commas";

/// `tls.subject_format`: the spelling of a subject that the rules see.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SubjectFormat {
    /// Caudal's, and Java's if that names no existing user.
    #[default]
    Both,
    /// RFC 4514 with a keyword for every known attribute, such as `EMAIL=ops@shop.test,CN=mailer`.
    Caudal,
    /// As in Kafka, such as `1.2.840.113549.1.9.1=#160d…,CN=mailer`.
    Java,
}

/// The rules in their order. The default has none.
#[derive(Debug, Clone, Default)]
pub struct UserRules {
    text: String,
    rules: Vec<Rule>,
}

#[derive(Debug, Clone)]
enum Rule {
    /// The name is the whole subject.
    Default,
    Replace {
        /// The pattern, anchored at both ends.
        whole: Regex,
        pattern: Regex,
        /// In the syntax of [`regex`].
        replacement: String,
        change_case: fn(&str) -> String,
    },
}

impl PartialEq for UserRules {
    fn eq(&self, other: &UserRules) -> bool {
        self.text == other.text
    }
}

impl Eq for UserRules {}

impl UserRules {
    /// # Errors
    /// The number of the first invalid rule, and its fault.
    pub fn parse(text: &str) -> Result<UserRules, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let (rule, after) =
                Rule::parse(rest).map_err(|why| format!("rule {}: {why}", rules.len() + 1))?;
            rules.push(rule);
            rest = after;
        }
        Ok(UserRules { text: text.to_owned(), rules })
    }

    /// The name that the first matching rule gives.
    pub fn user(&self, subject: &str) -> Option<String> {
        let bytes = subject.as_bytes();
        match self.rules.iter().find(|rule| rule.matches(subject))? {
            Rule::Default => Some(subject.to_owned()),
            // Kafka replaces with the unanchored pattern. Its result can differ, and must name the same user here.
            Rule::Replace { pattern, replacement, change_case, .. } => {
                str::from_utf8(&pattern.replace_all(bytes, replacement.as_bytes())).ok().map(change_case)
            }
        }
    }

    /// The name that Kafka gives to a subject in Java's spelling.
    pub fn kafka_user(&self, subject: &str) -> Option<String> {
        match self.rules.iter().find(|rule| rule.matches(subject))? {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, replacement, change_case, .. } => {
                str::from_utf8(&replace_as_java(pattern, subject, replacement)).ok().map(change_case)
            }
        }
    }

    /// Whether a rule matches `subject` before any rule matches `other`.
    pub fn matches_earlier(&self, subject: &str, other: &str) -> bool {
        self.rules.iter().take_while(|rule| !rule.matches(other)).any(|rule| rule.matches(subject))
    }
}

/// Java's `replaceAll`. Unlike [`Regex::replace_all`], it also replaces an empty match directly after another match, so that
/// `RULE:.*/guest/` gives `guestguest`.
fn replace_as_java(pattern: &Regex, subject: &str, replacement: &str) -> Vec<u8> {
    let bytes = subject.as_bytes();
    let mut result = Vec::new();
    let mut copied = 0;
    let mut position = 0;
    while position <= bytes.len() {
        let Some(captures) = pattern.captures_at(bytes, position) else { break };
        let found = captures.get_match();
        // An empty pattern also matches between the bytes of a character.
        if !found.is_empty() || subject.is_char_boundary(found.start()) {
            result.extend_from_slice(&bytes[copied..found.start()]);
            captures.expand(replacement.as_bytes(), &mut result);
            copied = found.end();
        }
        position = found.end() + usize::from(found.is_empty());
    }
    result.extend_from_slice(&bytes[copied..]);
    result
}

impl Rule {
    fn matches(&self, subject: &str) -> bool {
        match self {
            Rule::Default => true,
            Rule::Replace { whole, .. } => whole.is_match(subject.as_bytes()),
        }
    }

    /// Reads one rule. Also returns the text after its comma.
    fn parse(text: &str) -> Result<(Rule, &str), String> {
        let (rule, rest) = match text.strip_prefix("DEFAULT") {
            Some(rest) => (Rule::Default, rest),
            None => {
                let (pattern, rest) = text.strip_prefix("RULE:").and_then(until_slash).ok_or(SYNTAX)?;
                let (replacement, rest) = until_slash(rest).ok_or(SYNTAX)?;
                let (change_case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
                    Some(("L", rest)) => (str::to_lowercase, rest),
                    Some(("U", rest)) => (str::to_uppercase, rest),
                    _ => (str::to_owned, rest),
                };
                let pattern = compile_in_either_syntax(pattern)?;
                let whole = compile(&format!(r"\A(?:{pattern})\z"))?;
                let replacement = translate(replacement, &pattern)?;
                (Rule::Replace { whole, pattern, replacement, change_case }, rest)
            }
        };
        let rest = rest.trim_start();
        Ok((rule, rest.strip_prefix(',').or(rest.is_empty().then_some("")).ok_or(SYNTAX)?.trim_start()))
    }
}

/// The text before and after the first slash that no backslash escapes.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut characters = text.char_indices();
    loop {
        match characters.next()? {
            (at, '/') => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => drop(characters.next()),
            _ => {}
        }
    }
}

/// A pattern that [`regex`] accepts keeps the meaning that it has in release 0.5.0. Any other is read as Java reads it.
fn compile_in_either_syntax(pattern: &str) -> Result<Regex, String> {
    compile(pattern).or_else(|_| {
        let Some(translated) = java_pattern::translate(pattern) else {
            return Err(format!(
                "the pattern `{pattern}` is invalid or not supported: check its brackets, and avoid backreferences, flags \
                 other than i, m and s, Unicode scripts, and (?i) with classes beyond ASCII"
            ));
        };
        compile(&translated).map_err(|why| why.replacen(&translated, pattern, 1))
    })
}

/// As in Java, `\w` and `(?i)` know only ASCII.
fn compile(pattern: &str) -> Result<Regex, String> {
    RegexBuilder::new(pattern).unicode(false).build().map_err(|error| {
        let message = error.to_string();
        let cause = message.lines().next_back().unwrap_or_default().trim_start_matches("error: ");
        format!("the pattern `{pattern}` is invalid or not supported: {cause}")
    })
}

/// Converts a replacement from Java's syntax, in which `$1x` is group 1 and a letter.
fn translate(mut java: &str, pattern: &Regex) -> Result<String, String> {
    let mut result = String::new();
    while let Some(at) = java.find(['\\', '$']) {
        result.push_str(&java[..at]);
        let (is_escape, rest) = (java[at..].starts_with('\\'), &java[at + 1..]);
        if is_escape {
            let mut characters = rest.chars();
            result.push_str(&characters.next().ok_or(SYNTAX)?.to_string().replace('$', "$$"));
            java = characters.as_str();
            continue;
        }
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let is_group =
            |length: &usize| rest[..*length].parse().is_ok_and(|n: usize| n < pattern.captures_len());
        let numbered = (1..=digits).rev().find(is_group).map(|length| rest.split_at(length));
        let named = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let named = named.filter(|(name, _)| pattern.capture_names().flatten().any(|known| known == *name));
        let (group, after) = numbered
            .or(named)
            .ok_or_else(|| format!("`${rest}` in the replacement names no group of the pattern"))?;
        result.push_str(&format!("${{{group}}}"));
        java = after;
    }
    Ok(result + java)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_names_the_user() {
        let rules = UserRules::parse(
            r"RULE:^CN=(.*?),OU=Services.*$/$1/L ,
              RULE:CN=(\w+),OU=(?<unit>\w+)/$1x@${unit}\$/U,RULE:(?i)cn=(a{1,2})\/b/$10/, RULE:O=(.*?),L=(.*?)/$1/,DEFAULT",
        )
        .unwrap();
        for (subject, user) in [
            ("CN=Jürgen,OU=Services,O=Shop", "jürgen"),
            ("CN=ann,OU=sales", "ANNX@SALES$"),
            ("CN=ann,OU=sales,O=Other", "CN=ann,OU=sales,O=Other"),
            ("CN=aa/b", "aa0"),
            ("O=shop,L=lisbon", "shoplisbon"),
        ] {
            assert_eq!(rules.user(subject).as_deref(), Some(user));
        }
        assert_eq!(UserRules::parse("RULE:CN=a|CN=b/x/").unwrap().user("CN=ab"), None);
    }

    #[test]
    fn an_invalid_rule_is_named_with_its_fault() {
        for (text, error) in [
            ("DEFAULT,RULE:CN=(.*)/$1", "rule 2: expected rules such as"),
            ("RULE:CN=(.*)/$1/X", "rule 1: expected"),
            ("RULE:CN=(?!admin)(.*)/$1/", "look-around"),
            ("RULE:a)|(b/x/", "is invalid"),
            ("RULE:CN=(.*)/$2/", "`$2` in the replacement names no group"),
        ] {
            let found = UserRules::parse(text).unwrap_err();
            assert!(found.contains(error), "{found}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_rules_or_an_error(text in r"(RULE:|DEFAULT|[/,\\$(){}.*1Lé QEpw\[\]-]){0,16}", subject in r"\PC{0,8}") {
            if let Ok(rules) = UserRules::parse(&text) {
                let name = rules.user(&subject);
                prop_assert!(!text.trim_start().starts_with("DEFAULT") || name == Some(subject));
            }
        }
    }
}
