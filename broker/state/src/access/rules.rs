//! Rules, indexed so that a check looks only at those that name its user and its resource.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, ResourceType, Right};

use super::{check_text, invalid};
use crate::limits::ACCESS_NAME_BYTES_MAX;

/// In a rule: every user, or every name.
pub const EVERY: &str = "*";

/// One of Kafka's ACLs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rule {
    pub user: Arc<str>,
    pub resource: ResourceType,
    /// Empty for the cluster.
    pub name: Arc<str>,
    pub prefixed: bool,
    pub operation: Operation,
    pub deny: bool,
    /// `None` for every address.
    pub host: Option<IpAddr>,
}

impl Rule {
    /// The rule that gives a user exactly one right.
    pub fn allowing(user: &str, Right { operation, resource, name }: Right<'_>) -> Rule {
        Rule {
            user: user.into(),
            resource,
            name: name.into(),
            prefixed: false,
            operation,
            deny: false,
            host: None,
        }
    }

    /// Whether it is about the resource of this name.
    pub fn covers(&self, name: &str) -> bool {
        if self.prefixed {
            name.starts_with(&*self.name)
        } else {
            *self.name == *name || *self.name == *EVERY
        }
    }

    pub(super) fn applies(&self, host: Option<IpAddr>, right: Right<'_>) -> bool {
        let is_named = self.operation == right.operation || self.operation == Operation::All;
        self.resource == right.resource
            && (is_named || (!self.deny && self.operation.implies(right.operation)))
            && (self.host.is_none() || self.host == host)
            && self.covers(right.name)
    }

    /// Refuses a rule that could never apply: its author would believe that it does.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let name = &*self.name;
        if self.resource == ResourceType::Cluster {
            let is_plain = name.is_empty() && !self.prefixed;
            return if is_plain {
                Ok(())
            } else {
                Err(invalid("name", "must be empty in an ACL on the cluster"))
            };
        }
        check_text("name", name, ACCESS_NAME_BYTES_MAX)?;
        let is_foreign = |c: &char| !c.is_ascii_alphanumeric() && !"._-".contains(*c);
        match name.chars().find(is_foreign) {
            _ if name == EVERY && self.prefixed => Err(invalid(
                "name",
                "\"*\" is not a valid prefix: use the literal name \"*\" to match all names",
            )),
            Some(found) if name != EVERY && self.resource == ResourceType::Topic => {
                let why = format!(
                    "a topic name cannot contain {found:?}: specify one topic, a prefix, or \"*\" for all topics"
                );
                Err(invalid("name", why))
            }
            _ => Ok(()),
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let right = Right { operation: self.operation, resource: self.resource, name: &self.name };
        write!(f, "{} {:?} {right}", if self.deny { "deny" } else { "allow" }, self.user)?;
        if self.prefixed {
            f.write_str(" as a prefix")?;
        }
        self.host.map_or(Ok(()), |host| write!(f, " from {host}"))
    }
}

/// A set of rules. A clone shares the rules of each user until they change.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rules(BTreeMap<Arc<str>, Arc<OfUser>>);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct OfUser {
    by_name: BTreeMap<Arc<str>, BTreeSet<Rule>>,
    /// How many prefixes there are of each length: only those beginnings of a name are looked up.
    prefixes: BTreeMap<usize, usize>,
    count: usize,
}

impl Rules {
    /// Sorted by user, then by name.
    pub fn all(&self) -> impl Iterator<Item = &Rule> {
        self.0.values().flat_map(|rules| rules.by_name.values().flatten())
    }

    /// The rules that name this user; without those for [`EVERY`] user.
    pub fn of<'a>(&'a self, user: &str) -> impl Iterator<Item = &'a Rule> + use<'a> {
        self.0.get(user).into_iter().flat_map(|rules| rules.by_name.values().flatten())
    }

    /// At least all rules that apply to a user and a resource of this name.
    pub(super) fn about<'a>(&'a self, user: &str, name: &str) -> impl Iterator<Item = &'a Rule> {
        [self.0.get(user), self.0.get(EVERY)].into_iter().flatten().flat_map(move |rules| {
            let beginnings = rules.prefixes.range(..name.len()).filter_map(|(length, _)| name.get(..*length));
            [name, EVERY].into_iter().chain(beginnings).filter_map(|name| rules.by_name.get(name)).flatten()
        })
    }

    pub(super) fn count(&self) -> usize {
        self.0.values().map(|rules| rules.count).sum()
    }

    /// Returns whether it is new.
    pub(super) fn insert(&mut self, rule: Rule) -> bool {
        let rules = Arc::make_mut(self.0.entry(Arc::clone(&rule.user)).or_default());
        let prefix = rule.prefixed.then_some(rule.name.len());
        if !rules.by_name.entry(Arc::clone(&rule.name)).or_default().insert(rule) {
            return false;
        }
        rules.count += 1;
        if let Some(length) = prefix {
            *rules.prefixes.entry(length).or_default() += 1;
        }
        true
    }

    /// Returns whether it was there.
    pub(super) fn remove(&mut self, rule: &Rule) -> bool {
        let Some(rules) = self.0.get_mut(&rule.user).map(Arc::make_mut) else { return false };
        let Some(named) = rules.by_name.get_mut(&rule.name) else { return false };
        if !named.remove(rule) {
            return false;
        }
        if named.is_empty() {
            rules.by_name.remove(&rule.name);
        }
        if rule.prefixed {
            rules.prefixes.entry(rule.name.len()).and_modify(|count| *count -= 1);
            rules.prefixes.retain(|_, count| *count > 0);
        }
        rules.count -= 1;
        if rules.count == 0 {
            self.remove_user(&rule.user);
        }
        true
    }

    pub(super) fn remove_user(&mut self, user: &str) {
        self.0.remove(user);
    }
}
