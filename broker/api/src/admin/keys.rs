//! Creates, lists and revokes the keys of users.

use aws_lc_rs::signature::RsaParameters;
use aws_lc_rs::{digest, rsa};
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_state::{AccessChange, KeyKind, User, UserKey};
use caudal_proto::{methods, v1};

use super::users::{check, decide};
use crate::RequestContext;
use crate::access::secret_keys::secret_access_key;
use crate::errors::{Failed, invalid, mismatched_reply};
use crate::limits::{USER_KEY_BITS, USER_KEY_BYTES_MAX};

const PUBSUB: &str = "pubsub";
const KINESIS: &str = "kinesis";

/// An access key has the lengths of AWS's, in hexadecimal digits.
const ACCESS_KEY_ID_DIGITS: usize = 20;
const SEED_BYTES: usize = 32;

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
        let allowed = check(self)?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::CREATE_USER_KEY, &request).await?
        {
            return Ok(response);
        }
        let (id, kind) = match &*request.kind {
            PUBSUB => rsa_key(&request.public_key)?,
            KINESIS if request.id.is_empty() => self.new_access_key(&request.seed)?,
            KINESIS => restored_access_key(&request)?,
            _ => return Err(invalid("kind", format!("expected {PUBSUB:?} or {KINESIS:?}")).into()),
        };
        let created_ms = request.created_ms.unwrap_or(self.clock.now().wall_ms);
        let key = UserKey { id: id.as_str().into(), kind, created_ms };
        let user = decide(self, allowed, AccessChange::AddKey { name: request.user, key }).await?.user;
        let user = user.ok_or_else(mismatched_reply)?;
        let key = user.key(&id).ok_or_else(mismatched_reply)?;
        let secret = match key.kind {
            KeyKind::Kinesis { cluster_key } if request.id.is_empty() => {
                let dropped =
                    || invalid("seed", "the cluster key of this access key was dropped: create another");
                secret_access_key(
                    &self.about.directory.tls().authority(cluster_key).ok_or_else(dropped)?,
                    &id,
                )
            }
            _ => String::new(),
        };
        Ok(v1::CreateUserKeyResponse { key: Some(description(&user, key)), secret })
    }

    /// The id is a hash of the seed, so the request can be repeated, but nobody can request the secret of a listed id.
    fn new_access_key(&self, seed: &[u8]) -> Result<(String, KeyKind), Refusal> {
        if seed.len() != SEED_BYTES {
            return Err(invalid("seed", format!("expected {SEED_BYTES} random bytes")));
        }
        let cluster_key = self.about.directory.tls().signer().ok_or(AccessRefusal::SecurityDisabled)?;
        let id = hex::encode(&digest::digest(&digest::SHA256, seed).as_ref()[..ACCESS_KEY_ID_DIGITS / 2]);
        Ok((id.to_uppercase(), KeyKind::Kinesis { cluster_key }))
    }

    /// # Errors
    /// The user has no such key, or there is no controller.
    pub async fn revoke_user_key(
        &self,
        request: v1::RevokeUserKeyRequest,
    ) -> Result<v1::RevokeUserKeyResponse, Failed> {
        let allowed = check(self)?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::REVOKE_USER_KEY, &request).await?
        {
            return Ok(response);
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
    Ok((hex::encode(&hash.as_ref()[..20]), KeyKind::PubSub { public_key }))
}

fn restored_access_key(request: &v1::CreateUserKeyRequest) -> Result<(String, KeyKind), Refusal> {
    let id = &request.id;
    if id.len() != ACCESS_KEY_ID_DIGITS || !id.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Err(invalid("id", format!("expected {ACCESS_KEY_ID_DIGITS} hexadecimal digits")));
    }
    let cluster_key = str::from_utf8(&request.public_key).ok().and_then(|hash| hash.parse().ok());
    let cluster_key =
        cluster_key.ok_or_else(|| invalid("public_key", "expected the hash of a cluster key"))?;
    Ok((id.clone(), KeyKind::Kinesis { cluster_key }))
}

fn description(user: &User, key: &UserKey) -> v1::UserKey {
    let (kind, public_key) = match &key.kind {
        KeyKind::PubSub { public_key } => (PUBSUB, public_key.clone()),
        KeyKind::Kinesis { cluster_key } => (KINESIS, cluster_key.to_string().into_bytes()),
    };
    v1::UserKey {
        user: user.name.to_string(),
        id: key.id.to_string(),
        kind: kind.to_owned(),
        public_key: public_key.into(),
        created_ms: key.created_ms,
    }
}
