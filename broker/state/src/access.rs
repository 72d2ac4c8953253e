//! Users and rules: the part of the catalog that says who may do what.
//!
//! Ids, salts and keys are drawn and derived by the caller, and travel in the command. No password is ever here.

mod keys;
mod rules;
#[cfg(test)]
mod tests;
mod user;
pub(super) mod wire;

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, ResourceType, Right, UserId};

pub use self::keys::{KeyKind, UserKey};
pub use self::rules::{EVERY, Rule, Rules};
pub use self::user::{Credential, NewCredential, Password, Quota, SubjectKind, User, UserChange};
use crate::limits::{ACCESS_NAME_BYTES_MAX, RULES_MAX, RULES_PER_REQUEST_MAX, USERS_MAX};

/// The topic of the audit trail.
pub const AUDIT_TOPIC: &str = "__audit";

/// All users and rules of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Access {
    users: BTreeMap<UserId, Arc<User>>,
    by_name: BTreeMap<Arc<str>, UserId>,
    by_subject: BTreeMap<(SubjectKind, Arc<str>), UserId>,
    by_key: BTreeMap<Arc<str>, UserId>,
    rules: Rules,
    /// It comes with the first user.
    salt_key: Option<SaltKey>,
}

/// Derives the salts that logins of unknown users are shown: every broker shows the same, as for a user that exists.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct SaltKey(pub [u8; 32]);

impl fmt::Debug for SaltKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SaltKey(..)")
    }
}

/// A request and a command alike: it leaves nothing to resolve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    CreateUser { name: String, id: UserId, salt_key: SaltKey, change: UserChange },
    AlterUser { name: String, change: UserChange },
    DeleteUser { name: String },
    AlterRules { remove: Vec<Rule>, add: Vec<Rule> },
    AddKey { name: String, key: UserKey },
    RevokeKey { name: String, id: String },
}

/// What a change has done.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AccessChanged {
    /// The user that was created or altered.
    pub user: Option<Arc<User>>,
    pub rules_removed: u32,
    pub rules_added: u32,
}

/// What decides whether a user has a right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision<'a> {
    Admin,
    Rule(&'a Rule),
    NoRule,
}

impl Decision<'_> {
    pub fn allows(self) -> bool {
        matches!(self, Decision::Admin | Decision::Rule(Rule { deny: false, .. }))
    }
}

impl Access {
    /// The numbers of users, rules and keys.
    pub(crate) fn counts(&self) -> (usize, usize, usize) {
        (self.users.len(), self.rules.count(), self.by_key.len())
    }

    pub fn user(&self, id: UserId) -> Option<&Arc<User>> {
        self.users.get(&id)
    }

    /// Errors: there is no such user.
    pub fn named(&self, name: &str) -> Result<&Arc<User>, AccessRefusal> {
        let user = self.by_name.get(name).and_then(|id| self.user(*id));
        user.ok_or_else(|| AccessRefusal::UnknownUser {
            user: name.chars().take(ACCESS_NAME_BYTES_MAX).collect(),
        })
    }

    /// The user that a certificate or token with this subject proves.
    pub fn of_subject(&self, kind: SubjectKind, subject: &Arc<str>) -> Option<UserId> {
        self.by_subject.get(&(kind, Arc::clone(subject))).copied()
    }

