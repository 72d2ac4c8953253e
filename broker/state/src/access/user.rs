//! A user: what proves it, and its quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::UserId;
use caudal_proto::scram::{ITERATIONS, ITERATIONS_MAX, Keys, Mechanism};

use super::{EVERY, UserKey, check_text, invalid};
use crate::limits::{ACCESS_NAME_BYTES_MAX, SALT_BYTES_MAX, SUBJECT_BYTES_MAX, SUBJECTS_PER_USER_MAX};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    pub id: UserId,
    pub name: Arc<str>,
    pub admin: bool,
    pub credentials: BTreeMap<Mechanism, Credential>,
    pub subjects: BTreeSet<(SubjectKind, Arc<str>)>,
    /// In the order in which they were added.
    pub keys: Vec<UserKey>,
    /// A quota that is absent is no limit.
    pub quotas: BTreeMap<Quota, u64>,
    /// The newest [`Password::generation`].
    pub(super) generation: u64,
}

/// What has a subject. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectKind {
    Certificate = 0,
    Oidc = 1,
}

impl SubjectKind {
    pub(super) const CASES: [SubjectKind; 2] = [SubjectKind::Certificate, SubjectKind::Oidc];
}

/// What a user may use of each broker: connections at a time, the others in a second. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quota {
    ProduceBytes = 0,
    FetchBytes = 1,
    Requests = 2,
    Connections = 3,
}

impl Quota {
    pub const CASES: [Quota; 4] =
        [Quota::ProduceBytes, Quota::FetchBytes, Quota::Requests, Quota::Connections];
}

/// What one SCRAM mechanism keeps. Both passwords have one salt, since a client gets it before it proves either.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credential {
    pub salt: Vec<u8>,
    pub iterations: u32,
    /// The current one, then perhaps the one before it.
    pub passwords: Vec<Password>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Password {
    pub keys: Keys,
    /// Numbers the passwords of a user: a login ends with the one that it was made with. Mechanisms that were set
    /// together have one number.
    pub generation: u64,
    /// When a password that was replaced ends, in ms since the epoch.
    pub until_ms: Option<i64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewCredential {
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub keys: Keys,
}

/// What is absent stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct UserChange {
    pub admin: Option<bool>,
    /// `None` removes the passwords of a mechanism.
    pub credentials: BTreeMap<Mechanism, Option<NewCredential>>,
    /// Until when the passwords that these replace stay valid.
    pub old_until_ms: Option<i64>,
    pub subjects: BTreeMap<SubjectKind, Vec<String>>,
    /// 0 removes a quota.
    pub quotas: BTreeMap<Quota, u64>,
}

impl User {
    pub(super) fn new(id: UserId, name: &str) -> Result<User, Refusal> {
        check_text("name", name, ACCESS_NAME_BYTES_MAX)?;
        // A colon ends the name in HTTP's Basic. Callers that are no users are shown in parentheses.
        if name == EVERY || name.contains(':') || name.starts_with('(') || name.trim() != name {
            let why = "it must not contain \":\", start with \"(\", start or end with a space, or be \"*\"";
            return Err(invalid("name", format!("invalid user name {name:?}: {why}")));
        }
        let (credentials, subjects, keys, quotas) = Default::default();
        Ok(User { id, name: name.into(), admin: false, credentials, subjects, keys, quotas, generation: 0 })
    }

    /// Its passwords of all mechanisms, also those whose time is over.
    pub fn passwords(&self) -> impl Iterator<Item = &Password> {
        self.credentials.values().flat_map(|credential| &credential.passwords)
    }

    pub fn subjects_of(&self, kind: SubjectKind) -> Vec<String> {
        self.subjects.iter().filter(|(of, _)| *of == kind).map(|(_, subject)| subject.to_string()).collect()
    }

    pub(super) fn changed(mut self, change: UserChange) -> Result<User, Refusal> {
        self.admin = change.admin.unwrap_or(self.admin);
        self.generation += u64::from(!change.credentials.is_empty());
        // Kafka's tools replace one mechanism at a time. The password that they replace must not live on under the other.
        let current = |of: &Credential| of.passwords.first().map(|password| password.generation);
        let set = change.credentials.iter().filter(|(_, new)| new.is_some());
        let replaced: Vec<_> =
            set.filter_map(|(mechanism, _)| self.credentials.get(mechanism)).map(current).collect();
        self.credentials.retain(|mechanism, of| {
            change.credentials.contains_key(mechanism) || !replaced.contains(&current(of))
        });
        for (mechanism, new) in change.credentials {
            let before = self.credentials.remove(&mechanism);
            if let Some(new) = new {
                self.set_password(mechanism, new, before.zip(change.old_until_ms))?;
            }
        }
        for (kind, subjects) in change.subjects {
            if subjects.len() > SUBJECTS_PER_USER_MAX {
                return Err(invalid(
                    "subjects",
                    format!("a user can have at most {SUBJECTS_PER_USER_MAX} subjects of each kind"),
                ));
            }
            subjects.iter().try_for_each(|subject| check_text("subjects", subject, SUBJECT_BYTES_MAX))?;
            self.subjects.retain(|(of, _)| *of != kind);
            self.subjects.extend(subjects.into_iter().map(|subject| (kind, subject.into())));
        }
        self.quotas.extend(change.quotas);
        self.quotas.retain(|_, limit| *limit > 0);
        Ok(self)
    }

    fn set_password(
        &mut self,
        mechanism: Mechanism,
        new: NewCredential,
        kept: Option<(Credential, i64)>,
    ) -> Result<(), Refusal> {
        let NewCredential { salt, iterations, keys } = new;
        if !(ITERATIONS..=ITERATIONS_MAX).contains(&iterations) {
            return Err(invalid(
                "iterations",
                format!("{iterations} is out of range: expected {ITERATIONS} to {ITERATIONS_MAX}"),
            ));
        }
        let bytes = mechanism.key_bytes();
        if !(1..=SALT_BYTES_MAX).contains(&salt.len())
            || keys.stored.len() != bytes
            || keys.server.len() != bytes
        {
            return Err(invalid(
                "credentials",
                format!("the salt must be 1 to {SALT_BYTES_MAX} bytes long, and each key {bytes} bytes"),
            ));
        }
        let mut passwords = vec![Password { keys, generation: self.generation, until_ms: None }];
        if let Some((before, until_ms)) = kept {
            if (&before.salt, before.iterations) != (&salt, iterations) {
                let why = "cannot keep the old password because it has a different salt: it may just have been changed";
                return Err(invalid("keep_old_password_ms", why));
            }
            // A request that is sent twice must not push the old password out.
            let (same, other): (Vec<_>, Vec<_>) =
                before.passwords.into_iter().partition(|old| old.keys == passwords[0].keys);
            if let Some(same) = same.first().filter(|same| same.until_ms.is_none()) {
                passwords[0].generation = same.generation;
            }
            let old = other.into_iter().next();
            passwords.extend(old.map(|old| Password { until_ms: old.until_ms.or(Some(until_ms)), ..old }));
        }
        self.credentials.insert(mechanism, Credential { salt, iterations, passwords });
        Ok(())
    }
}
