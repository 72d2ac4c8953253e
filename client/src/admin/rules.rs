//! Administration of access rules, which are Kafka's ACLs.

use caudal_proto::{methods, v1 as wire};

use super::Admin;
use crate::error::{Error, ErrorKind};

/// The type of resource that an ACL applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Resource {
    /// Topics.
    Topic = wire::ResourceType::Topic as isize,
    /// Consumer groups.
    Group = wire::ResourceType::Group as isize,
    /// Brokers, users and ACLs. Its name is empty.
    Cluster = wire::ResourceType::Cluster as isize,
    /// Transactional ids of producers.
    TransactionalId = wire::ResourceType::TransactionalId as isize,
}

impl Resource {
    const EVERY: &[Resource] =
        &[Resource::Topic, Resource::Group, Resource::Cluster, Resource::TransactionalId];

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Topic => "topic",
            Resource::Group => "group",
            Resource::Cluster => "cluster",
            Resource::TransactionalId => "transactional-id",
        }
    }
}

/// What an ACL allows or denies. To allow `Read`, `Write`, `Delete` or `Alter` also allows `Describe`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Operation {
    /// Every operation.
    All = wire::Operation::All as isize,
    /// Fetch from a topic; be a member of a group, and commit.
    Read = wire::Operation::Read as isize,
    /// Produce to a topic.
    Write = wire::Operation::Write as isize,
    /// Create a topic.
    Create = wire::Operation::Create as isize,
    /// Delete a topic, its records, a group or its offsets.
    Delete = wire::Operation::Delete as isize,
    /// Add partitions to a topic; change the cluster's brokers, users and ACLs.
    Alter = wire::Operation::Alter as isize,
    /// See that something exists, and its state.
    Describe = wire::Operation::Describe as isize,
    /// Kept for ACLs that come from Kafka.
    ClusterAction = wire::Operation::ClusterAction as isize,
    /// Read a configuration.
    DescribeConfigs = wire::Operation::DescribeConfigs as isize,
    /// Change a configuration, and read it.
    AlterConfigs = wire::Operation::AlterConfigs as isize,
    /// Get a producer id, which `Write` on any topic allows too.
    IdempotentWrite = wire::Operation::IdempotentWrite as isize,
}

const OPERATIONS: [(Operation, &str); 11] = [
    (Operation::All, "all"),
    (Operation::Read, "read"),
    (Operation::Write, "write"),
    (Operation::Create, "create"),
    (Operation::Delete, "delete"),
    (Operation::Alter, "alter"),
    (Operation::Describe, "describe"),
    (Operation::ClusterAction, "cluster-action"),
    (Operation::DescribeConfigs, "describe-configs"),
    (Operation::AlterConfigs, "alter-configs"),
    (Operation::IdempotentWrite, "idempotent-write"),
];

impl Operation {
    /// Every operation that this release knows.
    pub fn every() -> impl Iterator<Item = Operation> {
        OPERATIONS.into_iter().map(|(operation, _)| operation)
    }

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        OPERATIONS
            .iter()
            .find(|(operation, _)| *operation == self)
            .expect("invariant: every operation is listed")
            .1
    }
}

/// An access control list (ACL) entry. A deny takes precedence over an allow, and anything that no ACL allows is denied.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Rule {
    /// A user that exists, or `*` for every user.
    pub user: String,
    /// What `name` names.
    pub resource: Resource,
    /// `*` is every name.
    pub name: String,
    /// It is for all names that begin with `name`.
    pub prefixed: bool,
    /// What it allows or denies.
    pub operation: Operation,
    /// It denies.
    pub deny: bool,
    /// The client's IP address; `None` for every address.
    pub host: Option<String>,
}

impl Rule {
    /// Allows an operation on exactly this name, from every address.
    pub fn allow(user: &str, operation: Operation, resource: Resource, name: &str) -> Rule {
        let (user, name) = (user.to_owned(), name.to_owned());
        Rule { user, resource, name, prefixed: false, operation, deny: false, host: None }
    }