    /// Sorted by name.
    pub fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values().filter_map(|id| self.user(*id))
    }

    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Whether a user or a rule exists, or a user ever did.
    pub fn was_used(&self) -> bool {
        *self != Access::default()
    }

    pub fn salt_key(&self) -> SaltKey {
        self.salt_key.unwrap_or_default()
    }

    /// Decides for a user at an address; `None` is an address that no rule names.
    pub fn decide(&self, user: &User, host: Option<IpAddr>, right: Right<'_>) -> Decision<'_> {
        use Operation::{Create, Describe, DescribeConfigs, Read};
        let is_topic = right.resource == ResourceType::Topic;
        let is_audit = is_topic && right.name == AUDIT_TOPIC;
        // No user can forge or shorten the record of what it did.
        if is_audit && !matches!(right.operation, Read | Describe | DescribeConfigs) {
            return Decision::NoRule;
        }
        if user.admin {
            return Decision::Admin;
        }
        let mut allowing = None;
        for rule in self.rules.about(&user.name, right.name).filter(|rule| rule.applies(host, right)) {
            if rule.deny {
                return Decision::Rule(rule);
            }
            // A rule for all topics does not mean the audit trail.
            if !is_audit || *rule.name == *AUDIT_TOPIC {
                allowing.get_or_insert(rule);
            }
        }
        match allowing {
            Some(rule) => Decision::Rule(rule),
            None if is_topic && right.operation == Create => self.decide(user, host, Right::cluster(Create)),
            None => Decision::NoRule,
        }
    }

    /// Whether there is a name of a topic that the user may write. An idempotent producer asks for its id before it names one.
    pub fn writes_some_topic(&self, user: &User, host: Option<IpAddr>) -> bool {
        self.decide(user, host, Right::cluster(Operation::IdempotentWrite)).allows()
            || self.allows_some(user, host, ResourceType::Topic, Operation::Write)
    }

    /// Whether there is a name for which the user has this permission.
    pub fn allows_some(
        &self,
        user: &User,
        host: Option<IpAddr>,
        resource: ResourceType,
        operation: Operation,
    ) -> bool {
        let allows = |name: &str| self.decide(user, host, Right { operation, resource, name }).allows();
        let mut rules = self.rules.of(&user.name).chain(self.rules.of(EVERY));

        // No rule has this character: it stands for the names, also behind a prefix, that none denies.
        allows("\0")
            || rules.any(
                |rule| if rule.prefixed { allows(&format!("{}\0", rule.name)) } else { allows(&rule.name) },
            )
    }

    /// The users and rules after a change. Errors: it is refused as a whole.
    pub fn changed(&self, change: AccessChange) -> Result<(Access, AccessChanged), Refusal> {
        let (mut after, mut changed) = (self.clone(), AccessChanged::default());
        match change {
            AccessChange::CreateUser { name, id, salt_key, change } => {
                if self.by_name.contains_key(&*name) {
                    return Err(AccessRefusal::UserExists { user: name }.into());
                }
                if self.users.len() >= USERS_MAX {
                    return Err(invalid(
                        "name",
                        format!("a cluster can have at most {USERS_MAX} users: delete unused ones"),
                    ));
                }
                after.salt_key.get_or_insert(salt_key);
                changed.user = Some(after.put(User::new(id, &name)?.changed(change)?)?);
            }
            AccessChange::AlterUser { name, change } => {
                let user = after.take(&name)?;
                changed.user = Some(after.put(User::clone(&user).changed(change)?)?);
            }
            AccessChange::DeleteUser { name } => {
                after.take(&name)?;
                after.rules.remove_user(&name);
            }
            AccessChange::AlterRules { remove, add } => changed = after.alter_rules(&remove, add)?,
            AccessChange::AddKey { name, key } => changed.user = Some(after.add_key(&name, key)?),
            AccessChange::RevokeKey { name, id } => changed.user = Some(after.revoke_key(&name, &id)?),
        }
        Ok((after, changed))
    }

    /// Errors: the rule is not valid, or names a user that does not exist.
    pub fn check_rule(&self, rule: &Rule) -> Result<(), Refusal> {
        if *rule.user != *EVERY {
            self.named(&rule.user)?;
        }
        rule.check()
    }

    fn alter_rules(&mut self, remove: &[Rule], add: Vec<Rule>) -> Result<AccessChanged, Refusal> {
        let count = remove.len() + add.len();
        if count > RULES_PER_REQUEST_MAX {
            return Err(invalid(
                "rules",
                format!("{count} ACLs exceed the limit of {RULES_PER_REQUEST_MAX} per request"),
            ));
        }
        let mut changed = AccessChanged::default();
        for rule in remove {
            self.check_rule(rule)?;
            changed.rules_removed += u32::from(self.rules.remove(rule));
        }
        for rule in add {
            self.check_rule(&rule)?;
            changed.rules_added += u32::from(self.rules.insert(rule));
        }
        if self.rules.count() > RULES_MAX {
            return Err(invalid(
                "rules",
                format!(
                    "a cluster can have at most {RULES_MAX} ACLs: use a prefix to cover many names with one"
                ),
            ));
        }
        Ok(changed)
    }

    /// Errors: its id, its name or one of its subjects or keys is another user's.
    fn put(&mut self, user: User) -> Result<Arc<User>, Refusal> {
        for subject in &user.subjects {
            if let Some(other) = self.by_subject.insert(subject.clone(), user.id).and_then(|id| self.user(id))
            {
                return Err(invalid(
                    "subjects",
                    format!("{:?} is already mapped to user {:?}", subject.1, other.name),
                ));
            }
        }
        for key in &user.keys {
            if self.by_key.insert(Arc::clone(&key.id), user.id).is_some() {
                return Err(invalid("key", "it belongs to another user: generate a new one"));
            }
        }
        let user = Arc::new(user);
        if self.by_name.insert(Arc::clone(&user.name), user.id).is_some()
            || self.users.insert(user.id, Arc::clone(&user)).is_some()
        {
            return Err(invalid("name", "the generated id belongs to another user: try again"));
        }
        Ok(user)
    }

    fn take(&mut self, name: &str) -> Result<Arc<User>, Refusal> {
        let user = Arc::clone(self.named(name)?);
        self.users.remove(&user.id);
        self.by_name.remove(name);
        for subject in &user.subjects {
            self.by_subject.remove(subject);
        }
        for key in &user.keys {
            self.by_key.remove(&key.id);
        }
        Ok(user)
    }
}

fn invalid(field: &str, why: impl Into<String>) -> Refusal {
    Refusal::InvalidArgument { field: field.to_owned(), why: why.into() }
}

fn check_text(field: &str, text: &str, max: usize) -> Result<(), Refusal> {
    if !(1..=max).contains(&text.len()) {
        return Err(invalid(field, format!("the length is {} bytes, but must be 1 to {max}", text.len())));
    }
    match text.chars().find(|c| c.is_control()) {
        Some(found) => Err(invalid(field, format!("{text:?} contains the control character {found:?}"))),
        None => Ok(()),
    }
}
