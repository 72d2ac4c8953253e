//! Administration of the keys with which Pub/Sub and Kinesis clients authenticate.

use caudal_proto::secret::Secret;
use caudal_proto::{methods, v1 as wire};

use crate::admin::Admin;
use crate::error::{Error, ErrorKind};
use crate::topic_wire::malformed;

/// A user's key as the cluster stores it. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserKey {
    /// The user's name.
    pub user: String,
    /// Unique in the cluster.
    pub id: String,
    /// The clients that use it: `pubsub` or `kinesis`.
    pub kind: String,
    /// For `pubsub`, the RSA public key in PKCS #1 DER. For `kinesis`, the hash of its cluster key as text.
    pub public_key: Vec<u8>,
    /// In ms since the epoch.
    pub created_ms: i64,
}

impl Admin {
    /// Adds an RSA public key (DER) to a user. Brokers then accept RS256 tokens whose `kid` is the key's id, and whose `iss` is
    /// `USER@caudal.invalid`.
    ///
    /// # Errors
    /// `NotFound`, `Denied`; `Invalid` if the key is invalid or the user has too many; or the call failed.
    pub async fn add_pubsub_key(&self, user: &str, public_key: &[u8]) -> Result<UserKey, Error> {
        let (user, kind, public_key) = (user.to_owned(), "pubsub".to_owned(), public_key.to_vec().into());
        let request = wire::CreateUserKeyRequest { user, kind, public_key, ..Default::default() };
        Ok(self.create_user_key(request).await?.0)
    }

    /// Creates an access key for AWS clients. Also returns its secret access key, which cannot be retrieved later. The key is
    /// valid until it is revoked, or the cluster key that currently signs is dropped.
    ///
    /// # Errors
    /// `NotFound`, `Denied`; `Invalid` if the user has too many keys; or the call failed.
    pub async fn create_kinesis_key(&self, user: &str) -> Result<(UserKey, Secret), Error> {
        let mut seed = vec![0; 32];
        getrandom::fill(&mut seed).map_err(|error| {
            Error::new(ErrorKind::Unsupported, format!("cannot generate random bytes for a key: {error}"))
        })?;
        let (user, kind, seed) = (user.to_owned(), "kinesis".to_owned(), seed.into());
        self.create_user_key(wire::CreateUserKeyRequest { user, kind, seed, ..Default::default() }).await
    }

    /// Adds a key from [`Admin::list_user_keys`] unless its user already has it. It keeps its id and creation time.
    ///
    /// # Errors
    /// As [`Admin::add_pubsub_key`].
    pub async fn restore_user_key(&self, key: &UserKey) -> Result<(), Error> {
        let UserKey { user, id, kind, public_key, created_ms } = key.clone();
        let (public_key, created_ms) = (public_key.into(), Some(created_ms));
        let request =
            wire::CreateUserKeyRequest { user, id, kind, public_key, created_ms, ..Default::default() };
        self.create_user_key(request).await.map(drop)
    }

    /// The keys of all users, sorted by user.
    ///
    /// # Errors
    /// `Denied`, or the call failed.
    pub async fn list_user_keys(&self) -> Result<Vec<UserKey>, Error> {
        let response = self.client().call(methods::LIST_USER_KEYS, wire::ListUserKeysRequest {}).await?;
        Ok(response.keys.into_iter().map(user_key).collect())
    }

    /// Revokes a key, and ends the streams that were opened with it.
    ///
    /// # Errors
    /// `NotFound`, `Denied`; `Invalid` if the user has no such key; `UnknownOutcome` if the broker was lost during the call.
    pub async fn revoke_user_key(&self, user: &str, id: &str) -> Result<(), Error> {
        let request = wire::RevokeUserKeyRequest { user: user.to_owned(), id: id.to_owned() };
        self.client().call(methods::REVOKE_USER_KEY, request).await.map(drop)
    }

    async fn create_user_key(&self, request: wire::CreateUserKeyRequest) -> Result<(UserKey, Secret), Error> {
        let created = self.client().call(methods::CREATE_USER_KEY, request).await?;
        let key = created.key.ok_or_else(|| malformed("the key is missing"))?;
        Ok((user_key(key), Secret::new(created.secret)))
    }
}

fn user_key(wire::UserKey { user, id, kind, public_key, created_ms }: wire::UserKey) -> UserKey {
    UserKey { user, id, kind, public_key: public_key.into(), created_ms }
}
