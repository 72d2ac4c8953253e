//! Reads the users and ACLs of a cluster, for a backup or a standby.

use std::collections::BTreeSet;

use caudal_client::administration::access::{Quota, Rule, User};
use caudal_client::{Admin, Error};

/// The user of an ACL that applies to all users.
pub(crate) const EVERY_USER: &str = "*";

/// The users and their ACLs.
pub(crate) async fn read(admin: &Admin) -> Result<(Vec<User>, Vec<Rule>), Error> {
    let users = admin.list_users().await?;
    let mut acls = admin.list_rules(None).await?;
    // A user may have been created since, and an ACL cannot be copied without its user.
    let names: BTreeSet<&str> = users.iter().map(|user| user.name.as_str()).chain([EVERY_USER]).collect();
    acls.retain(|acl| names.contains(acl.user.as_str()));
    Ok((users, acls))
}

/// A user's quota; 0 is no limit.
pub(crate) fn limit(user: &User, quota: Quota) -> u64 {
    user.quotas.iter().find(|(it, _)| *it == quota).map_or(0, |(_, limit)| *limit)
}
