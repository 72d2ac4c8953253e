//! Changes, lists and explains rules.

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_state::{AccessChange, Decision, EVERY};
use caudal_proto::{methods, v1};

use super::users;
use crate::RequestContext;
use crate::access::rules::{host, message, parse, right};
use crate::errors::Failed;

impl RequestContext {
    /// Removes and adds rules, all or none.
    ///
    /// # Errors
    /// A rule is not valid, there are too many, or no broker decides at the moment.
    pub async fn alter_rules(
        &self,
        request: v1::AlterRulesRequest,
    ) -> Result<v1::AlterRulesResponse, Failed> {
        let allowed = users::check(self)?;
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
