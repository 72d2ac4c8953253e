//! Authenticates requests that are signed with an access key (AWS Signature Version 4). The listener builds the string to sign.
//!
//! The signature covers the body, so there are two steps: the key and the date are checked before the body is read.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_state::KeyKind;
use caudal_net::authority::Authority;
use caudal_proto::secret::is_same;
use tokio::time::sleep;

use super::caller::{Caller, Identity, ProvenBy};
use super::secret_keys::secret_access_key;
use super::{ClientConnection, Needs};
use crate::RequestContext;
use crate::errors::shown;
use crate::limits::SIGNATURE_SKEW_MS_MAX;

/// What the headers of a signed request claim.
#[derive(Debug, Clone, Copy)]
pub struct AccessKeyClaim<'a> {
    pub key_id: &'a str,
    /// In ms since the epoch.
    pub signed_ms: i64,
}

#[derive(Clone, Copy)]
pub struct RequestSignature<'a> {
    /// `DATE/REGION/SERVICE/aws4_request`.
    pub scope: &'a str,
    pub string_to_sign: &'a str,
    /// The signature that the client sent.
    pub hex: &'a str,
}

/// Why a signed request is rejected. AWS has an error type for each case.
#[derive(Debug)]
pub enum SignatureError {
    Malformed(&'static str),
    UnknownKey,
    Skewed { now_ms: i64 },
    Mismatch,
    Refused(Refusal),
}

impl From<Refusal> for SignatureError {
    fn from(refusal: Refusal) -> SignatureError {
        SignatureError::Refused(refusal)
    }
}

impl fmt::Display for SignatureError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SignatureError::Malformed(why) => f.write_str(why),
            SignatureError::UnknownKey => f.write_str(
                "the access key is unknown or revoked, or its cluster key was dropped: create one with \
                 `caudal user key NAME --for kinesis`",
            ),
            SignatureError::Skewed { .. } => write!(
                f,
                "the signature's date is more than {} minutes from the broker's time: check the client's clock",
                SIGNATURE_SKEW_MS_MAX / 60_000
            ),
            SignatureError::Mismatch => f.write_str(
                "the signature does not match: check the secret access key, and that no proxy changes the request",
            ),
            SignatureError::Refused(refusal) => refusal.fmt(f),
        }
    }
}

/// A request whose body may be read.
pub struct UnverifiedRequest {
    context: RequestContext,
    key: Option<AccessKey>,
}

struct AccessKey {
    id: String,
    user: UserId,
    user_name: Arc<str>,
    cluster_key: Authority,
}

impl RequestContext {
    /// Replaces [`RequestContext::begin_request`] for signed requests. If the headers are invalid, `claim` says why.
    ///
    /// # Errors
    /// The client has too many requests or failed logins, or lacks TLS, a valid key or a current date.
    pub async fn begin_signed_request(
        &self,
        client: &ClientConnection,
        needs: Needs,
        claim: Result<AccessKeyClaim<'_>, &'static str>,
    ) -> Result<UnverifiedRequest, SignatureError> {
        let slot = Some(Arc::new(self.take_slot(client)?));
        let caller = Caller { needs, ..client.anonymous.clone() };
        let (security, context) = (&self.security, RequestContext { caller, slot, ..self.clone() });
        // These clients always sign, so those that have not been migrated yet send made-up keys.
        if security.mode == Mode::Open || (security.mode == Mode::Optional && !context.caller.encrypted) {
            return Ok(UnverifiedRequest { context, key: None });
        }
        context.check_can_log_in()?;
        let claim = claim.map_err(|why| context.login_failed("", SignatureError::Malformed(why)))?;
        let guesser = (context.caller.host(), shown(claim.key_id));
        let pause_ms = security.guesses.turn(&guesser, None, self.clock.now().mono_ms)?;
        if pause_ms > 0 {
            sleep(Duration::from_millis(pause_ms)).await;
        }
        let key = Some(context.check_claim(claim)?);
        Ok(UnverifiedRequest { context, key })
    }

