//! Names the brokers on which a change is not yet in effect.

use std::time::Duration;

use caudal_client::Admin;
use tokio::time::timeout;

use crate::context::tell;

/// The controller's own wait, and an election.
const WAIT: Duration = Duration::from_secs(10);

/// For commands whose success promises that something has stopped. The change is committed, so the exit code stays 0.
pub(crate) async fn warn_of_outdated_nodes(admin: &Admin) {
    match timeout(WAIT, admin.outdated_nodes()).await {
        Ok(Ok(nodes)) => {
            for node in nodes {
                tell(&format!(
                    "warning: node {node} has not confirmed this change; if it is running, it may not apply it until it \
                     reaches the controller: see `caudal cluster health`"
                ));
            }
        }
        // Users can revoke their own credentials, after which this call is rejected.
        Ok(Err(error)) if !error.is_retriable() => {}
        _ => tell(
            "warning: cannot check that all brokers have applied this change: see `caudal cluster health`",
        ),
    }
}
