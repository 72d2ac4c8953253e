//! Compares the ACLs of a file with the cluster. The file has all ACLs of each user that it names.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::access::{Resource, Rule};
use caudal_client::{Admin, Error};

use super::report::{Item, Kind, Step};
use crate::access::{command, effect, written};
use crate::failure::Failure;
use crate::topic::file::{Errors, TopicFile};

/// What happens to the ACLs of one user.
pub(super) struct AclPlan {
    user: String,
    added: Vec<Rule>,
    removed: Vec<Rule>,
}

impl AclPlan {
    pub(super) fn item(&self) -> Item {
        let mut steps = Vec::new();
        for rule in &self.added {
            steps.push(Step::new("add", &resource(rule), Some(""), &operation(rule)));
        }
        for rule in &self.removed {
            steps.push(Step::new("remove", &resource(rule), Some(&operation(rule)), ""));
        }

        let mut item = Item::new(Kind::User, &self.user, false, steps);
        let warning =
            |rule| format!("user {} loses the ACL `{}`, which the file omits", self.user, command(rule));
        item.warnings.extend(self.removed.iter().map(warning));
        item
    }

    /// Whether the user may lose access.
    pub(super) fn revokes(&self) -> bool {
        !self.removed.is_empty() || self.added.iter().any(|rule| rule.deny)
    }
}

fn resource(rule: &Rule) -> String {
    match rule.resource {
        Resource::Cluster => "cluster".to_owned(),
        other => format!("{} {}", other.name(), written(rule)),
    }
}

fn operation(rule: &Rule) -> String {
    let host = rule.host.as_ref().map(|host| format!(" from {host}")).unwrap_or_default();
    format!("{} {}{host}", effect(rule), rule.operation.name())
}

/// The plan for each user, by name.
pub(super) async fn plan(admin: &Admin, file: &TopicFile, errors: &mut Errors<'_>) -> Vec<AclPlan> {
    let Some(first) = file.acls.first() else { return Vec::new() };
    let (users, current) = match tokio::try_join!(admin.list_users(), admin.list_rules(None)) {
        Ok(listed) => listed,
        Err(error) => {
            errors.add(first.line, "ACLs", error.into());
            return Vec::new();
        }
    };

    let mut declared: BTreeMap<&str, (usize, BTreeSet<&Rule>)> = BTreeMap::new();
    for acl in &file.acls {
        declared.entry(&acl.value.user).or_insert((acl.line, BTreeSet::new())).1.insert(&acl.value);
    }

    let mut plans = Vec::new();
    for (name, (line, wanted)) in declared {
        let existing: BTreeSet<&Rule> = current.iter().filter(|rule| rule.user == name).collect();
        let added: Vec<Rule> = wanted.difference(&existing).copied().cloned().collect();
        let removed = existing.difference(&wanted).copied().cloned().collect();

        let problem = match users.iter().find(|user| user.name == name) {
            None if name != "*" => Some("it does not exist: create it with `caudal user create`"),
            Some(user) if user.admin && added.iter().any(|rule| rule.deny) => Some(
                "it is an admin, to whom ACLs deny nothing: first run `caudal user alter` with --admin=false",
            ),
            _ => None,
        };
        match problem {
            Some(why) => errors.add(line, &format!("user {name}"), Failure::refused(why)),
            None => plans.push(AclPlan { user: name.to_owned(), added, removed }),
        }
    }
    plans
}

/// One atomic request has all changes, so that a user whose ACL is replaced is never without one.
pub(super) async fn execute(admin: &Admin, plans: &[AclPlan]) -> Result<(), Error> {
    let removed: Vec<Rule> = plans.iter().flat_map(|plan| plan.removed.clone()).collect();
    let added: Vec<Rule> = plans.iter().flat_map(|plan| plan.added.clone()).collect();
    if !removed.is_empty() || !added.is_empty() {
        admin.alter_rules(&removed, &added).await?;
    }
    Ok(())
}
