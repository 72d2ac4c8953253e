//! Proves users: by certificate, password, SCRAM or token.
//!
//! An unknown name costs the same work as a wrong password, and gets the same answers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::net::tls::{Mode, Proof};
use caudal_broker_state::{Credential, SubjectKind};
use caudal_proto::scram::{Challenge, ClientFirst, ITERATIONS, Keys, Mechanism};
use caudal_proto::secret::Secret;
use tokio::time::sleep;

use super::caller::{Caller, Identity, ProvenBy};
use super::guesses::Fingerprint;
use super::subject_rules::Derived;
use super::tokens::Claims;
use super::{Security, random, service_account};
use crate::errors::{check_count, shown};
use crate::limits::{AUDIT_TEXT_CHARS_MAX, SALT_BYTES, SCRAM_MESSAGE_BYTES_MAX, SUBJECT_LOG_MS, TOKEN_MS};

/// A SCRAM login between its two steps.
pub struct Scram {
    name: String,
    mechanism: Mechanism,
    challenge: Challenge,
}

/// Each `by_` method fails if the client proves no user, and records the outcome in the audit trail.
impl Security {
    /// The identity that a connection has from its handshake. A certificate that no user claims proves nobody.
    pub(crate) fn of_certificate(&self, caller: &Caller, proof: &Proof) -> Identity {
        let identity = match proof {
            Proof::Plaintext | Proof::Encrypted => return Identity::Anonymous,
            Proof::Broker => return Identity::Broker,
            Proof::Operator => Identity::Operator,
            Proof::User(id) => self.identity(UserId(*id), ProvenBy::ClusterKey),
            Proof::Subject { subject, in_java } => {
                match self.of_certificate_subject(subject, in_java.as_deref()) {
                    Ok(identity) => identity,
                    Err(why) => {
                        self.report_subject(caller, &why);
                        return Identity::Anonymous;
                    }
                }
            }
        };
        self.audit_login(caller, &identity, "certificate");
        identity
    }

    /// The user to whom a subject is mapped, or else the one that `tls.user_rules` names.
    fn of_certificate_subject(&self, subject: &Arc<str>, in_java: Option<&str>) -> Result<Identity, String> {
        let catalog = self.views.catalog();
        let unmapped = || format!("the certificate subject \"{subject}\" is not mapped to a user");
        if let Some(stored) = self.subjects.stored(catalog.access(), subject)? {
            return self.of_subject(SubjectKind::Certificate, &stored, None).ok_or_else(unmapped);
        }
        let java_spelling = match in_java {
            Some(in_java) if in_java != &**subject => format!("; Java spells the subject \"{in_java}\""),
            _ => String::new(),
        };
        let Some(Derived { name, in_kafka }) = self.subject_rules.derive(catalog.access(), subject, in_java)
        else {
            return Err(format!("{}, and matches no rule of tls.user_rules{java_spelling}", unmapped()));
        };
        if let Some(in_kafka) = in_kafka.filter(|_| self.is_log_due(&self.next_spelling_log_ms)) {
            let subject: String = subject.chars().take(AUDIT_TEXT_CHARS_MAX).collect();
            tracing::warn!(
                ?subject,
                user = ?name,
                ?in_kafka,
                "tls.user_rules names another user than the same rules would in Kafka: set tls.subject_format to java or caudal"
            );
        }
        let why = match catalog.access().named(&name) {
            Ok(user) if !user.admin => return Ok(self.identity(user.id, ProvenBy::Rule)),
            // Otherwise whoever gets a certificate with that name from the CA controls the cluster.
            Ok(_) => "is an admin: map the subject with `caudal user alter --certificate-subject`",
            Err(_) => "does not exist",
        };
        Err(format!(
            "tls.user_rules maps the certificate subject \"{subject}\" to the user {name:?}, who {why}{java_spelling}"
        ))
    }

    /// A Kafka client only sees its connection close, so the log must have the reason. The client may still log in with SASL.
    fn report_subject(&self, caller: &Caller, why: &str) {
        self.audit_failure(caller, "", why);
        if self.is_log_due(&self.next_subject_log_ms) {
            let why: String = why.chars().take(AUDIT_TEXT_CHARS_MAX).collect();
            tracing::info!(address = %caller.host(), ?why, "a client certificate authenticates no user");
        }
    }

    /// Whether a message about a certificate may be logged now. If so, the next one must wait.
    fn is_log_due(&self, next_log_ms: &AtomicU64) -> bool {
        let now_ms = self.clock.now().mono_ms;
        let next = |due_ms| (due_ms <= now_ms).then_some(now_ms + SUBJECT_LOG_MS);
        next_log_ms.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }

