//! Copies the users and ACLs of a Caudal source, including deletions and revocations.
//!
//! Only *followed* users are changed. Their names are saved in the target, so that a later process can tell a user that the
//! source has deleted from one that belongs to the standby.

mod account;

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::Admin;
use caudal_client::administration::access::Rule;

use self::account::Account;
use super::limits::{ACLS_PER_REQUEST, SAVED_USER_BYTES, USERS_INTERVAL};
use super::{Error, Event, Migration, saved};
use crate::access::EVERY_USER;
use crate::tasks::{SMALL_REQUESTS, to_completion};

/// The users of one cluster by name, and its ACLs.
pub(super) struct Access {
    accounts: BTreeMap<String, Account>,
    acls: BTreeSet<Rule>,
}

/// Copies users repeatedly.
#[derive(Default)]
pub(super) struct UserCopy {
    followed: BTreeSet<String>,
    /// The user of this process, if it came from the source. It is not changed, but stays in the saved names.
    exempt: Option<String>,
    updated_ms: Option<i64>,
}

fn failed(subject: impl Into<String>) -> impl FnOnce(caudal_client::Error) -> Error {
    |cause| Error::Access { subject: subject.into(), cause }
}

/// Reads the source, the target, and the name under which this process uses the target. `None` unless users are copied.
pub(super) async fn read(migration: &Migration) -> Result<Option<(Access, Access, String)>, Error> {
    let Some(source) = migration.source_admin(|source| source.users).await? else { return Ok(None) };
    let source = account::read(&source).await.map_err(failed("users from the source"))?;
    let admin = migration.target.admin();
    let target = account::read(&admin).await.map_err(failed("users to the target"))?;
    let caller = admin.describe_security(None).await?.caller.unwrap_or_default();
    // No ACL of the source can lock out an administrator or the holder of the cluster key.
    if target.accounts.get(&caller).is_some_and(|account| !account.is_admin()) {
        return Err(Error::NotAdministrator { user: caller });
    }
    Ok(Some((source, target, caller)))
}

/// The followed users that each of these topics has saved.
pub(super) async fn saved_names(
    migration: &Migration,
    topics: &BTreeSet<String>,
) -> Result<BTreeMap<String, BTreeSet<String>>, Error> {
    let annotated = migration
        .target
        .admin()
        .topic_annotations()
        .await?
        .into_iter()
        .filter(|(topic, _)| topics.contains(topic));
    Ok(annotated
        .filter_map(|(topic, values)| Some((topic, serde_json::from_str(values.get(saved::USERS)?).ok()?)))
        .collect())
}

impl UserCopy {
    pub(super) fn is_due(&self, migration: &Migration) -> bool {
        self.updated_ms.is_none_or(|ms| migration.since(ms) >= USERS_INTERVAL)
    }

    /// The users that would be copied.
    pub(super) async fn preview(
        migration: &Migration,
        importing: &BTreeSet<String>,
    ) -> Result<Vec<String>, Error> {
        let mut copy = UserCopy::default();
        let Some((source, _)) = copy.compare(migration, importing).await? else { return Ok(Vec::new()) };
        Ok(copy.followed.into_iter().filter(|name| source.accounts.contains_key(name)).collect())
    }

    /// Makes the followed users and their ACLs equal to the source's. An error does not prevent the other changes, which may be
    /// revocations.
    pub(super) async fn update(&mut self, migration: &Migration, importing: &BTreeSet<String>) -> Vec<Error> {
        self.updated_ms = Some(migration.now_ms());
        self.try_update(migration, importing).await.unwrap_or_else(|error| vec![error])
    }

    async fn try_update(
        &mut self,
        migration: &Migration,
        importing: &BTreeSet<String>,
    ) -> Result<Vec<Error>, Error> {
        let Some(first) = importing.first() else { return Ok(Vec::new()) };
        let Some((source, mut target)) = self.compare(migration, importing).await? else {
            return Ok(Vec::new());
        };
        // A failover may have happened while the source was slow to respond.
        if !saved::is_importing(&migration.target, first).await? {
            return Ok(Vec::new());
        }
        let (admin, mut errors) = (migration.target.admin(), Vec::new());
        errors.extend(self.save(migration, importing).await.err());
        errors.extend(self.change_existing(migration, &source, &mut target).await);

        // Subjects are unique, so they are added after their previous users have lost them.
        let followed = source.accounts.iter().filter(|(name, _)| self.followed.contains(*name));
        let requests = followed.map(|(name, original)| {
            let request = original.complete(&admin, target.accounts.get(name));
            async move { request.await.map_err(failed(format!("user {name:?}"))).err() }
        });
        errors.extend(to_completion(SMALL_REQUESTS, requests).await.into_iter().flatten());

        errors.extend(self.copy_acls(&admin, &source, &target).await.map_err(failed("ACLs")).err());
        self.followed.retain(|name| source.accounts.contains_key(name) || target.accounts.contains_key(name));
        errors.extend(self.save(migration, importing).await.err());
        Ok(errors)
    }

