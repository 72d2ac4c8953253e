//! Expires logins and writes the audit trail. On an unsecured broker, it warns if the cluster has users.

use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_runtime::views::Views;

use super::audit_topic;
use crate::RequestContext;

/// Does what no request asks for, on one shard, until the broker stops.
pub async fn run(context: RequestContext) {
    if context.security.mode == Mode::Open {
        tokio::select! {
            () = warn_of_users(&context.views) => {}
            () = context.life.reached(Phase::Stopping) => {}
        }
    } else {
        tokio::select! {
            () = context.security.watch() => {}
            () = audit_topic::write(context.as_broker()) => {}
        }
    }
}

/// Security was turned off, or the first user was created while this broker ran without a key.
async fn warn_of_users(views: &Views) {
    let mut changes = views.changes();
    while views.catalog().access().users().next().is_none() {
        if changes.changed().await.is_err() {
            return;
        }
    }
    tracing::warn!(
        "this cluster has users, but this broker has no cluster key, so it requires no login and checks no permission: \
         to secure it, set CAUDAL_CLUSTER_KEY or pass --set security.key=FILE, without security.disabled"
    );
}
