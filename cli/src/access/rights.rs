//! Turns the words of `caudal access` into rules, and a rule into those words.

use std::net::IpAddr;

use caudal_client::administration::access::{Operation, Resource, Rule};

use crate::escape::shell_word;
use crate::failure::Failure;

/// Which user does what with which things.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct Rights {
    /// The user name, or '*' for all users
    pub(crate) user: String,
    /// Comma-separated list of produce, consume, read, write, create, delete, alter, describe,
    /// describe-configs, alter-configs or all
    #[arg(value_name = "OPERATION")]
    pub(crate) rights: String,
    /// A topic name, 'PREFIX*' or '*'
    #[arg(value_name = "TOPIC", value_delimiter = ',')]
    pub(crate) topics: Vec<String>,
    /// A consumer group name, 'PREFIX*' or '*'
    #[arg(short, long, value_name = "GROUP")]
    pub(crate) group: Vec<String>,
    /// A transactional ID, 'PREFIX*' or '*'
    #[arg(long, value_name = "ID")]
    pub(crate) transactional_id: Vec<String>,
    /// The cluster: describe covers metrics, users and ACLs; alter covers brokers, users and ACLs
    #[arg(long)]
    pub(crate) cluster: bool,
    /// Apply only to clients that connect from this IP address
    #[arg(long, value_name = "IP")]
    pub(crate) host: Option<IpAddr>,
}

impl Rights {
    /// One rule for each right and each thing that it applies to.
    pub(crate) fn rules(&self, deny: bool) -> Result<Vec<Rule>, Failure> {
        let cluster = Vec::from_iter(self.cluster.then(String::new));
        let things = [
            (Resource::Topic, &self.topics),
            (Resource::Group, &self.group),
            (Resource::TransactionalId, &self.transactional_id),
            (Resource::Cluster, &cluster),
        ];
        let mut rules = Vec::new();
        for right in self.rights.split(',') {
            let (operation, kinds) = meaning(right)?;
            let before = rules.len();
            for (resource, names) in
                things.iter().filter(|(resource, _)| kinds.is_none_or(|kinds| kinds.contains(resource)))
            {
                for name in *names {
                    let mut rule = pattern(Rule::allow(&self.user, operation, *resource, name))?;
                    (rule.deny, rule.host) = (deny, self.host.map(|host| host.to_string()));
                    rules.push(rule);
                }
            }
            if rules.len() == before {
                return Err(Failure::usage(format!(
                    "{right} requires a resource: specify a topic, 'PREFIX*' or '*'; see --help for other resources"
                )));
            }
        }
        let unused = things.iter().find(|(resource, names)| {
            !names.is_empty() && rules.iter().all(|rule| rule.resource != *resource)
        });
        if let Some((resource, _)) = unused {
            return Err(Failure::usage(format!(
                "{} does not apply to a {}: remove that argument",
                self.rights,
                resource.name()
            )));
        }
        rules.sort();
        rules.dedup();
        Ok(rules)
    }

    /// Whether the rule for a group may have been forgotten.
    pub(super) fn consumes_without_group(&self) -> bool {
        self.group.is_empty() && self.rights.split(',').any(|right| right == "consume")
    }
}

/// The operation of a right, and the kinds of things that it is limited to.
fn meaning(right: &str) -> Result<(Operation, Option<[Resource; 2]>), Failure> {
    // Kafka's tools write `DescribeConfigs` and `DESCRIBE_CONFIGS`.
    let plain = |word: &str| word.replace(['-', '_'], "").to_lowercase();
    match plain(right).as_str() {
        "produce" => Ok((Operation::Write, Some([Resource::Topic, Resource::TransactionalId]))),
        "consume" => Ok((Operation::Read, Some([Resource::Topic, Resource::Group]))),
        word => Operation::every()
            .find(|known| plain(known.name()) == word)
            .map(|known| (known, None))
            .ok_or_else(|| {
                let known: Vec<&str> = Operation::every().map(Operation::name).collect();
                Failure::usage(format!(
                    "unknown operation {right:?}: after the user name, specify one of produce, consume, {}",
                    known.join(", ")
                ))
            }),
    }
}