    fn check_claim(&self, claim: AccessKeyClaim<'_>) -> Result<AccessKey, SignatureError> {
        self.security.check_metadata()?;
        // A broker that is starting may not have applied the key's creation yet.
        let (now, is_current) = (self.clock.now(), self.views.topics_are_known());
        let Some(key) = self.access_key(claim.key_id) else {
            if !is_current {
                return Err(Refusal::LeaderNotReady.into());
            }
            self.security.guesses.failed((self.caller.host(), shown(claim.key_id)), None, now.mono_ms);
            // The id is not recorded: it may be a secret in the wrong field.
            return Err(self.login_failed("", SignatureError::UnknownKey));
        };
        if claim.signed_ms.abs_diff(now.wall_ms) > SIGNATURE_SKEW_MS_MAX {
            return Err(self.login_failed(&key.user_name, SignatureError::Skewed { now_ms: now.wall_ms }));
        }
        Ok(key)
    }

    fn access_key(&self, id: &str) -> Option<AccessKey> {
        let catalog = self.views.catalog();
        let (user, key) = catalog.access().key(id)?;
        let KeyKind::Kinesis { cluster_key } = key.kind else { return None };
        let cluster_key = self.about.directory.tls().authority(cluster_key)?;
        Some(AccessKey { id: id.to_owned(), user: user.id, user_name: Arc::clone(&user.name), cluster_key })
    }

    fn check_signature(
        &self,
        client: &ClientConnection,
        key: AccessKey,
        signature: Option<RequestSignature<'_>>,
    ) -> Result<Identity, SignatureError> {
        let AccessKey { id, user, user_name, cluster_key } = key;
        let (security, now_ms) = (&*self.security, self.clock.now().mono_ms);
        let (secret, guesser) = (secret_access_key(&cluster_key, &id), (self.caller.host(), shown(&id)));
        if !signature.is_some_and(|signature| signature.matches(&secret)) {
            security.guesses.failed(guesser, None, now_ms);
            return Err(self.login_failed(&user_name, SignatureError::Mismatch));
        }
        security.guesses.succeeded(&guesser);
        // A login is audited once for each connection. No `authorization` header can contain a line feed.
        let credential = format!("\n{id}");
        if let Some(identity) = client.remembered(security, credential.as_bytes(), now_ms) {
            return Ok(identity);
        }
        let (method, tls) = (format!("key {id}"), Arc::clone(self.about.directory.tls()));
        let identity =
            security.identity(user, ProvenBy::AccessKey { id, cluster_key: cluster_key.hash(), tls });
        security.audit_login(&self.caller, &identity, &method);
        Ok(client.remember(security, credential.as_bytes(), identity, u64::MAX)?)
    }

    fn login_failed(&self, user: &str, error: SignatureError) -> SignatureError {
        self.security.audit_failure(&self.caller, user, &error.to_string());
        error
    }
}

impl UnverifiedRequest {
    /// For reading the body. Its caller is anonymous.
    pub fn context(&self) -> &RequestContext {
        &self.context
    }

    /// If it does not, the caller stays anonymous.
    pub fn needs_signature(&self) -> bool {
        self.key.is_some()
    }

    /// Returns the handle for the request, after waiting for the user's quota of requests.
    ///
    /// # Errors
    /// The signature is wrong, or the user has too many connections or lacks its permission on the cluster.
    pub async fn verify(
        self,
        client: &ClientConnection,
        signature: Option<RequestSignature<'_>>,
    ) -> Result<RequestContext, SignatureError> {
        let UnverifiedRequest { mut context, key } = self;
        if let Some(key) = key {
            context.caller.identity = context.check_signature(client, key, signature)?;
        }
        context.security.admit_call(&context.caller)?;
        context.apply_quotas().await?;
        Ok(context)
    }
}

impl RequestSignature<'_> {
    fn matches(&self, secret: &str) -> bool {
        let sign = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let signing_key = self.scope.splitn(4, '/').fold(format!("AWS4{secret}").into_bytes(), sign);
        is_same(hex::encode(sign(signing_key, self.string_to_sign)).as_bytes(), self.hex.as_bytes())
    }
}
