//! Exports the SCRAM keys of users, for backups.

use std::fmt;

use caudal_proto::{methods, v1 as wire};

use super::Admin;
use crate::error::Error;

/// A user's password as one SCRAM mechanism stores it. Keep it secret: it allows offline guessing of the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// The user's name.
    pub user: String,
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub mechanism: String,
    /// The iteration count of RFC 5802.
    pub iterations: u32,
    /// The salt.
    pub salt: Vec<u8>,
    /// The `StoredKey` of RFC 5802.
    pub stored_key: Vec<u8>,
    /// The `ServerKey` of RFC 5802.
    pub server_key: Vec<u8>,
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Credential");
        fields.field("user", &self.user).field("mechanism", &self.mechanism).finish_non_exhaustive()
    }
}

impl Credential {
    pub(super) fn to_wire(&self) -> wire::ScramCredential {
        wire::ScramCredential {
            mechanism: self.mechanism.clone(),
            iterations: self.iterations,
            salt: self.salt.clone().into(),
            stored_key: self.stored_key.clone().into(),
            server_key: self.server_key.clone().into(),
        }
    }
}

impl Admin {
    /// The current passwords of all users, for [`UserBuilder::credential`](super::UserBuilder::credential). It requires the
    /// permission to change users, and is recorded in the audit log.
    ///
    /// # Errors
    /// `Denied`; `Unsupported` if the cluster has no key; or the call failed.
    pub async fn export_credentials(&self) -> Result<Vec<Credential>, Error> {
        let call = self.client().call(methods::EXPORT_CREDENTIALS, wire::ExportCredentialsRequest {});
        let users = call.await?.users.into_iter();
        let credentials = users.flat_map(|wire::UserCredentials { name, credentials }| {
            credentials.into_iter().map(move |credential| Credential {
                user: name.clone(),
                mechanism: credential.mechanism,
                iterations: credential.iterations,
                salt: credential.salt.into(),
                stored_key: credential.stored_key.into(),
                server_key: credential.server_key.into(),
            })
        });
        Ok(credentials.collect())
    }
}
