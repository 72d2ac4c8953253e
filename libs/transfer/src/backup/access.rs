//! Users, their password hashes and public keys, and ACLs: their form in a backup, and how they are exported and restored.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_client::administration::access::{Credential, Operation, Quota, Resource, Rule, UserKey};
use caudal_client::{Admin, Reason};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::limits::ITEMS_PER_REQUEST;
use super::{CreateOptions, Error};
use crate::tasks::{SMALL_REQUESTS, concurrently};

const RESOURCES: [Resource; 4] =
    [Resource::Topic, Resource::Group, Resource::Cluster, Resource::TransactionalId];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) users: Vec<User>,
    acls: Vec<Acl>,
    /// Whether the run has a file of password hashes.
    pub(super) credentials: bool,
}

/// A quota of 0 is no limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct User {
    name: String,
    admin: bool,
    certificate_subjects: Vec<String>,
    oidc_subjects: Vec<String>,
    produce_bytes_per_second: u64,
    fetch_bytes_per_second: u64,
    requests_per_second: u64,
    connections: u64,
    #[serde(default)]
    keys: Vec<Key>,
}

/// The public half of a key from `caudal user key`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Key {
    id: String,
    kind: String,
    public_key: Base64,
    created_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "AclText", into = "AclText")]
struct Acl(Rule);

#[derive(Serialize, Deserialize)]
struct AclText {
    user: String,
    resource: String,
    name: String,
    prefixed: bool,
    operation: String,
    deny: bool,
    host: Option<String>,
}

impl From<Acl> for AclText {
    fn from(Acl(Rule { user, resource, name, prefixed, operation, deny, host, .. }): Acl) -> AclText {
        let (resource, operation) = (resource.name().to_owned(), operation.name().to_owned());
        AclText { user, resource, name, prefixed, operation, deny, host }
    }
}

impl TryFrom<AclText> for Acl {
    type Error = &'static str;

    fn try_from(text: AclText) -> Result<Acl, &'static str> {
        let resource =
            RESOURCES.into_iter().find(|it| it.name() == text.resource).ok_or("unknown resource")?;
        let operation =
            Operation::every().find(|it| it.name() == text.operation).ok_or("unknown operation")?;
        let mut rule = Rule::allow(&text.user, operation, resource, &text.name);
        (rule.prefixed, rule.deny, rule.host) = (text.prefixed, text.deny, text.host);
        Ok(Acl(rule))
    }
}

/// What SCRAM derives from a password.
#[derive(Serialize, Deserialize)]
pub(super) struct Password {
    user: String,
    mechanism: String,
    iterations: u32,
    salt: Base64,
    stored_key: Base64,
    server_key: Base64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Base64(Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Base64, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(deserializer)?).map(Base64).map_err(D::Error::custom)
    }
}

fn failed(cause: caudal_client::Error) -> Error {
    Error::Users { cause }
}

/// Reads the users and ACLs of a cluster, and the password hashes. A cluster that is not secured has none.
pub(super) async fn export(
    admin: &Admin,
    options: &CreateOptions,
) -> Result<(Option<Access>, Option<Vec<Password>>), Error> {
    if !options.users {
        return Ok((None, None));
    }
    let (users, acls) = match crate::access::read(admin).await {
        Err(error) if error.reason() == Some(Reason::SecurityDisabled) => return Ok((None, None)),
        read => read.map_err(failed)?,
    };
    let (users, acls) = (users.into_iter().map(user).collect(), acls.into_iter().map(Acl).collect());
    let mut access = Access { users, acls, credentials: options.credentials };
    if !access.credentials {
        return Ok((Some(access), None));
    }
    let mut users: BTreeMap<String, &mut User> =
        access.users.iter_mut().map(|it| (it.name.clone(), it)).collect();
    for UserKey { user, id, kind, public_key, created_ms } in admin.list_user_keys().await.map_err(failed)? {
        if let Some(user) = users.get_mut(&user) {
            user.keys.push(Key { id, kind, public_key: Base64(public_key), created_ms });
        }
    }
    let credentials = admin.export_credentials().await.map_err(|cause| Error::Credentials { cause })?;
    let passwords = credentials.into_iter().map(|credential| Password {
        user: credential.user,
        mechanism: credential.mechanism,
        iterations: credential.iterations,
        salt: Base64(credential.salt),
        stored_key: Base64(credential.stored_key),
        server_key: Base64(credential.server_key),
    });
    Ok((Some(access), Some(passwords.collect())))
}

fn user(user: caudal_client::administration::access::User) -> User {
    let limit = |quota| crate::access::limit(&user, quota);
    User {
        produce_bytes_per_second: limit(Quota::ProduceBytes),
        fetch_bytes_per_second: limit(Quota::FetchBytes),
        requests_per_second: limit(Quota::Requests),
        connections: limit(Quota::Connections),
        name: user.name,
        admin: user.admin,
        certificate_subjects: user.certificate_subjects,
        oidc_subjects: user.oidc_subjects,
        keys: Vec::new(),
    }
}

