//! Users and rules as protobuf messages, in commands and snapshots. Field numbers are never used again.
//!
//! A value that is not known makes the whole unreadable: a rule that was passed over could be one that denies.

use std::collections::BTreeMap;

use caudal_broker_base::rights::{Operation, ResourceType, UserId};
use caudal_proto::scram::{Keys, Mechanism};
use prost::Message;

use super::{
    Access, AccessChange, Credential, KeyKind, NewCredential, Password, Quota, Rule, SaltKey, SubjectKind,
    User, UserChange, UserKey,
};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireAccess {
    #[prost(message, repeated, tag = "1")]
    users: Vec<WireUser>,
    #[prost(message, repeated, tag = "2")]
    rules: Vec<WireRule>,
    #[prost(bytes = "vec", optional, tag = "3")]
    salt_key: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireAccessChange {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(message, required, tag = "2")]
    user: WireUser,
    #[prost(bytes = "vec", tag = "3")]
    salt_key: Vec<u8>,
    #[prost(int64, optional, tag = "4")]
    old_until_ms: Option<i64>,
    #[prost(message, repeated, tag = "5")]
    remove: Vec<WireRule>,
    #[prost(message, repeated, tag = "6")]
    add: Vec<WireRule>,
    #[prost(message, optional, tag = "7")]
    key: Option<WireKey>,
}

const CREATE_USER: u32 = 1;
const ALTER_USER: u32 = 2;
const DELETE_USER: u32 = 3;
const ALTER_RULES: u32 = 4;
const ADD_KEY: u32 = 5;
const REVOKE_KEY: u32 = 6;

/// A user, or a change of one.
#[derive(Clone, PartialEq, Message)]
struct WireUser {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(bool, optional, tag = "3")]
    admin: Option<bool>,
    #[prost(btree_map = "string, message", tag = "4")]
    credentials: BTreeMap<String, WireCredential>,
    #[prost(btree_map = "uint32, message", tag = "5")]
    subjects: BTreeMap<u32, WireSubjects>,
    #[prost(btree_map = "uint32, uint64", tag = "6")]
    quotas: BTreeMap<u32, u64>,
    #[prost(uint64, tag = "7")]
    generation: u64,
    #[prost(message, repeated, tag = "8")]
    keys: Vec<WireKey>,
}

/// A revocation has only the id.
#[derive(Clone, PartialEq, Message)]
struct WireKey {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(uint32, tag = "2")]
    kind: u32,
    #[prost(bytes = "vec", tag = "3")]
    public_key: Vec<u8>,
    #[prost(int64, tag = "4")]
    created_ms: i64,
}

const PUBSUB_KEY: u32 = 1;
/// `public_key` is the hash of a cluster key, as text.
const KINESIS_KEY: u32 = 2;

#[derive(Clone, PartialEq, Message)]
struct WireSubjects {
    #[prost(string, repeated, tag = "1")]
    subjects: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct WireCredential {
    #[prost(bytes = "vec", tag = "1")]
    salt: Vec<u8>,
    #[prost(uint32, tag = "2")]
    iterations: u32,
    /// In a change: the new one, or none to remove the credential.
    #[prost(message, repeated, tag = "3")]
    passwords: Vec<WirePassword>,
}

#[derive(Clone, PartialEq, Message)]
struct WirePassword {
    #[prost(bytes = "vec", tag = "1")]
    stored: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    server: Vec<u8>,
    #[prost(uint64, tag = "3")]
    generation: u64,
    #[prost(int64, optional, tag = "4")]
    until_ms: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct WireRule {
    #[prost(string, tag = "1")]
    user: String,
    #[prost(int32, tag = "2")]
    resource: i32,
    #[prost(string, tag = "3")]
    name: String,
    #[prost(bool, tag = "4")]
    prefixed: bool,
    #[prost(int32, tag = "5")]
    operation: i32,
    #[prost(bool, tag = "6")]
    deny: bool,
    #[prost(string, optional, tag = "7")]
    host: Option<String>,
}

impl WireAccess {
    /// `None` if there never was a user and is no rule: the snapshot is then one that older releases write too.
    pub(crate) fn new(access: &Access) -> Option<WireAccess> {
        (*access != Access::default()).then(|| WireAccess {
            users: access.users().map(|user| write_user(user)).collect(),
            rules: access.rules.all().map(write_rule).collect(),
            salt_key: access.salt_key.map(|key| key.0.to_vec()),
        })
    }

