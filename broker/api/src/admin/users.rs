//! Creates, changes, deletes and lists users. The leader of the control partition decides, whichever broker gets the request.
//! A password never leaves the broker that got it.

use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, PartitionId};
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_state::{
    Access, AccessChange, AccessChanged, Credential, NewCredential, Quota, Reply, Request, SaltKey,
    SubjectKind, User, UserChange,
};
use caudal_proto::scram::{ITERATIONS, Keys, Mechanism};
use caudal_proto::secret::Secret;
use caudal_proto::{methods, v1};

use crate::RequestContext;
use crate::access::check::Allowed;
use crate::access::random;
use crate::cluster::control;
use crate::context::about::SaslPlaintext;
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::limits::{PASSWORD_BYTES_MAX, SALT_BYTES};

impl RequestContext {
    /// All users and rules.
    ///
    /// # Errors
    /// The broker has no key, or the caller lacks the right that its request needs.
    pub fn users_and_acls(&self) -> Result<Arc<Access>, Refusal> {
        check(self).map(|_| Arc::clone(self.views.catalog().access()))
    }

    /// # Errors
    /// As [`RequestContext::users_and_acls`].
    pub fn list_users(&self) -> Result<v1::ListUsersResponse, Refusal> {
        Ok(v1::ListUsersResponse {
            users: self.users_and_acls()?.users().map(|user| description(self, user)).collect(),
        })
    }

    /// The keys of the current passwords of all users. The export is recorded in the audit trail.
    ///
    /// # Errors
    /// As [`RequestContext::users_and_acls`].
    pub async fn export_credentials(&self) -> Result<v1::ExportCredentialsResponse, Refusal> {
        let current = |(mechanism, stored): (&Mechanism, &Credential)| {
            let (salt, keys) = (stored.salt.clone(), stored.passwords.first()?.keys.clone());
            Some(credential(*mechanism, NewCredential { salt, iterations: stored.iterations, keys }))
        };
        let export = |user: &User| v1::UserCredentials {
            name: user.name.to_string(),
            credentials: user.credentials.iter().filter_map(current).collect(),
        };
        let users = self.users_and_acls()?.users().map(|user| export(user)).collect();
        let event = "exported the credentials of all users".to_owned();
        self.audited(|_| async move { Ok(([event], v1::ExportCredentialsResponse { users })) }).await
    }

    /// # Errors
    /// The name is taken, a value is not valid, or no broker decides at the moment.
    pub async fn create_user(
        &self,
        mut request: v1::CreateUserRequest,
    ) -> Result<v1::CreateUserResponse, Failed> {
        let allowed = check(self)?;
        derive(self, &request.name, request.change.get_or_insert_default()).await?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::CREATE_USER, &request).await? {
            return Ok(response);
        }
        // 53 bits: programs that read JSON keep no more of a number.
        let (id, salt_key) = (UserId(u64::from_be_bytes(random()) >> 11), SaltKey(random()));
        let change = AccessChange::CreateUser {
            name: request.name,
            id,
            salt_key,
            change: parse(self, request.change)?,
        };
        let user = decide(self, allowed, change).await?.user;
        Ok(v1::CreateUserResponse { user: user.map(|user| description(self, &user)) })
    }

    /// # Errors
    /// There is no such user, a value is not valid, or no broker decides at the moment.
    pub async fn alter_user(
        &self,
        mut request: v1::AlterUserRequest,
    ) -> Result<v1::AlterUserResponse, Failed> {
        let allowed = check(self)?;
        derive(self, &request.name, request.change.get_or_insert_default()).await?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::ALTER_USER, &request).await? {
            return Ok(response);
        }
        let change = AccessChange::AlterUser { name: request.name, change: parse(self, request.change)? };
        let user = decide(self, allowed, change).await?.user;
        Ok(v1::AlterUserResponse { user: user.map(|user| description(self, &user)) })
    }

    /// # Errors
    /// There is no such user, or no broker decides at the moment.
    pub async fn delete_user(
        &self,
        request: v1::DeleteUserRequest,
    ) -> Result<v1::DeleteUserResponse, Failed> {
        let allowed = check(self)?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::DELETE_USER, &request).await? {
            return Ok(response);
        }
        decide(self, allowed, AccessChange::DeleteUser { name: request.name }).await?;
        Ok(v1::DeleteUserResponse {})
    }

    /// The security settings of this broker, and the clients that it would reject if it required authentication.
    pub fn describe_security(&self) -> v1::DescribeSecurityResponse {
        let (tls, catalog) = (self.about.directory.tls(), self.views.catalog());
        let SaslPlaintext { endpoints, mechanisms } = &self.about.sasl_plaintext;
        v1::DescribeSecurityResponse {
            node_id: self.node(),
            authorities: tls.authorities(),
            required: self.security.mode == Mode::Required,
            plaintext_peers: u32::try_from(tls.plaintext_peers()).unwrap_or(u32::MAX),
            tolerated: self.security.tolerated(),
            caller: self.security.name(&self.caller.identity),
            revision: catalog.revision(),
            kafka_addresses: catalog
                .members()
                .filter_map(|member| self.kafka_address(member.id, 0))
                .collect(),
            sasl_plaintext_addresses: endpoints
                .iter()
                .filter_map(|at| self.kafka_address(NodeId(self.node()), *at))
                .collect(),
            sasl_plaintext_mechanisms: mechanisms.iter().map(|name| (*name).to_owned()).collect(),
        }
    }
}

