//! `tls.user_rules`: derives a user name from a certificate's subject, in the syntax of Kafka's `ssl.principal.mapping.rules`.

use regex::bytes::{Regex, RegexBuilder};

const SYNTAX: &str = "expected rules such as RULE:^CN=([^,]+),.*$/$1/L or DEFAULT, separated by commas";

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
        let matches = |rule: &&Rule| match rule {
            Rule::Default => true,
            Rule::Replace { whole, .. } => whole.is_match(bytes),
        };
        match self.rules.iter().find(matches)? {
            Rule::Default => Some(subject.to_owned()),
            // Kafka replaces with the unanchored pattern. Its result can differ, and must name the same user here.
            Rule::Replace { pattern, replacement, change_case, .. } => {
                str::from_utf8(&pattern.replace_all(bytes, replacement.as_bytes())).ok().map(change_case)
            }
        }
    }
}

impl Rule {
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
                let (pattern, whole) = (compile(pattern)?, compile(&format!(r"\A(?:{pattern})\z"))?);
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

/// As in Java, `\w` and `(?i)` know only ASCII.
fn compile(pattern: &str) -> Result<Regex, String> {
    RegexBuilder::new(pattern).unicode(false).build().map_err(|error| {
        let message = error.to_string();
        let cause = message.lines().next_back().unwrap_or_default().trim_start_matches("error: ");
        let cause =
            cause.replace("Unicode not allowed here", r"write a class such as [a-z0-9] instead of \p{…}");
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
        fn any_text_is_rules_or_an_error(text in r"(RULE:|DEFAULT|[/,\\$(){}.*1Lé ]){0,16}", subject in r"\PC{0,8}") {
            if let Ok(rules) = UserRules::parse(&text) {
                let name = rules.user(&subject);
                prop_assert!(!text.trim_start().starts_with("DEFAULT") || name == Some(subject));
            }
        }
    }
}