    /// Denies what [`Rule::allow`] would allow.
    pub fn deny(user: &str, operation: Operation, resource: Resource, name: &str) -> Rule {
        Rule { deny: true, ..Rule::allow(user, operation, resource, name) }
    }

    /// The same for all names that begin with its name.
    pub fn prefixed(self) -> Rule {
        Rule { prefixed: true, ..self }
    }

    fn wire(&self) -> wire::AccessRule {
        let Rule { user, resource, name, prefixed, operation, deny, host } = self.clone();
        let (resource_type, operation, host) = (resource as i32, operation as i32, host.unwrap_or_default());
        wire::AccessRule { user, resource_type, name, prefixed, operation, deny, host }
    }

    pub(super) fn from_wire(rule: wire::AccessRule) -> Result<Rule, Error> {
        let wire::AccessRule { user, resource_type, name, prefixed, operation, deny, host } = rule;
        let newer = || {
            Error::new(
                ErrorKind::Unsupported,
                "an ACL has a type that this client does not support: upgrade the client",
            )
        };
        let resource =
            *Resource::EVERY.iter().find(|known| **known as i32 == resource_type).ok_or_else(newer)?;
        let operation = Operation::every().find(|known| *known as i32 == operation).ok_or_else(newer)?;
        Ok(Rule {
            user,
            resource,
            name,
            prefixed,
            operation,
            deny,
            host: Some(host).filter(|host| !host.is_empty()),
        })
    }
}

/// What [`Admin::alter_rules`] changed. ACLs that did not exist, or already existed, do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct AlteredRules {
    /// How many ACLs were removed.
    pub removed: u32,
    /// How many ACLs were added.
    pub added: u32,
}

/// Whether a user may do something, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccessExplanation {
    /// The user may do it.
    pub allowed: bool,
    /// It is allowed because the user is an admin.
    pub admin: bool,
    /// The deciding ACL, if any applies.
    pub rule: Option<Rule>,
}

impl Admin {
    /// Removes and adds ACLs atomically.
    ///
    /// # Errors
    /// `NotFound` for a user, `Invalid`, `Denied`; `UnknownOutcome` if the broker was lost during the call.
    pub async fn alter_rules(&self, remove: &[Rule], add: &[Rule]) -> Result<AlteredRules, Error> {
        let [remove, add] = [remove, add].map(|rules| rules.iter().map(Rule::wire).collect());
        let request = wire::AlterRulesRequest { remove, add };
        let answer = self.client().call(methods::ALTER_RULES, request).await?;
        Ok(AlteredRules { removed: answer.removed, added: answer.added })
    }

    /// All ACLs, or those that apply to one user.
    ///
    /// # Errors
    /// `Denied`, or the call failed.
    pub async fn list_rules(&self, user: Option<&str>) -> Result<Vec<Rule>, Error> {
        let request = wire::ListRulesRequest { user: user.unwrap_or_default().to_owned() };
        let response = self.client().call(methods::LIST_RULES, request).await?;
        response.rules.into_iter().map(Rule::from_wire).collect()
    }

    /// Whether the user of `wanted` may do its operation on exactly its name, from its host.
    ///
    /// # Errors
    /// `NotFound` for the user, `Denied`, or the call failed.
    pub async fn explain_access(&self, wanted: &Rule) -> Result<AccessExplanation, Error> {
        let wire::AccessRule { user, resource_type, name, operation, host, .. } = wanted.wire();
        let request = wire::ExplainAccessRequest { user, resource_type, name, operation, host };
        let answer = self.client().call(methods::EXPLAIN_ACCESS, request).await?;
        let rule = answer.rule.map(Rule::from_wire).transpose()?;
        Ok(AccessExplanation { allowed: answer.allowed, admin: answer.admin, rule })
    }
}
