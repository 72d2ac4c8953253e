//! Secured brokers, their users and rules, and clients that log in as those users.

mod grpc;
mod login;
pub mod queues;
mod requests;
mod rules;

use std::ops::{Deref, DerefMut};

use caudal_harness::{Cluster, Fixture, cluster_key, wait};
use caudal_net::authority::Role;
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::{self, AccessRule, PartitionError, UserChange};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tonic::transport::Channel;

pub use self::grpc::*;
pub use self::login::*;
pub use self::requests::*;
pub use self::rules::*;
use crate::api::named;
use crate::kafka::client::Client;

pub const TOPIC: &str = "orders";
pub const GROUP: &str = "billing";
pub const PASSWORD: &str = "planted pässword";

/// Secured brokers with the Kafka listener and the topic [`TOPIC`]. Changes of users and rules end with [`wait_until_users_agree`].
pub struct Secured(Cluster);

impl Deref for Secured {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl DerefMut for Secured {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.0
    }
}

impl Secured {
    pub fn start(brokers: usize, settings: &[&str]) -> Secured {
        Secured(Fixture::new().secured().listener("kafka").settings(settings).topic(TOPIC).cluster(brokers))
    }

    pub fn grpc(&self, broker: usize, client: ClientConfig) -> Grpc {
        Grpc::over(cluster_key::channel(self.brokers[broker].address(), client))
    }

    pub fn operator(&self) -> Grpc {
        self.operator_at(0)
    }

    pub fn operator_at(&self, broker: usize) -> Grpc {
        self.grpc(broker, self.key().client(Role::Operator))
    }

    /// Over TLS, without a client certificate.
    pub fn anonymous(&self, broker: usize) -> Grpc {
        self.grpc(broker, self.key().anonymous())
    }

    pub fn plaintext(&self) -> Grpc {
        Grpc::over(Channel::from_shared(self.brokers[0].uri()).unwrap().connect_lazy())
    }

    pub fn basic(&self, broker: usize, name: &str, password: &str) -> Grpc {
        self.anonymous(broker).with("authorization", &basic(name, password))
    }

    pub async fn kafka(&self, broker: usize, client: ClientConfig) -> Client<TlsStream<TcpStream>> {
        Client::over(
            cluster_key::connect(self.brokers[broker].ready("kafka").unwrap(), client).await.unwrap(),
        )
    }

    pub fn access(&self) -> AccessServiceClient<Channel> {
        AccessServiceClient::new(self.operator().channel)
    }

    /// Creates a user with [`PASSWORD`] and these rules. Returns a client with its certificate.
    pub async fn user(&self, name: &str, rules: &[AccessRule]) -> ClientConfig {
        let request = v1::CreateUserRequest { name: name.into(), change: Some(password(PASSWORD, 0)) };
        let user = self.access().create_user(request).await.unwrap().into_inner().user.unwrap();
        self.add(name, rules).await;
        self.key().client(Role::User(user.id))
    }

    pub async fn add(&self, user: &str, rules: &[AccessRule]) {
        let add = rules.iter().map(|rule| AccessRule { user: user.into(), ..rule.clone() }).collect();
        self.access().alter_rules(v1::AlterRulesRequest { add, remove: Vec::new() }).await.unwrap();
        wait_until_users_agree(self).await;
    }

    pub async fn withdraw(&self, user: &str, rule: AccessRule) {
        let remove = vec![AccessRule { user: user.into(), ..rule }];
        self.access().alter_rules(v1::AlterRulesRequest { add: Vec::new(), remove }).await.unwrap();
        wait_until_users_agree(self).await;
    }

    pub async fn alter(&self, name: &str, change: UserChange) {
        self.access()
            .alter_user(v1::AlterUserRequest { name: name.into(), change: Some(change) })
            .await
            .unwrap();
        wait_until_users_agree(self).await;
    }

    /// Creates a topic whose partitions have these replicas. Returns its id once it accepts writes.
    pub async fn place(&self, name: &str, replicas: &[&[i32]]) -> bytes::Bytes {
        let placements = replicas.iter().map(|nodes| v1::Placement { to: nodes.to_vec() }).collect();
        let topics = vec![v1::NewTopic { name: name.into(), placements, ..Default::default() }];
        let request = v1::CreateTopicsRequest { topics, if_not_exists: true, validate_only: false };
        let created = wait::until_async("the topic is created", async || {
            let mut response: v1::CreateTopicsResponse =
                self.operator().ask("CreateTopics", request.clone()).await?;
            wait::that(response.results.remove(0), |result| result.error.is_none())
        })
        .await;
        self.wait_until_usable();
        created.topic_id
    }

    /// The position of a node among the brokers.
    pub fn position(&self, node: i32) -> usize {
        self.brokers.iter().position(|broker| broker.node() == node).expect("the node exists")
    }

    /// The events that the audit log has so far, as JSON.
    pub async fn audit_events(&self) -> Result<Vec<String>, PartitionError> {
        self.operator().relaying().read(read_request(&named("__audit"), &[0], 0)).await.remove(0)
    }

    /// The first event that contains all these parts.
    pub async fn wait_for_audit_event(&self, parts: &[&str]) -> String {
        wait::until_async(&format!("the audit log has an event with {parts:?}"), async || {
            let events = self.audit_events().await?;
            Ok(events
                .iter()
                .find(|event| parts.iter().all(|part| event.contains(part)))
                .ok_or(&events)?
                .clone())
        })
        .await
    }
}

/// Waits until all brokers list the same users, keys and rules, because a change returns when only some have applied it. The lists
/// do not show a changed password.
pub async fn wait_until_users_agree(cluster: &Cluster) {
    if cluster.brokers.len() == 1 {
        return;
    }
    let clients: Vec<Grpc> = cluster.brokers.iter().map(|broker| Grpc::over(broker.channel())).collect();
    wait::until_async("all brokers have the same users, keys and rules", async || {
        let mut agreed = None;
        for client in &clients {
            let listed = (
                client.ask::<v1::ListUsersResponse>("ListUsers", ()).await?,
                client.ask::<v1::ListUserKeysResponse>("ListUserKeys", ()).await?,
                client.ask::<v1::ListRulesResponse>("ListRules", ()).await?,
            );
            wait::equal(&listed, agreed.get_or_insert_with(|| listed.clone()))?;
        }
        Ok(())
    })
    .await;
}