    pub(crate) fn read(self) -> Option<Access> {
        let salt_key = self.salt_key.map(TryInto::try_into).transpose().ok()?.map(SaltKey);
        let mut access = Access { salt_key, ..Access::default() };
        for user in self.users {
            access.put(read_user(user)?).ok()?;
        }
        for rule in self.rules {
            access.rules.insert(read_rule(rule)?);
        }
        Some(access)
    }
}

impl WireAccessChange {
    pub(crate) fn new(change: &AccessChange) -> WireAccessChange {
        let of_user = |kind, id, name: &String, change: &UserChange| WireAccessChange {
            kind,
            user: WireUser { id, name: name.clone(), ..write_change(change.clone()) },
            old_until_ms: change.old_until_ms,
            ..WireAccessChange::default()
        };
        let of_key = |kind, name, key| WireAccessChange {
            key: Some(key),
            ..of_user(kind, 0, name, &UserChange::default())
        };
        match change {
            AccessChange::CreateUser { name, id, salt_key, change } => {
                WireAccessChange { salt_key: salt_key.0.to_vec(), ..of_user(CREATE_USER, id.0, name, change) }
            }
            AccessChange::AlterUser { name, change } => of_user(ALTER_USER, 0, name, change),
            AccessChange::DeleteUser { name } => of_user(DELETE_USER, 0, name, &UserChange::default()),
            AccessChange::AddKey { name, key } => of_key(ADD_KEY, name, write_key(key)),
            AccessChange::RevokeKey { name, id } => {
                of_key(REVOKE_KEY, name, WireKey { id: id.clone(), ..WireKey::default() })
            }
            AccessChange::AlterRules { remove, add } => WireAccessChange {
                kind: ALTER_RULES,
                remove: remove.iter().map(write_rule).collect(),
                add: add.iter().map(write_rule).collect(),
                ..WireAccessChange::default()
            },
        }
    }

