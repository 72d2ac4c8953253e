//! Creates, lists and revokes the keys of users.

use aws_lc_rs::signature::RsaParameters;
use aws_lc_rs::{digest, rsa};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{AccessChange, KeyKind, USER_KEYS_LEVEL, User, UserKey};
use caudal_proto::v1;

use super::users::{check_change, decide};
use crate::RequestContext;
use crate::cluster::forward::{self, answered};
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::limits::{USER_KEY_BITS, USER_KEY_BYTES_MAX};

const PUBSUB: &str = "pubsub";

impl RequestContext {
    /// # Errors
    /// As [`RequestContext::users_and_acls`].
    pub fn list_user_keys(&self) -> Result<v1::ListUserKeysResponse, Refusal> {
        let access = self.users_and_acls()?;
        let keys = access.users().flat_map(|user| user.keys.iter().map(|key| description(user, key)));
        Ok(v1::ListUserKeysResponse { keys: keys.collect() })
    }

    /// # Errors
    /// The user does not exist or has too many keys, the key is invalid, or there is no controller.
    pub async fn create_user_key(
        &self,
        request: v1::CreateUserKeyRequest,
    ) -> Result<v1::CreateUserKeyResponse, Failed> {
        let allowed = check_change(self)?;
        self.views.catalog().check_level(USER_KEYS_LEVEL)?;
        if let Some(leader) = self.decider_elsewhere()? {
            return answered(forward::access(leader).create_user_key(self.forward(request))).await;
        }
        let (id, kind) = match &*request.kind {
            PUBSUB => rsa_key(&request.public_key)?,
            _ => return Err(invalid("kind", format!("expected {PUBSUB:?}")).into()),
        };
        let created_ms = request.created_ms.unwrap_or(self.clock.now().wall_ms);
        let key = UserKey { id: id.as_str().into(), kind, created_ms };
        let user = decide(self, allowed, AccessChange::AddKey { name: request.user, key }).await?.user;
        let user = user.ok_or_else(mismatched_reply)?;
        Ok(v1::CreateUserKeyResponse { key: user.key(&id).map(|key| description(&user, key)) })
    }

    /// # Errors
    /// The user has no such key, or there is no controller.
    pub async fn revoke_user_key(
        &self,
        request: v1::RevokeUserKeyRequest,
    ) -> Result<v1::RevokeUserKeyResponse, Failed> {
        let allowed = check_change(self)?;
        self.views.catalog().check_level(USER_KEYS_LEVEL)?;
        if let Some(leader) = self.decider_elsewhere()? {
            return answered(forward::access(leader).revoke_user_key(self.forward(request))).await;
        }
        decide(self, allowed, AccessChange::RevokeKey { name: request.user, id: request.id }).await?;
        Ok(v1::RevokeUserKeyResponse {})
    }
}

/// The id is a hash of the key, so a restored key keeps its id, and the id of a revoked key never names another one.
fn rsa_key(der: &[u8]) -> Result<(String, KeyKind), Refusal> {
    let parsed = (der.len() <= USER_KEY_BYTES_MAX).then(|| rsa::PublicKey::from_der(der).ok()).flatten();
    let has_valid_size = |key: &Vec<u8>| {
        RsaParameters::public_modulus_len(key).is_ok_and(|bits| USER_KEY_BITS.contains(&bits))
    };
    let public_key = parsed.map(|key| key.as_ref().to_vec()).filter(has_valid_size).ok_or_else(|| {
        let (min, max) = USER_KEY_BITS.into_inner();
        invalid("public_key", format!("expected an RSA public key of {min} to {max} bits in DER"))
    })?;
    let hash = digest::digest(&digest::SHA256, &public_key);
    let id = hash.as_ref()[..20].iter().map(|byte| format!("{byte:02x}")).collect();
    Ok((id, KeyKind::PubSub { public_key }))
}

fn description(user: &User, key: &UserKey) -> v1::UserKey {
    let KeyKind::PubSub { public_key } = &key.kind;
    v1::UserKey {
        user: user.name.to_string(),
        id: key.id.to_string(),
        kind: PUBSUB.to_owned(),
        public_key: public_key.clone().into(),
        created_ms: key.created_ms,
    }
}
