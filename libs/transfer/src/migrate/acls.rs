//! Copies the ACLs of a Kafka cluster once. It only adds, and never grants more than the source did.

mod convert;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use caudal_client::Admin;
use caudal_client::administration::access::{Operation, Resource, Rule, User};
use caudal_transfer_kafka::{self as kafka, Acl, Config, Security};

use self::convert::Omitted;
use super::Error;
use super::limits::{ACLS_PER_REQUEST, CLUSTER_ACLS, CLUSTER_USERS};
use crate::access::{self, EVERY_USER};
use crate::tasks::{SMALL_REQUESTS, concurrently};

/// What copying the ACLs changes in the target.
#[derive(Debug, Default)]
pub struct AclPlan {
    /// The users to create. They have no password, because Kafka exports none.
    pub new_users: BTreeSet<String>,
    /// The users whose name is a distinguished name, and becomes their certificate subject.
    pub new_subjects: BTreeSet<String>,
    /// The ACLs that the target lacks.
    pub added: BTreeSet<Rule>,
    /// How many ACLs it has already.
    pub present: usize,
    /// The ACLs that are not copied.
    pub skipped: Vec<SkippedAcl>,
    /// What the operator should review.
    pub warnings: Vec<String>,
    /// How many users the target has before the change.
    target_users: usize,
    /// How many ACLs it has before the change.
    target_acls: usize,
}

/// An ACL of the source that is not copied.
#[derive(Debug)]
pub struct SkippedAcl {
    /// The ACL in words.
    pub acl: String,
    /// Why.
    pub reason: &'static str,
    /// What follows from its absence.
    pub loss: Loss,
}

/// What follows from the absence of an ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// Nothing: it could never apply in Caudal.
    Nothing,
    /// A client may lack a permission.
    Grant,
    /// A client could gain a permission, so nothing may be copied.
    Denial,
}

/// What the plan needs to know of a user in the target.
struct Existing {
    name: String,
    is_admin: bool,
    subjects: Vec<String>,
}

impl AclPlan {
    /// Reads both clusters, and changes neither. `parse_subject` and `check_rules` must read a certificate's subject and
    /// `tls.user_rules` as the brokers do.
    ///
    /// # Errors
    /// A cluster is unavailable, has no ACLs enabled, or rejects the login.
    pub async fn read<Name: Ord>(
        source: &[String],
        properties: Option<&Path>,
        target: &Admin,
        parse_subject: fn(&str) -> Option<Name>,
        check_rules: fn(&str) -> Result<(), String>,
    ) -> Result<AclPlan, Error> {
        let security = properties.map(Security::from_file).transpose()?.unwrap_or_default();
        let source = kafka::Client::connect(source, security).await?;
        let acls = source.acls().await?.ok_or(Error::NoAuthorizer)?;
        let mut mappings = source.broker_configs().await.unwrap_or_default();
        mappings.retain(|it| it.name.ends_with("ssl.principal.mapping.rules") && it.value != "DEFAULT");
        // With mapping rules, a principal is their result. A mapped subject would override the same rules in Caudal.
        let parse_subject = if mappings.is_empty() { parse_subject } else { |_: &str| None };
        let (users, rules) = access::read(target).await?;
        let existing = |user: User| Existing {
            name: user.name,
            is_admin: user.admin,
            subjects: user.certificate_subjects,
        };
        let users: Vec<_> = users.into_iter().map(existing).collect();
        let mut plan = AclPlan::new(&acls, &users, &rules.into_iter().collect(), parse_subject);
        for Config { name, value, .. } in mappings {
            let advice = match check_rules(&value) {
                // Kafka may hide the settings of a single listener.
                Err(why) if value.contains("RULE:") => {
                    format!("rewrite them for tls.user_rules, which rejects {why}")
                }
                _ => "set tls.user_rules to the same value, and tls.subject_format to java".to_owned(),
            };
            plan.warnings.push(format!("the source has {name}, so no subjects are mapped: {advice}"));
        }
        if !plan.new_subjects.is_empty() {
            plan.warnings
                .push("the mapped certificate subjects have priority over tls.user_rules".to_owned());
        }
        Ok(plan)
    }

    fn new<Name: Ord>(
        acls: &[Acl],
        users: &[Existing],
        present: &BTreeSet<Rule>,
        parse: fn(&str) -> Option<Name>,
    ) -> AclPlan {
        let by_name: BTreeMap<&str, &Existing> =
            users.iter().map(|user| (user.name.as_str(), user)).collect();
        let subjects = users
            .iter()
            .flat_map(|user| user.subjects.iter().filter_map(|it| Some((parse(it)?, &user.name))));
        let by_subject: BTreeMap<Name, &String> = subjects.collect();
        let (mut plan, mut converted) = (AclPlan::default(), Vec::new());
        let mut principals = BTreeMap::<String, BTreeSet<&str>>::new();
        for acl in acls {
            let mut rule = match convert::convert(acl) {
                Ok(rule) => rule,
                Err(omitted) => {
                    plan.skip(acl, omitted);
                    continue;
                }
            };
            if let Some(subject) = parse(&rule.user).filter(|_| convert::is_java_subject(&rule.user)) {
                match (by_subject.get(&subject), by_name.get(rule.user.as_str())) {
                    // The certificate logs in as this user already.
                    (Some(user), _) => rule.user.clone_from(user),
                    (None, Some(user)) if user.is_admin || !user.subjects.is_empty() => {}
                    (None, _) => drop(plan.new_subjects.insert(rule.user.clone())),
                }
            }
            principals.entry(rule.user.clone()).or_default().insert(&acl.principal);
            converted.push((acl, rule));
        }
        for (acl, rule) in converted {
            if rule.user != EVERY_USER && !by_name.contains_key(rule.user.as_str()) {
                plan.new_users.insert(rule.user.clone());
            }
            if present.contains(&rule) {
                plan.present += 1;
            } else if !rule.deny && principals[&rule.user].len() > 1 {
                plan.skip(
                    acl,
                    Omitted::Unsupported("in Caudal, this principal and another one log in as the same user"),
                );
            } else {
                plan.added.insert(rule);
            }
        }
        plan.target_users = users.len();
        plan.target_acls = present.len();
        plan.warnings = plan.review(users, present);
        plan
    }