    pub(crate) fn read(self) -> Option<AccessChange> {
        let (id, name) = (UserId(self.user.id), self.user.name.clone());
        let change = UserChange { old_until_ms: self.old_until_ms, ..read_change(self.user)? };
        let rules = |wire: Vec<WireRule>| wire.into_iter().map(read_rule).collect::<Option<_>>();
        Some(match self.kind {
            CREATE_USER => AccessChange::CreateUser {
                name,
                id,
                salt_key: SaltKey(self.salt_key.try_into().ok()?),
                change,
            },
            ALTER_USER => AccessChange::AlterUser { name, change },
            DELETE_USER => AccessChange::DeleteUser { name },
            ALTER_RULES => AccessChange::AlterRules { remove: rules(self.remove)?, add: rules(self.add)? },
            ADD_KEY => AccessChange::AddKey { name, key: read_key(self.key?)? },
            REVOKE_KEY => AccessChange::RevokeKey { name, id: self.key?.id },
            _ => return None,
        })
    }
}

fn write_user(user: &User) -> WireUser {
    let subjects = SubjectKind::CASES.map(|kind| (kind, user.subjects_of(kind))).into();
    let rest = UserChange {
        admin: Some(user.admin),
        subjects,
        quotas: user.quotas.clone(),
        ..UserChange::default()
    };
    WireUser {
        id: user.id.0,
        name: user.name.to_string(),
        credentials: user.credentials.clone().into_iter().map(write_credential).collect(),
        generation: user.generation,
        keys: user.keys.iter().map(write_key).collect(),
        ..write_change(rest)
    }
}

fn read_user(mut wire: WireUser) -> Option<User> {
    let credentials =
        std::mem::take(&mut wire.credentials).into_iter().map(read_credential).collect::<Option<_>>()?;
    let keys = wire.keys.drain(..).map(read_key).collect::<Option<_>>()?;
    let user = User {
        credentials,
        keys,
        generation: wire.generation,
        ..User::new(UserId(wire.id), &wire.name).ok()?
    };
    user.changed(read_change(wire)?).ok()
}

fn write_key(key: &UserKey) -> WireKey {
    let (kind, public_key) = match &key.kind {
        KeyKind::PubSub { public_key } => (PUBSUB_KEY, public_key.clone()),
        KeyKind::Kinesis { cluster_key } => (KINESIS_KEY, cluster_key.to_string().into_bytes()),
    };
    WireKey { id: key.id.to_string(), kind, public_key, created_ms: key.created_ms }
}

fn read_key(WireKey { id, kind, public_key, created_ms }: WireKey) -> Option<UserKey> {
    let kind = match kind {
        PUBSUB_KEY => KeyKind::PubSub { public_key },
        KINESIS_KEY => KeyKind::Kinesis { cluster_key: str::from_utf8(&public_key).ok()?.parse().ok()? },
        _ => return None,
    };
    Some(UserKey { id: id.into(), kind, created_ms })
}

fn write_change(change: UserChange) -> WireUser {
    let credential = |(mechanism, new): (Mechanism, Option<NewCredential>)| match new {
        Some(NewCredential { salt, iterations, keys }) => {
            let passwords = vec![Password { keys, generation: 0, until_ms: None }];
            write_credential((mechanism, Credential { salt, iterations, passwords }))
        }
        None => (mechanism.name().to_owned(), WireCredential::default()),
    };
    WireUser {
        admin: change.admin,
        credentials: change.credentials.into_iter().map(credential).collect(),
        subjects: change
            .subjects
            .into_iter()
            .map(|(kind, subjects)| (kind as u32, WireSubjects { subjects }))
            .collect(),
        quotas: change.quotas.into_iter().map(|(quota, limit)| (quota as u32, limit)).collect(),
        ..WireUser::default()
    }
}

fn read_change(wire: WireUser) -> Option<UserChange> {
    let credential = |wire| {
        let (mechanism, Credential { salt, iterations, mut passwords }) = read_credential(wire)?;
        Some((mechanism, passwords.pop().map(|new| NewCredential { salt, iterations, keys: new.keys })))
    };
    let subjects =
        |(kind, wire): (u32, WireSubjects)| Some((*SubjectKind::CASES.get(kind as usize)?, wire.subjects));
    let quota = |(quota, limit): (u32, u64)| Some((*Quota::CASES.get(quota as usize)?, limit));
    Some(UserChange {
        admin: wire.admin,
        credentials: wire.credentials.into_iter().map(credential).collect::<Option<_>>()?,
        old_until_ms: None,
        subjects: wire.subjects.into_iter().map(subjects).collect::<Option<_>>()?,
        quotas: wire.quotas.into_iter().map(quota).collect::<Option<_>>()?,
    })
}

fn write_credential((mechanism, credential): (Mechanism, Credential)) -> (String, WireCredential) {
    let Credential { salt, iterations, passwords } = credential;
    let write = |Password { keys, generation, until_ms }| WirePassword {
        stored: keys.stored,
        server: keys.server,
        generation,
        until_ms,
    };
    let passwords = passwords.into_iter().map(write).collect();
    (mechanism.name().to_owned(), WireCredential { salt, iterations, passwords })
}

fn read_credential((mechanism, wire): (String, WireCredential)) -> Option<(Mechanism, Credential)> {
    let WireCredential { salt, iterations, passwords } = wire;
    let read = |WirePassword { stored, server, generation, until_ms }| Password {
        keys: Keys { stored, server },
        generation,
        until_ms,
    };
    let passwords = passwords.into_iter().map(read).collect();
    Some((Mechanism::named(&mechanism)?, Credential { salt, iterations, passwords }))
}

fn write_rule(rule: &Rule) -> WireRule {
    WireRule {
        user: rule.user.to_string(),
        resource: rule.resource as i32,
        name: rule.name.to_string(),
        prefixed: rule.prefixed,
        operation: rule.operation as i32,
        deny: rule.deny,
        host: rule.host.map(|host| host.to_string()),
    }
}

fn read_rule(wire: WireRule) -> Option<Rule> {
    Some(Rule {
        user: wire.user.into(),
        resource: ResourceType::of_number(wire.resource)?,
        name: wire.name.into(),
        prefixed: wire.prefixed,
        operation: Operation::of_number(wire.operation)?,
        deny: wire.deny,
        host: wire.host.map(|host| host.parse()).transpose().ok()?,
    })
}