    /// Changes or deletes the followed users of the target, and removes the deleted ones from `target`. Returns the errors.
    async fn change_existing(
        &self,
        migration: &Migration,
        source: &Access,
        target: &mut Access,
    ) -> Vec<Error> {
        let admin = &migration.target.admin();
        let existing = self.followed.iter().filter_map(|name| Some((name, target.accounts.get(name)?)));
        let requests = existing.map(|(name, copy)| async move {
            let is_deleted = match source.accounts.get(name).filter(|original| copy.can_become(original)) {
                Some(original) => original.replace(admin, copy).await.map(|()| false),
                None => admin.delete_user(name).await.map(|()| true),
            };
            (name, is_deleted)
        });
        let results = to_completion(SMALL_REQUESTS, requests).await;

        let mut errors = Vec::new();
        for (name, is_deleted) in results {
            match is_deleted {
                Ok(false) => {}
                Ok(true) => {
                    migration.report(Event::Note(format!("deleted user {name:?}")));
                    target.accounts.remove(name);
                    target.acls.retain(|acl| acl.user != *name);
                }
                Err(cause) => errors.push(failed(format!("user {name:?}"))(cause)),
            }
        }
        errors
    }

    /// Reads the source and the target, and decides which users are followed. `None` unless users are copied.
    async fn compare(
        &mut self,
        migration: &Migration,
        importing: &BTreeSet<String>,
    ) -> Result<Option<(Access, Access)>, Error> {
        let Some((source, target, caller)) = read(migration).await? else { return Ok(None) };
        self.followed.extend(saved_names(migration, importing).await?.into_values().flatten());
        for (name, original) in &source.accounts {
            if target.accounts.get(name).is_none_or(|copy| !copy.is_admin() || copy == original) {
                self.followed.insert(name.clone());
            }
        }
        self.exempt = self.followed.take(&caller);
        for (name, account) in target.accounts.iter().filter(|(name, _)| !self.followed.contains(*name)) {
            match source.accounts.get(name) {
                original if self.exempt.as_ref() == Some(name) && original != Some(account) => migration.warn_once(format!(
                    "user {name:?} is kept although the source has changed or deleted it, because this command runs as that user"
                )),
                None if *name != caller => {
                    migration.warn_once(format!("user {name:?} exists only on the standby, and is kept"))
                }
                Some(original) if original != account => migration.warn_once(format!(
                    "user {name:?} is not copied, because the standby has its own administrator of that name"
                )),
                _ => {}
            }
        }
        Ok(Some((source, target)))
    }

    /// Saves the names in the first topics, as many in each as fit.
    async fn save(&self, migration: &Migration, importing: &BTreeSet<String>) -> Result<(), Error> {
        let (mut before, mut names) =
            (saved_names(migration, importing).await?, self.followed.iter().chain(&self.exempt).peekable());
        for topic in importing {
            let (mut part, mut bytes) = (BTreeSet::new(), 0);
            while let Some(name) = names.next_if(|_| bytes < SAVED_USER_BYTES) {
                bytes += format!("{name:?},").len();
                part.insert(name.clone());
            }
            if before.remove(topic).unwrap_or_default() != part {
                saved::annotate(&migration.target, topic, saved::USERS, &part).await?;
            }
        }
        Ok(())
    }

    /// Restrictions come first, so that an interruption leaves no permission that neither cluster has granted.
    async fn copy_acls(
        &self,
        admin: &Admin,
        source: &Access,
        target: &Access,
    ) -> Result<(), caudal_client::Error> {
        if source.acls == target.acls {
            return Ok(());
        }
        // One ACL of a user that could not be created would fail its whole request.
        let mut users: BTreeSet<String> =
            admin.list_users().await?.into_iter().map(|user| user.name).collect();
        users.retain(|name| self.followed.contains(name));
        let added = source.acls.difference(&target.acls).map(|acl| (true, acl));
        let removed = target.acls.difference(&source.acls).map(|acl| (false, acl));
        let mut changes: Vec<_> = added
            .chain(removed)
            .filter(|(_, acl)| acl.user == EVERY_USER || users.contains(&acl.user))
            .collect();
        changes.sort_by_key(|(is_added, acl)| *is_added != acl.deny);
        for changes in changes.chunks(ACLS_PER_REQUEST) {
            let select = |wanted| -> Vec<Rule> {
                changes
                    .iter()
                    .filter(|(is_added, _)| *is_added == wanted)
                    .map(|(_, acl)| (*acl).clone())
                    .collect()
            };
            admin.alter_rules(&select(false), &select(true)).await?;
        }
        Ok(())
    }
}
