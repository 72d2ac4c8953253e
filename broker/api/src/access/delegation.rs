//! Calls that only brokers may make, and work that a broker does later for a user.

use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, ResourceType, UserId};
use caudal_broker_runtime::net::tls::Mode;

use super::caller::{Caller, Identity, ProvenBy};
use crate::RequestContext;

impl RequestContext {
    /// Rejects every client of a secured cluster, whatever its ACLs are.
    pub fn check_broker(&self) -> Result<(), Refusal> {
        match (self.security.mode, &self.caller.identity) {
            (Mode::Open, _) | (_, Identity::Broker) => Ok(()),
            // It may be a broker that has not been restarted with the cluster key yet.
            (Mode::Optional, Identity::Anonymous) => Err(Refusal::LeaderNotReady),
            (_, identity) => {
                let (operation, resource) = (Operation::ClusterAction, ResourceType::Cluster);
                let user = self.security.name(identity);
                let refusal = AccessRefusal::NotAllowed { user, operation, resource, name: String::new() };
                Err(self.security.refused(&self.caller, refusal))
            }
        }
    }

    /// A user for whom the broker acts without a login.
    pub(crate) fn delegated(&self, user: UserId) -> Identity {
        self.security.identity(user, ProvenBy::ClusterKey)
    }

    /// A handle with the current permissions of a caller that was stored with [`Caller::header`].
    pub(crate) fn as_stored_caller(&self, stored: &str) -> Result<RequestContext, Refusal> {
        self.check_broker()?;
        let caller = self.security.forwarded(stored, self.about.endpoints.keys().copied());
        Ok(RequestContext { caller: caller.unwrap_or(Caller::NOBODY), ..self.clone() })
    }
}
