//! The keys with which the clients of cloud APIs authenticate as a user. The catalog stores no secret of them.

use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_net::authority::AuthorityHash;

use super::{Access, User, invalid};
use crate::limits::{KEYS_MAX, KEYS_PER_USER_MAX};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserKey {
    /// Unique in the cluster.
    pub id: Arc<str>,
    pub kind: KeyKind,
    /// In ms since the epoch.
    pub created_ms: i64,
}

/// The clients that use a key, and what the broker needs to verify them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyKind {
    /// An RSA public key in PKCS #1 DER.
    PubSub { public_key: Vec<u8> },
    /// An access key. Its secret is derived from its id and this cluster key.
    Kinesis { cluster_key: AuthorityHash },
}

impl User {
    pub fn key(&self, id: &str) -> Option<&UserKey> {
        self.keys.iter().find(|key| *key.id == *id)
    }
}

impl Access {
    /// The key with this id, and its user.
    pub fn key(&self, id: &str) -> Option<(&User, &UserKey)> {
        let user = self.user(*self.by_key.get(id)?)?;
        Some((user, user.key(id)?))
    }

    /// Adding a key that the user already has changes nothing, so the request can be repeated.
    pub(super) fn add_key(&mut self, name: &str, key: UserKey) -> Result<Arc<User>, Refusal> {
        let mut user = Arc::unwrap_or_clone(self.take(name)?);
        if user.key(&key.id).is_none() {
            user.keys.push(key);
        }
        if user.keys.len() > KEYS_PER_USER_MAX || self.by_key.len() + user.keys.len() > KEYS_MAX {
            let why = format!(
                "a user can have at most {KEYS_PER_USER_MAX} keys, and a cluster {KEYS_MAX}: revoke unused ones"
            );
            return Err(invalid("key", why));
        }
        self.put(user)
    }

    pub(super) fn revoke_key(&mut self, name: &str, id: &str) -> Result<Arc<User>, Refusal> {
        let mut user = Arc::unwrap_or_clone(self.take(name)?);
        if user.key(id).is_none() {
            return Err(invalid(
                "id",
                format!("user {name:?} has no key with this id: see `caudal user keys`"),
            ));
        }
        user.keys.retain(|key| *key.id != *id);
        self.put(user)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::two_users;
    use super::*;
    use crate::{AccessChange, Catalog, Command, Reply};

    fn apply(catalog: &mut Catalog, change: AccessChange) -> bool {
        let command = Command::Access(Box::new(change));
        assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
        let (reply, _) = catalog.apply(command);
        assert_eq!(Catalog::restore(&catalog.snapshot()).as_ref(), Ok(&*catalog));
        matches!(reply, Reply::Access(Ok(_)))
    }

    fn add(name: &str, id: usize) -> AccessChange {
        let kind = match id % 2 {
            0 => KeyKind::PubSub { public_key: vec![7] },
            _ => KeyKind::Kinesis { cluster_key: format!("sha256:{id:064}").parse().unwrap() },
        };
        AccessChange::AddKey {
            name: name.into(),
            key: UserKey { id: id.to_string().into(), kind, created_ms: 5 },
        }
    }

    #[test]
    fn a_key_belongs_to_one_user_until_it_is_revoked_or_the_user_is_deleted() {
        let catalog = &mut two_users();
        let revoke = |name: &str| AccessChange::RevokeKey { name: name.into(), id: "0".into() };
        assert!((0..KEYS_PER_USER_MAX).chain([0]).all(|id| apply(catalog, add("ann", id))));
        for rejected in [add("ann", KEYS_PER_USER_MAX), add("bob", 0), add("eve", 99), revoke("bob")] {
            assert!(!apply(catalog, rejected));
        }
        assert_eq!(&*catalog.access().key("0").unwrap().0.name, "ann");
        assert!(apply(catalog, revoke("ann")) && catalog.access().key("0").is_none());
        catalog.apply(Command::Access(Box::new(AccessChange::DeleteUser { name: "ann".into() })));
        assert!(catalog.access().key("1").is_none() && apply(catalog, add("bob", 1)));
    }
}
