//! One user with its passwords and keys, and the requests that make its copy equal to it.

use std::collections::BTreeMap;

use caudal_client::administration::access::{Credential, Quota, User, UserBuilder, UserKey};
use caudal_client::{Admin, Error};

use super::Access;
use crate::access;

const QUOTAS: [Quota; 4] = [Quota::ProduceBytes, Quota::FetchBytes, Quota::Requests, Quota::Connections];

#[derive(PartialEq)]
pub(super) struct Account {
    /// Without the fields that differ between clusters.
    user: User,
    credentials: Vec<Credential>,
    keys: Vec<UserKey>,
}

pub(super) async fn read(admin: &Admin) -> Result<Access, Error> {
    let ((users, acls), mut accounts) = (access::read(admin).await?, BTreeMap::new());
    for mut user in users {
        (user.id, user.old_password_until_ms) = (0, None);
        accounts.insert(user.name.clone(), Account { user, credentials: Vec::new(), keys: Vec::new() });
    }
    for credential in admin.export_credentials().await? {
        accounts.entry(credential.user.clone()).and_modify(|account| account.credentials.push(credential));
    }
    for key in admin.list_user_keys().await? {
        accounts.entry(key.user.clone()).and_modify(|account| account.keys.push(key));
    }
    Ok(Access { accounts, acls: acls.into_iter().collect() })
}

impl Account {
    pub(super) fn is_admin(&self) -> bool {
        self.user.admin
    }

    /// A password can only be removed together with its user.
    pub(super) fn can_become(&self, original: &Account) -> bool {
        self.user.mechanisms.iter().all(|mechanism| original.user.mechanisms.contains(mechanism))
    }

    /// Changes everything of the copy, except that it adds no subjects and no keys.
    pub(super) async fn replace(&self, admin: &Admin, copy: &Account) -> Result<(), Error> {
        for key in copy.keys.iter().filter(|key| !self.keys.contains(key)) {
            admin.revoke_user_key(&key.user, &key.id).await?;
        }
        if self.user != copy.user || self.credentials != copy.credentials {
            let kept = |ours: &[String], theirs: &[String]| {
                ours.iter().filter(|it| theirs.contains(it)).cloned().collect()
            };
            // Setting a password ends the user's sessions.
            self.builder(admin, self.credentials != copy.credentials)
                .certificate_subjects(kept(&self.user.certificate_subjects, &copy.user.certificate_subjects))
                .oidc_subjects(kept(&self.user.oidc_subjects, &copy.user.oidc_subjects))
                .alter()
                .await?;
        }
        Ok(())
    }

    /// Creates the copy if there is none, and adds the subjects and keys that it lacks.
    pub(super) async fn complete(&self, admin: &Admin, copy: Option<&Account>) -> Result<(), Error> {
        let subjects = |user: &User| (user.certificate_subjects.clone(), user.oidc_subjects.clone());
        let (certificates, tokens) = subjects(&self.user);
        let builder =
            self.builder(admin, copy.is_none()).certificate_subjects(certificates).oidc_subjects(tokens);
        match copy {
            None => drop(builder.create().await?),
            Some(copy) if subjects(&copy.user) != subjects(&self.user) => drop(builder.alter().await?),
            Some(_) => {}
        }
        for key in self.keys.iter().filter(|key| copy.is_none_or(|copy| !copy.keys.contains(key))) {
            admin.restore_user_key(key).await?;
        }
        Ok(())
    }

    fn builder(&self, admin: &Admin, with_password: bool) -> UserBuilder {
        let builder = admin.user(&self.user.name).admin(self.user.admin);
        let builder = QUOTAS
            .into_iter()
            .fold(builder, |builder, quota| builder.quota(quota, access::limit(&self.user, quota)));
        self.credentials.iter().filter(|_| with_password).fold(builder, UserBuilder::credential)
    }
}
