//! A starting broker makes sure that no other process has its identity: the two would vote twice.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Unformed;
use crate::limits::{PEER_CONNECT_MS, SEEDS_ASKED_AGAIN_MS, TWIN_ASKED_TIMES};
use crate::runtime::net::peers::{Directory, GreetError, QuestionConnection, dial};

/// Asks the brokers at `addresses` whether they know another live process with this identity. A broker that does not answer
/// soon is ignored.
///
/// # Errors
/// `Twin`: a broker reports one again and again. For a moment it may take the previous process for alive.
pub(in crate::server) async fn check_duplicate_node(
    directory: &Arc<Directory>,
    addresses: &BTreeSet<String>,
) -> Result<(), Unformed> {
    dial::await_lookups(addresses.iter().cloned().collect()).await;
    let mut asked = 0;
    while let Some(why) = witness(directory, addresses).await {
        asked += 1;
        if asked >= TWIN_ASKED_TIMES {
            return Err(Unformed::Twin { why });
        }
        sleep(Duration::from_millis(SEEDS_ASKED_AGAIN_MS)).await;
    }
    Ok(())
}

/// The message of a broker that knows another live process with this identity.
async fn witness(directory: &Arc<Directory>, addresses: &BTreeSet<String>) -> Option<String> {
    let mut asking = JoinSet::new();
    for address in addresses {
        let (directory, address) = (Arc::clone(directory), address.clone());
        asking.spawn(async move {
            let greeted = QuestionConnection::begin(&address, &directory);
            match timeout(Duration::from_millis(PEER_CONNECT_MS), greeted).await {
                Ok(Err(error @ GreetError::Twin { .. })) => Some(error.to_string()),
                _ => None,
            }
        });
    }
    while let Some(one) = asking.join_next().await {
        // A broker whose task panicked is left out.
        if let Ok(Some(why)) = one {
            return Some(why);
        }
    }
    None
}
