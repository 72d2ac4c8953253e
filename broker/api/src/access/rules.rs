//! Changes, lists and explains rules.

use std::net::IpAddr;

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, ResourceType, Right};
use caudal_broker_state::{AccessChange, Decision, EVERY, Rule};
use caudal_proto::{methods, v1};

use super::users;
use crate::RequestContext;
use crate::errors::{Failed, invalid, shown};

impl RequestContext {
    /// Removes and adds rules, all or none.
    ///
    /// # Errors
    /// A rule is not valid, there are too many, or no broker decides at the moment.
    pub async fn alter_rules(
        &self,
        request: v1::AlterRulesRequest,
    ) -> Result<v1::AlterRulesResponse, Failed> {
        let allowed = users::check_change(self).await?;
        if let Some(response) = self.forward(PartitionId::CONTROL, methods::ALTER_RULES, &request).await? {
            return Ok(response);
        }
        let all = |rules: &[v1::AccessRule]| rules.iter().map(parse).collect::<Result<_, _>>();
        let change = AccessChange::AlterRules { remove: all(&request.remove)?, add: all(&request.add)? };
        let changed = users::decide(self, allowed, change).await?;
        Ok(v1::AlterRulesResponse { removed: changed.rules_removed, added: changed.rules_added })
    }

    /// The rules that hold for a user, or all.
    ///
    /// # Errors
    /// There is no such user.
    pub fn list_rules(&self, user: &str) -> Result<v1::ListRulesResponse, Refusal> {
        let access = self.users_and_acls()?;
        let rules = access.rules();
        let rules = match user {
            "" => rules.all().map(message).collect(),
            EVERY => rules.of(EVERY).map(message).collect(),
            user => rules.of(&access.named(user)?.name).chain(rules.of(EVERY)).map(message).collect(),
        };
        Ok(v1::ListRulesResponse { rules })
    }

    /// # Errors
    /// There is no such user, or the question is not valid.
    pub fn explain_access(
        &self,
        asked: &v1::ExplainAccessRequest,
    ) -> Result<v1::ExplainAccessResponse, Refusal> {
        let access = self.users_and_acls()?;
        let right = right(asked.operation, asked.resource_type, &asked.name)?;
        let decision = access.decide(access.named(&asked.user)?, host(&asked.host)?, right);
        let rule = if let Decision::Rule(rule) = decision { Some(message(rule)) } else { None };
        Ok(v1::ExplainAccessResponse { allowed: decision.allows(), admin: decision == Decision::Admin, rule })
    }
}

/// # Errors
/// The operation, the type of resource or the host is none.
pub fn parse(rule: &v1::AccessRule) -> Result<Rule, Refusal> {
    let allowing = Rule::allowing(&rule.user, right(rule.operation, rule.resource_type, &rule.name)?);
    Ok(Rule { prefixed: rule.prefixed, deny: rule.deny, host: host(&rule.host)?, ..allowing })
}

pub fn message(rule: &Rule) -> v1::AccessRule {
    v1::AccessRule {
        user: rule.user.to_string(),
        resource_type: rule.resource as i32,
        name: rule.name.to_string(),
        prefixed: rule.prefixed,
        operation: rule.operation as i32,
        deny: rule.deny,
        host: rule.host.map_or(String::new(), |host| host.to_string()),
    }
}

/// `None` for every address.
///
/// # Errors
/// It is no IP address.
pub fn host(text: &str) -> Result<Option<IpAddr>, Refusal> {
    if ["", EVERY].contains(&text) {
        return Ok(None);
    }
    let why = |_| {
        invalid(
            "host",
            format!("{:?} is not an IP address; ACLs do not support host names or ranges", shown(text)),
        )
    };
    Ok(Some(text.parse::<IpAddr>().map_err(why)?.to_canonical()))
}

fn right(operation: i32, resource: i32, name: &str) -> Result<Right<'_>, Refusal> {
    let unknown = |field, number| invalid(field, format!("{number} is not a valid value in an ACL"));
    Ok(Right {
        operation: Operation::of_number(operation).ok_or_else(|| unknown("operation", operation))?,
        resource: ResourceType::of_number(resource).ok_or_else(|| unknown("resource_type", resource))?,
        name,
    })
}