pub(super) fn check(context: &RequestContext) -> Result<Allowed, Refusal> {
    match context.security.mode {
        Mode::Open => Err(AccessRefusal::SecurityDisabled.into()),
        Mode::Optional | Mode::Required => context.on_cluster(),
    }
}

/// Commits a change, and waits for the brokers that are up: what a client does next meets it on each of them.
pub(super) async fn decide(
    context: &RequestContext,
    allowed: Allowed,
    change: AccessChange,
) -> Result<AccessChanged, Refusal> {
    let Reply::Access(decided) = control::decide(context, allowed, Request::Access(Box::new(change))).await?
    else {
        return Err(mismatched_reply());
    };
    let (changed, revision) = decided?;
    control::wait_for_brokers(context, revision).await;
    Ok(changed)
}

/// Replaces the password of a change by what SCRAM keeps of it.
async fn derive(context: &RequestContext, name: &str, change: &mut v1::UserChange) -> Result<(), Refusal> {
    let Some(password) = change.password.take() else { return Ok(()) };
    if !(1..=PASSWORD_BYTES_MAX).contains(&password.len()) || !change.credentials.is_empty() {
        return Err(invalid(
            "password",
            format!(
                "must be 1 to {PASSWORD_BYTES_MAX} bytes long, and cannot be combined with `credentials`"
            ),
        ));
    }
    let user = context
        .views
        .catalog()
        .access()
        .named(name)
        .ok()
        .filter(|_| change.keep_old_password_ms > 0)
        .cloned();
    for mechanism in Mechanism::ALL {
        let (salt, iterations) = match user.as_ref().and_then(|user| user.credentials.get(&mechanism)) {
            Some(old) => (old.salt.clone(), old.iterations),
            None => (random::<SALT_BYTES>().to_vec(), ITERATIONS),
        };
        let keys = context.security.derive(
            &context.caller,
            mechanism,
            Secret::new(&*password),
            (salt.clone(), iterations),
        );
        change.credentials.push(credential(mechanism, NewCredential { keys: keys.await?, salt, iterations }));
    }
    Ok(())
}

pub fn credential(
    mechanism: Mechanism,
    NewCredential { salt, iterations, keys }: NewCredential,
) -> v1::ScramCredential {
    v1::ScramCredential {
        mechanism: mechanism.name().to_owned(),
        iterations,
        salt: salt.into(),
        stored_key: keys.stored.into(),
        server_key: keys.server.into(),
    }
}

/// # Errors
/// There is no mechanism of this name.
pub fn mechanism(name: &str) -> Result<Mechanism, Refusal> {
    Mechanism::named(name).ok_or_else(|| invalid("mechanism", "expected SCRAM-SHA-256 or SCRAM-SHA-512"))
}

fn parse(context: &RequestContext, change: Option<v1::UserChange>) -> Result<UserChange, Refusal> {
    let change = change.unwrap_or_default();
    let credential = |given: v1::ScramCredential| {
        let keys = Keys { stored: given.stored_key.to_vec(), server: given.server_key.to_vec() };
        let new = NewCredential { salt: given.salt.to_vec(), iterations: given.iterations, keys };
        Ok((mechanism(&given.mechanism)?, Some(new).filter(|new| new.iterations > 0)))
    };
    let subjects =
        [(SubjectKind::Certificate, change.certificate_subjects), (SubjectKind::Oidc, change.oidc_subjects)];
    let quotas = [
        change.produce_bytes_per_second,
        change.fetch_bytes_per_second,
        change.requests_per_second,
        change.connections,
    ];
    let kept_ms = Some(change.keep_old_password_ms).filter(|ms| *ms > 0);
    Ok(UserChange {
        admin: change.admin,
        credentials: change.credentials.into_iter().map(credential).collect::<Result<_, Refusal>>()?,
        old_until_ms: kept_ms.map(|ms| context.clock.now().wall_ms.saturating_add_unsigned(ms)),
        subjects: subjects.into_iter().filter_map(|(kind, given)| Some((kind, given?.subjects))).collect(),
        quotas: Quota::CASES
            .into_iter()
            .zip(quotas)
            .filter_map(|(quota, limit)| Some((quota, limit?)))
            .collect(),
    })
}

/// Everything of a user but its salts and keys.
pub(super) fn description(context: &RequestContext, user: &User) -> v1::UserDescription {
    let [produce_bytes_per_second, fetch_bytes_per_second, requests_per_second, connections] =
        Quota::CASES.map(|quota| user.quotas.get(&quota).copied().unwrap_or(0));
    let old_until_ms = user.passwords().filter_map(|password| password.until_ms).max();
    v1::UserDescription {
        name: user.name.to_string(),
        id: user.id.0,
        admin: user.admin,
        mechanisms: user.credentials.keys().map(|mechanism| mechanism.name().to_owned()).collect(),
        old_password_until_ms: old_until_ms.filter(|until_ms| *until_ms > context.clock.now().wall_ms),
        certificate_subjects: user.subjects_of(SubjectKind::Certificate),
        oidc_subjects: user.subjects_of(SubjectKind::Oidc),
        quotas: Some(v1::Quotas {
            produce_bytes_per_second,
            fetch_bytes_per_second,
            requests_per_second,
            connections,
        }),
    }
}