    fn skip(&mut self, acl: &Acl, omitted: Omitted) {
        let (reason, loss) = match omitted {
            Omitted::Irrelevant(reason) => (reason, Loss::Nothing),
            Omitted::Unsupported(reason) if convert::is_denial(acl) => (reason, Loss::Denial),
            Omitted::Unsupported(reason) => (reason, Loss::Grant),
        };
        self.skipped.push(SkippedAcl { acl: convert::describe(acl), reason, loss });
    }

    /// Names the effects that the source's ACLs alone do not show.
    fn review(&self, users: &[Existing], present: &BTreeSet<Rule>) -> Vec<String> {
        let named = |is_wanted: fn(&Rule) -> bool| -> BTreeSet<&str> {
            self.added.iter().filter(|rule| is_wanted(rule)).map(|rule| rule.user.as_str()).collect()
        };
        let (granted, denied) = (named(|rule| !rule.deny), named(|rule| rule.deny));
        let among = |names: &BTreeSet<&str>, is_admin: bool| -> Vec<&str> {
            let is_named =
                |user: &&Existing| names.contains(&*user.name) || (!is_admin && names.contains(EVERY_USER));
            users
                .iter()
                .filter(|user| user.is_admin == is_admin)
                .filter(is_named)
                .map(|user| &*user.name)
                .collect()
        };
        let powerful = named(|rule| {
            !rule.deny
                && rule.resource == Resource::Cluster
                && matches!(rule.operation, Operation::Alter | Operation::All)
        });
        let has_common_grants = present.iter().any(|rule| rule.user == EVERY_USER && !rule.deny);
        let inheriting = self.new_users.iter().map(String::as_str).filter(|_| has_common_grants).collect();
        let lists = [
            ("existing users who gain permissions", among(&granted, false)),
            ("existing users who get denials", among(&denied, false)),
            ("existing admins, to whom ACLs do not apply", among(&(&granted | &denied), true)),
            ("users with alter on the cluster, which amounts to full access", powerful.into_iter().collect()),
            ("new users who also get what Caudal already allows all users", inheriting),
        ];
        lists
            .into_iter()
            .filter(|(_, names)| !names.is_empty())
            .map(|(what, names)| format!("{what}: {names:?}"))
            .collect()
    }

    /// How many ACLs are skipped with this loss.
    pub fn count(&self, loss: Loss) -> usize {
        self.skipped.iter().filter(|skipped| skipped.loss == loss).count()
    }

    /// # Errors
    /// A denial cannot be converted, or the target would exceed its limit of users or ACLs.
    pub fn check(&self) -> Result<(), Error> {
        if let count @ 1.. = self.count(Loss::Denial) {
            return Err(Error::LostDenials { count });
        }
        let users = self.target_users + self.new_users.len();
        if users > CLUSTER_USERS {
            return Err(Error::TooManyUsers { count: users, limit: CLUSTER_USERS });
        }
        let acls = self.target_acls + self.added.len();
        if acls > CLUSTER_ACLS {
            return Err(Error::TooManyAcls { count: acls, limit: CLUSTER_ACLS });
        }
        Ok(())
    }

    /// Changes the target. Denials are stored before any subject or grant, so an interruption adds no permission that the source
    /// did not grant, and another run continues. With `tls.user_rules`, a new user has the target's earlier grants to all users at once.
    ///
    /// # Errors
    /// As [`AclPlan::check`], or the target rejects a change.
    pub async fn apply(&self, target: &Admin) -> Result<(), Error> {
        self.check()?;
        let failed = |subject: String| |cause| Error::Access { subject, cause };
        let add = async |deny: bool| {
            let rules: Vec<Rule> = self.added.iter().filter(|rule| rule.deny == deny).cloned().collect();
            for rules in rules.chunks(ACLS_PER_REQUEST) {
                target.alter_rules(&[], rules).await.map_err(failed("ACLs".to_owned()))?;
            }
            Ok::<(), Error>(())
        };

        let creations = self.new_users.iter().map(|name| async move {
            target.user(name).create().await.map(drop).map_err(failed(format!("user {name:?}")))
        });
        concurrently(SMALL_REQUESTS, creations).await?;
        add(true).await?;

        let alterations = self.new_subjects.iter().map(|name| async move {
            let user = target.user(name).certificate_subjects(vec![name.clone()]);
            user.alter().await.map(drop).map_err(failed(format!("user {name:?}")))
        });
        concurrently(SMALL_REQUESTS, alterations).await?;
        add(false).await
    }
}
