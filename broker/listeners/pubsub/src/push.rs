//! Push subscriptions: the broker that coordinates such a queue receives its messages, and POSTs them to its endpoint.
//!
//! # Invariants
//! * Every connection goes to an address that `rules.rs` has allowed. Checking the subscription is not enough: names resolve
//!   differently later, and `QueueService` can set any annotation.
//! * Messages are read with the permissions of the queue's owner.
//! * Users learn only that a delivery failed. The reason goes to the broker's log.

mod delivery;
mod endpoint;
mod envelope;
mod limits;
mod pool;
mod rules;
mod subscription;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::listener::Config;
pub(crate) use caudal_broker_api_queues::PUSH_ENDPOINT as ENDPOINT;
use caudal_broker_api_queues::QueueContext;
use tokio::sync::watch;
use tokio::time::sleep;
use tonic::Status;

use self::endpoint::Connector;
use self::limits::DISCOVERY_INTERVAL;
use self::pool::Pool;
use self::rules::Rules;
use self::target::Target;

/// If this queue annotation is set, the body of a request is the message's data.
pub(crate) const NO_WRAPPER: &str = "pubsub.push.no_wrapper";

#[derive(Debug, Clone)]
pub(crate) struct Push {
    rules: Rules,
    /// The configured ports of this broker's listeners, which may differ from the advertised ones.
    ports: Vec<u16>,
}

/// What the subscriptions of a broker share.
struct Shared {
    context: RequestContext,
    connector: Connector,
    requests: Pool,
}

impl Push {
    pub(crate) fn new(config: &Config) -> Push {
        let listeners = [config.grpc_listen, config.peer_listen, config.http_listen];
        let optional =
            config.kafka_listen.iter().chain(&config.kinesis_listen).chain(&config.registry_listen);
        let ports = listeners.iter().chain(optional).map(|address| address.port()).collect();
        Push { rules: Rules(config.push_allow.clone()), ports }
    }

    /// Rejects a URL that can never be allowed. It resolves no name, so the result reveals nothing about the network.
    pub(crate) fn check_endpoint(&self, url: &str) -> Result<(), Status> {
        if self.rules.is_empty() {
            return Err(Status::failed_precondition(
                "push subscriptions are disabled: ask the operator to list the endpoint in the broker setting \
                 pubsub.push.allow, or use a pull subscription",
            ));
        }
        let checked = Target::parse(url).and_then(|target| self.rules.check_target(&target));
        checked.map_err(|why| Status::invalid_argument(format!("push_config.push_endpoint: {why}")))
    }

    /// Delivers until the broker shuts down, on a thread of its own: handshakes and encoding must not delay a shard.
    pub(crate) async fn run(self, context: RequestContext) {
        if self.rules.is_empty() {
            return;
        }
        let stopping = context.stopping();
        let started = std::thread::Builder::new().name("pubsub-push".to_owned()).spawn(move || {
            match caudal_broker_api::listener::executor::build() {
                Ok(runtime) => {
                    runtime.block_on(self.supervise(context.for_own_thread()));
                    runtime.shutdown_background();
                }
                Err(error) => tracing::error!(%error, "cannot start push delivery"),
            }
        });
        match started {
            Ok(_) => stopping.await,
            Err(error) => tracing::error!(%error, "cannot start push delivery"),
        }
    }

    /// Keeps one task for each push subscription that this broker coordinates. Dropping its sender ends a task gracefully.
    async fn supervise(self, context: RequestContext) {
        let connector = Connector::new(self, context.clone());
        let shared = Arc::new(Shared { context, connector, requests: Pool::new() });
        shared.requests.report_usage(&shared.context);
        let mut running = BTreeMap::<String, watch::Sender<()>>::new();
        loop {
            let names =
                BTreeSet::from_iter(QueueContext::new(&shared.context).local_queues_with(ENDPOINT).await);
            running.retain(|name, task| names.contains(name) && !task.is_closed());
            for name in names {
                running.entry(name).or_insert_with_key(|name| {
                    let (task, cancelled) = watch::channel(());
                    tokio::spawn(subscription::run(Arc::clone(&shared), name.clone(), cancelled));
                    task
                });
            }
            tokio::select! {
                () = sleep(DISCOVERY_INTERVAL) => {}
                () = shared.context.stopping() => return,
            }
        }
    }
}