    /// Errors: this connection cannot carry a login.
    pub(crate) fn check_can_log_in(&self, caller: &Caller) -> Result<(), Refusal> {
        match self.mode {
            Mode::Open => Err(AccessRefusal::SecurityDisabled.into()),
            _ if !caller.can_log_in() => Err(self.refused(caller, AccessRefusal::TlsRequired)),
            _ => Ok(()),
        }
    }

    /// For the header `authorization`. Also returns until when the same header proves the same, by the monotonic clock.
    pub(crate) async fn by_header(&self, caller: &Caller, header: &[u8]) -> Result<(Identity, u64), Refusal> {
        self.check_can_log_in(caller)?;
        let (scheme, value) =
            str::from_utf8(header).ok().and_then(|text| text.split_once(' ')).unwrap_or_default();
        let value = value.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return if let Some(token) = service_account::Token::parse(value) {
                Ok((self.by_key(caller, &token)?, u64::MAX))
            } else if value.contains('.') {
                Ok((self.by_oidc(caller, value).await?, u64::MAX))
            } else {
                self.by_token(value)
            };
        }
        let pair = STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        match pair.as_deref().and_then(|pair| pair.split_once(':')) {
            Some((name, password)) if scheme.eq_ignore_ascii_case("basic") => {
                Ok((self.by_password(caller, name, Secret::new(password)).await?, u64::MAX))
            }
            _ => Err(self.failed(
                caller,
                "",
                "the `authorization` header must be `Bearer TOKEN` or `Basic BASE64(name:password)`",
            )),
        }
    }

    pub(crate) async fn by_password(
        &self,
        caller: &Caller,
        name: &str,
        password: Secret,
    ) -> Result<Identity, Refusal> {
        let newest = |user: &Arc<caudal_broker_state::User>| {
            // Kafka's tools set one mechanism at a time: the password is the one that was set last.
            let all = user.credentials.iter();
            all.max_by_key(|(_, of)| of.passwords.first().map(|password| password.generation))
                .map(|(mechanism, _)| *mechanism)
        };
        let mechanism =
            self.views.catalog().access().named(name).ok().and_then(newest).unwrap_or(Mechanism::Sha512);
        let (_, Credential { salt, iterations, .. }) = self.credential(name, mechanism);
        let derived = self.derive(caller, mechanism, password, (salt, iterations)).await?;
        let fingerprint = derived.stored.first_chunk().copied();
        let (identity, ()) = self
            .verify(caller, name, mechanism, fingerprint, |keys| keys.matches(&derived).then_some(()))
            .await?;
        self.audit_login(caller, &identity, "password");
        Ok(identity)
    }

    /// Answers the first message of SCRAM.
    ///
    /// # Errors
    /// It is malformed.
    pub(crate) fn begin_scram(
        &self,
        caller: &Caller,
        mechanism: Mechanism,
        first: &[u8],
    ) -> Result<(Scram, Vec<u8>), Refusal> {
        check_count("bytes of a login", first.len(), SCRAM_MESSAGE_BYTES_MAX)?;
        let first =
            ClientFirst::parse(first).map_err(|_| self.failed(caller, "", "invalid first SCRAM message"))?;
        let name = shown(first.user());
        let (_, Credential { salt, iterations, .. }) = self.credential(&name, mechanism);
        let (challenge, answer) =
            first.challenge(mechanism, &salt, iterations, &STANDARD.encode(random::<24>()));
        Ok((Scram { name, mechanism, challenge }, answer))
    }

    /// Also returns the broker's last message.
    pub(crate) async fn by_scram(
        &self,
        caller: &Caller,
        scram: Scram,
        last: &[u8],
    ) -> Result<(Identity, Vec<u8>), Refusal> {
        let Scram { name, mechanism, challenge } = scram;
        let proven =
            self.verify(caller, &name, mechanism, None, |keys| challenge.verify(last, keys).ok()).await?;
        self.audit_login(caller, &proven.0, mechanism.name());
        Ok(proven)
    }

    fn by_key(&self, caller: &Caller, token: &service_account::Token<'_>) -> Result<Identity, Refusal> {
        let verified = token.verify(self.views.catalog().access(), self.clock.now().wall_ms);
        let (user, id, until_ms) = verified.map_err(|why| self.failed(caller, "", why))?;
        let method = format!("key {id}");
        let identity = self.identity(user, ProvenBy::Key { id, until_ms });
        self.audit_login(caller, &identity, &method);
        Ok(identity)
    }

    /// A token for [`TOKEN_MS`]; `None` unless the login was made with a password.
    pub(crate) fn token(&self, identity: &Identity) -> Option<String> {
        let Identity::User(login) = identity else { return None };
        let ProvenBy::Password { generation } = login.by else { return None };
        let until_ms = self.clock.now().wall_ms.saturating_add_unsigned(TOKEN_MS);
        self.tokens.issue(Claims { user: login.user, generation, until_ms })
    }

    /// Derives keys beside the shards' threads.
    pub(crate) async fn derive(
        &self,
        caller: &Caller,
        mechanism: Mechanism,
        password: Secret,
        (salt, iterations): (Vec<u8>, u32),
    ) -> Result<Keys, Refusal> {
        let permit = self.deriving.take(caller.address).await;
        let derived = tokio::task::spawn_blocking(move || {
            // The work holds the permit: a client that gives up waiting cannot start more of it.
            let _permit = permit;
            Keys::derive(mechanism, &password, &salt, iterations)
        });
        derived.await.map_err(|_| Refusal::ShuttingDown)
    }

    /// Not audited: the login that the token came from was, and after a restart every client brings an old one.
    fn by_token(&self, token: &str) -> Result<(Identity, u64), Refusal> {
        let why = "the token has expired, or is from another cluster or an earlier cluster key: log in again";
        let now = self.clock.now();
        let claims = self.tokens.read(token, now.wall_ms);
        let Claims { user, generation, until_ms } = claims.ok_or(AccessRefusal::NotAuthenticated { why })?;
        Ok((
            self.identity(user, ProvenBy::Password { generation }),
            now.mono_ms + until_ms.abs_diff(now.wall_ms),
        ))
    }

    pub(super) fn of_subject(
        &self,
        kind: SubjectKind,
        subject: &Arc<str>,
        until_ms: Option<i64>,
    ) -> Option<Identity> {
        let user = self.views.catalog().access().of_subject(kind, subject)?;
        Some(self.identity(user, ProvenBy::Subject { subject: (kind, Arc::clone(subject)), until_ms }))
    }

    /// The user of a name with its credential; else one without passwords, whose salt follows from the name.
    fn credential(&self, name: &str, mechanism: Mechanism) -> (Option<UserId>, Credential) {
        let catalog = self.views.catalog();
        let key = hmac::Key::new(hmac::HMAC_SHA256, &catalog.access().salt_key().0);
        let salt =
            hmac::sign(&key, [mechanism.name(), name].concat().as_bytes()).as_ref()[..SALT_BYTES].to_vec();
        let user = catalog.access().named(name).ok();
        let real = user.and_then(|user| user.credentials.get(&mechanism)).cloned();
        (
            user.map(|user| user.id),
            real.unwrap_or(Credential { salt, iterations: ITERATIONS, passwords: Vec::new() }),
        )
    }

    /// Tries the passwords of a user. The pause after wrong ones comes first, so that a quick answer tells a guesser nothing.
    async fn verify<T>(
        &self,
        caller: &Caller,
        name: &str,
        mechanism: Mechanism,
        fingerprint: Option<Fingerprint>,
        proves: impl Fn(&Keys) -> Option<T>,
    ) -> Result<(Identity, T), Refusal> {
        self.check_metadata()?;
        let guesser = (caller.host(), shown(name));
        let pause_ms = self.guesses.turn(&guesser, fingerprint, self.clock.now().mono_ms)?;
        if pause_ms > 0 {
            sleep(Duration::from_millis(pause_ms)).await;
        }
        let (now, (user, credential)) = (self.clock.now(), self.credential(name, mechanism));
        if credential.passwords.is_empty() {
            let zeros = vec![0; mechanism.key_bytes()];
            std::hint::black_box(proves(&Keys { stored: zeros.clone(), server: zeros }));
        }
        let mut valid = credential
            .passwords
            .iter()
            .filter(|password| password.until_ms.is_none_or(|until| now.wall_ms < until));
        let proven = valid.find_map(|password| Some((password.generation, proves(&password.keys)?)));
        let Some((user, (generation, proof))) = user.zip(proven) else {
            self.guesses.failed(guesser, fingerprint, now.mono_ms);
            // An unknown name is not recorded: it may be a password in the wrong field.
            return Err(self.failed(caller, user.map_or("", |_| name), "wrong user name or password"));
        };
        self.guesses.succeeded(&guesser);
        Ok((self.identity(user, ProvenBy::Password { generation }), proof))
    }

    pub(super) fn failed(&self, caller: &Caller, user: &str, why: &'static str) -> Refusal {
        self.audit_failure(caller, user, why);
        match self.views.topics_are_known() {
            true => self.check_metadata().err().unwrap_or(AccessRefusal::NotAuthenticated { why }.into()),
            // The user may be in commands that this broker has not applied since its start.
            false => Refusal::LeaderNotReady,
        }
    }
}
