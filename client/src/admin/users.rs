//! Administration of users: their passwords, subjects and quotas.

mod keys;

use std::fmt;
use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

pub use self::keys::UserKey;
use super::{Admin, Credential};
use crate::error::{Error, ErrorKind};
use crate::topic_wire::malformed;

/// A user of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct User {
    /// The name that ACLs use.
    pub name: String,
    /// Never given to another user.
    pub id: u64,
    /// An admin may do everything, regardless of ACLs.
    pub admin: bool,
    /// The SCRAM mechanisms for which it has a password.
    pub mechanisms: Vec<String>,
    /// Until when its previous password is valid too, in ms since the epoch.
    pub old_password_until_ms: Option<i64>,
    /// Subjects of client certificates that authenticate as this user, such as `CN=billing,O=Shop`.
    pub certificate_subjects: Vec<String>,
    /// The `sub` claims of OpenID tokens that authenticate as this user.
    pub oidc_subjects: Vec<String>,
    /// Its limits at each broker. What is not listed has no limit.
    pub quotas: Vec<(Quota, u64)>,
}

/// What can be limited for a user, at each broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Quota {
    /// Bytes that it writes each second.
    ProduceBytes,
    /// Bytes that it reads each second.
    FetchBytes,
    /// Requests each second.
    Requests,
    /// Open connections.
    Connections,
}

/// Creates or changes a user; see [`Admin::user`]. What is not set stays as it is.
#[derive(Clone)]
#[must_use = "nothing happens before `create` or `alter`"]
pub struct UserBuilder {
    admin: Admin,
    name: String,
    change: wire::UserChange,
}

impl fmt::Debug for UserBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserBuilder").field("name", &self.name).finish_non_exhaustive()
    }
}

impl UserBuilder {
    /// Whether it may do everything.
    pub fn admin(mut self, admin: bool) -> Self {
        self.change.admin = Some(admin);
        self
    }

    /// Its password, for both SCRAM mechanisms. It is sent only over TLS.
    pub fn password(mut self, password: impl Into<String>) -> Self {
        self.change.password = Some(password.into());
        self
    }

    /// Restores its password for one SCRAM mechanism from [`Admin::export_credentials`]. Call it for each mechanism.
    pub fn credential(mut self, credential: &Credential) -> Self {
        self.change.credentials.push(credential.to_wire());
        self
    }

    /// How long the previous password stays valid alongside the new one. By default it expires at once.
    pub fn keep_old_password(mut self, time: Duration) -> Self {
        self.change.keep_old_password_ms = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self
    }

    /// Replaces the subjects of the client certificates that authenticate as this user.
    pub fn certificate_subjects(mut self, subjects: Vec<String>) -> Self {
        self.change.certificate_subjects = Some(wire::Subjects { subjects });
        self
    }

    /// Replaces the `sub` claims of the OpenID tokens that authenticate as this user.
    pub fn oidc_subjects(mut self, subjects: Vec<String>) -> Self {
        self.change.oidc_subjects = Some(wire::Subjects { subjects });
        self
    }

    /// Sets a limit; 0 removes it.
    pub fn quota(mut self, quota: Quota, limit: u64) -> Self {
        let field = match quota {
            Quota::ProduceBytes => &mut self.change.produce_bytes_per_second,
            Quota::FetchBytes => &mut self.change.fetch_bytes_per_second,
            Quota::Requests => &mut self.change.requests_per_second,
            Quota::Connections => &mut self.change.connections,
        };
        *field = Some(limit);
        self
    }

    /// Creates the user.
    ///
    /// # Errors
    /// `Exists`, `Invalid`, `Denied`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn create(self) -> Result<User, Error> {
        let request = wire::CreateUserRequest { change: Some(self.checked()?), name: self.name };
        answered(self.admin.client().call(methods::CREATE_USER, request).await?.user)
    }

    /// Changes the user.
    ///
    /// # Errors
    /// `NotFound`, `Invalid`, `Denied`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn alter(self) -> Result<User, Error> {
        let request = wire::AlterUserRequest { change: Some(self.checked()?), name: self.name };
        answered(self.admin.client().call(methods::ALTER_USER, request).await?.user)
    }

    fn checked(&self) -> Result<wire::UserChange, Error> {
        if self.change.password.is_some() && self.admin.client().security().is_none() {
            let why = "cannot send a password without TLS: connect as an administrator or with the cluster key; \
                       to secure a cluster that has no key, see `caudal security init`";
            return Err(Error::new(ErrorKind::Denied, why));
        }
        Ok(self.change.clone())
    }
}

impl Admin {
    /// Describes a new user or a change of one; then call [`UserBuilder::create`] or [`UserBuilder::alter`].
    pub fn user(&self, name: impl Into<String>) -> UserBuilder {
        UserBuilder { admin: self.clone(), name: name.into(), change: wire::UserChange::default() }
    }

    /// All users, by name.
    ///
    /// # Errors
    /// `Denied`, or the call failed.
    pub async fn list_users(&self) -> Result<Vec<User>, Error> {
        let response = self.client().call(methods::LIST_USERS, wire::ListUsersRequest {}).await?;
        Ok(response.users.into_iter().map(user).collect())
    }

    /// Deletes a user. Its ACLs are removed, and its sessions and certificates become invalid.
    ///
    /// # Errors
    /// `NotFound`, `Denied`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn delete_user(&self, name: &str) -> Result<(), Error> {
        let request = wire::DeleteUserRequest { name: name.to_owned() };
        self.client().call(methods::DELETE_USER, request).await.map(drop)
    }
}

fn answered(described: Option<wire::UserDescription>) -> Result<User, Error> {
    described.map(user).ok_or_else(|| malformed("the user description is missing"))
}

fn user(user: wire::UserDescription) -> User {
    let quotas = user.quotas.unwrap_or_default();
    let quotas = [
        (Quota::ProduceBytes, quotas.produce_bytes_per_second),
        (Quota::FetchBytes, quotas.fetch_bytes_per_second),
        (Quota::Requests, quotas.requests_per_second),
        (Quota::Connections, quotas.connections),
    ];
    User {
        name: user.name,
        id: user.id,
        admin: user.admin,
        mechanisms: user.mechanisms,
        old_password_until_ms: user.old_password_until_ms,
        certificate_subjects: user.certificate_subjects,
        oidc_subjects: user.oidc_subjects,
        quotas: quotas.into_iter().filter(|(_, limit)| *limit > 0).collect(),
    }
}