/// The users and ACLs that a cluster lacks.
#[derive(Default)]
pub(super) struct Missing {
    pub(super) users: Vec<User>,
    pub(super) acls: Vec<Rule>,
    /// Whether the cluster has other users of the backup.
    pub(super) has_others: bool,
    passwords: BTreeMap<String, Vec<Credential>>,
}

impl Missing {
    pub(super) async fn find(
        admin: &Admin,
        access: &Access,
        passwords: Vec<Password>,
        warnings: &mut Vec<String>,
    ) -> Result<Missing, Error> {
        let mut missing = Missing::default();
        if access.users.is_empty() && access.acls.is_empty() {
            return Ok(missing);
        }
        let users = admin.list_users().await.map_err(failed)?;
        let users: BTreeSet<String> = users.into_iter().map(|user| user.name).collect();
        missing.users.extend(access.users.iter().filter(|user| !users.contains(&user.name)).cloned());
        missing.has_others = missing.users.len() < access.users.len();
        if !access.credentials && !missing.users.is_empty() {
            warnings.push(
                "the run has no credentials, so users are restored without passwords and keys".to_owned(),
            );
        }
        // An existing user gains no keys, because they may have been revoked since.
        let keys: BTreeSet<String> =
            admin.list_user_keys().await.map_err(failed)?.into_iter().map(|key| key.id).collect();
        for user in access.users.iter().filter(|user| users.contains(&user.name)) {
            for Key { id, .. } in user.keys.iter().filter(|key| !keys.contains(&key.id)) {
                warnings
                    .push(format!("key {id:?} is not restored, because user {:?} already exists", user.name));
            }
        }
        let rules: BTreeSet<Rule> = admin.list_rules(None).await.map_err(failed)?.into_iter().collect();
        missing.acls.extend(access.acls.iter().map(|acl| acl.0.clone()).filter(|rule| !rules.contains(rule)));
        // Denials come first, so that an interrupted restore grants nothing that the backup does not.
        missing.acls.sort_by_key(|rule| !rule.deny);
        for Password { user, mechanism, iterations, salt, stored_key, server_key } in passwords {
            let (salt, stored_key, server_key) = (salt.0, stored_key.0, server_key.0);
            let credentials = missing.passwords.entry(user.clone()).or_default();
            credentials.push(Credential { user, mechanism, iterations, salt, stored_key, server_key });
        }
        Ok(missing)
    }

    /// One warning for each user and ACL, for a cluster from which they may have been removed on purpose.
    pub(super) fn warnings(&self) -> Vec<String> {
        let users = self.users.iter().map(|user| {
            let kind = if user.admin { "administrator" } else { "user" };
            let has_credentials = self.passwords.contains_key(&user.name) || !user.keys.is_empty();
            format!(
                "{kind} {:?}{}",
                user.name,
                if has_credentials { " with its old credentials" } else { "" }
            )
        });
        let acls =
            self.acls.iter().map(|Rule { user, resource, name, prefixed, operation, deny, host, .. }| {
                let (verb, prefix) =
                    (if *deny { "denies" } else { "allows" }, if *prefixed { " prefix" } else { "" });
                let host = host.as_ref().map(|host| format!(" from {host}")).unwrap_or_default();
                let (operation, resource) = (operation.name(), resource.name());
                format!("the ACL that {verb} user {user:?} {operation} on {resource}{prefix} {name:?}{host}")
            });
        users
            .chain(acls)
            .map(|it| format!("the restore brings back {it}, unless you pass --no-users"))
            .collect()
    }

    pub(super) async fn restore(&self, admin: &Admin) -> Result<(), Error> {
        let (keyless, with_keys): (Vec<&User>, Vec<&User>) =
            self.users.iter().partition(|user| user.keys.is_empty());
        concurrently(SMALL_REQUESTS, keyless.into_iter().map(|user| self.create(admin, user))).await?;

        // A resumed restore adds no keys to an existing user, so an interruption must not find several users unfinished.
        for user in with_keys {
            self.create(admin, user).await?;
        }

        for rules in self.acls.chunks(ITEMS_PER_REQUEST) {
            admin.alter_rules(&[], rules).await.map_err(failed)?;
        }
        Ok(())
    }

    async fn create(&self, admin: &Admin, user: &User) -> Result<(), Error> {
        let builder = admin
            .user(&user.name)
            .admin(user.admin)
            .certificate_subjects(user.certificate_subjects.clone())
            .oidc_subjects(user.oidc_subjects.clone())
            .quota(Quota::ProduceBytes, user.produce_bytes_per_second)
            .quota(Quota::FetchBytes, user.fetch_bytes_per_second)
            .quota(Quota::Requests, user.requests_per_second)
            .quota(Quota::Connections, user.connections);
        let credentials = self.passwords.get(&user.name).into_iter().flatten();
        credentials.fold(builder, |builder, it| builder.credential(it)).create().await.map_err(failed)?;

        for Key { id, kind, public_key: Base64(public_key), created_ms } in user.keys.clone() {
            let key = UserKey { user: user.name.clone(), id, kind, public_key, created_ms };
            admin.restore_user_key(&key).await.map_err(failed)?;
        }
        Ok(())
    }
}
