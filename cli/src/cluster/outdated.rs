//! Names the brokers on which a change is not yet in effect.

use std::time::Duration;

use caudal_client::Admin;
use tokio::time::timeout;

use crate::context::tell;
use crate::failure::{Code, Failure};

/// The controller's own wait, and an election.
const WAIT: Duration = Duration::from_secs(10);

/// For commands whose success promises that somebody has lost access.
pub(crate) async fn confirm_revocation(admin: &Admin) -> Result<(), Failure> {
    if warn_of_outdated_nodes(admin).await {
        return Ok(());
    }

    let message =
        "the change is stored, but not every broker has confirmed it, so the old access may still work there";
    Err(Failure::new(Code::Partly, message))
}

/// Returns whether there was nothing to warn of.
pub(crate) async fn warn_of_outdated_nodes(admin: &Admin) -> bool {
    match timeout(WAIT, admin.outdated_nodes()).await {
        Ok(Ok(nodes)) => {
            for node in &nodes {
                tell(&format!(
                    "warning: node {node} has not confirmed this change; if it is running, it may not apply it until it \
                     reaches the controller: see `caudal cluster health`"
                ));
            }
            nodes.is_empty()
        }
        // Users can revoke their own credentials, after which this call is rejected.
        Ok(Err(error)) if !error.is_retriable() => true,
        _ => {
            tell(
                "warning: cannot check that all brokers have applied this change: see `caudal cluster health`",
            );
            false
        }
    }
}