/// A star at the end makes a prefix. Kafka's tools can write a rule for a name with a star in it, which is `\*` here.
fn pattern(mut rule: Rule) -> Result<Rule, Failure> {
    if rule.name == "*" {
        return Ok(rule);
    }
    let written = std::mem::take(&mut rule.name);
    let mut letters = written.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => rule.name.push(letters.next_if(|next| matches!(next, '*' | '\\')).unwrap_or('\\')),
            '*' if letters.peek().is_none() => rule.prefixed = true,
            '*' => {
                return Err(Failure::usage(format!(
                    "invalid pattern {written:?}: * is allowed only at the end"
                )));
            }
            _ => rule.name.push(letter),
        }
    }
    Ok(rule)
}

/// The name of a rule as it is typed.
pub(crate) fn written(rule: &Rule) -> String {
    match (rule.name.as_str(), rule.prefixed) {
        ("*", false) => "*".to_owned(),
        (name, prefixed) => name.replace('\\', "\\\\").replace('*', "\\*") + if prefixed { "*" } else { "" },
    }
}

pub(crate) fn effect(rule: &Rule) -> &'static str {
    if rule.deny { "deny" } else { "allow" }
}

/// The command that adds a rule. Names come from other users, so none may become a flag or a second command.
pub(crate) fn command(rule: &Rule) -> String {
    let name = shell_word(&written(rule));
    let mut words = vec![shell_word(&rule.user), rule.operation.name().to_owned()];
    let mut flags = Vec::from_iter(rule.host.iter().map(|host| format!("--host={}", shell_word(host))));
    match rule.resource {
        Resource::Topic => words.push(name),
        Resource::Cluster => flags.push("--cluster".to_owned()),
        other => flags.push(format!("--{}={name}", other.name())),
    }
    let looks_like_flag = rule.user.starts_with('-') || rule.name.starts_with('-');
    let words = if looks_like_flag {
        [flags, vec!["--".to_owned()], words].concat()
    } else {
        [words, flags].concat()
    };
    format!("caudal access {} {}", effect(rule), words.join(" "))
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        rights: Rights,
    }

    fn rules(line: &str) -> Result<String, Failure> {
        let rules = Line::try_parse_from(format!("allow {line}").split(' ')).unwrap().rights.rules(false)?;
        Ok(rules.iter().map(command).collect::<Vec<_>>().join("; ").replace("caudal access allow ", ""))
    }

    #[test]
    fn each_right_applies_to_its_own_kinds_of_things() {
        for (line, expected) in [
            ("a consume orders-* --group billing", "a read 'orders-*'; a read --group=billing"),
            ("a produce,consume t -g g", "a read t; a write t; a read --group=g"),
            ("* DescribeConfigs t,u t", "'*' describe-configs t; '*' describe-configs u"),
            ("a describe --cluster --host 0::1", "a describe --host=::1 --cluster"),
            ("a read -- --cluster", "-- a read --cluster"),
            ("a read -g $(x)'", "a read --group='$(x)'\\'''"),
        ] {
            assert_eq!(rules(line).unwrap(), expected);
        }
    }

    #[test]
    fn words_that_would_have_no_effect_are_refused() {
        for (line, says) in [
            ("a consume", "consume requires a resource"),
            ("a produce t -g g", "does not apply to a group"),
            ("a orders read", "unknown operation"),
            ("a read *-eu", "only at the end"),
        ] {
            assert!(rules(line).unwrap_err().to_string().contains(says), "{line}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_listed_name_is_read_back_as_the_same_rule(name in "[a*\\\\é]{1,5}", prefixed: bool) {
            let named = |name: &str| Rule::allow("a", Operation::Read, Resource::Group, name);
            let mut rule = named(&name);
            rule.prefixed = prefixed;
            prop_assert_eq!(pattern(named(&written(&rule))).unwrap(), rule);
        }
    }
}
