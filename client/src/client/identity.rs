//! Opens connections only to the client's own cluster. An address is no identity: behind a forwarded port or in a container,
//! another cluster may listen at the address that a broker advertises.
//!
//! The first response fixes the cluster's id. Each new connection then asks its broker for the id, which works with all
//! releases. Requests also carry it in a header, because a channel reconnects without that check.

use caudal_proto::methods;
use caudal_proto::v1::{GetMetadataRequest, GetMetadataResponse};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::Code;

use super::Client;
use super::request::{decode, send_on};
use crate::config::METADATA_PATIENCE;
use crate::connection::{self, Channel, Connection, Destination, cause};
use crate::error::{Error, ErrorKind};
use crate::lookup::{self, RESOLVER};
use crate::security::Authorization;

/// Marks the error of a broker that has accepted a connection, but has not named its cluster in time.
const SILENT: &str = "silent_broker";

impl Client {
    /// The control connection to a broker. It waits for a frozen broker as a request would, so the caller needs a timeout.
    pub(super) async fn patient_connection(&self, address: &str) -> Result<Connection, Error> {
        loop {
            match self.connection(address).await {
                Err(error) if error.metadata().contains_key(SILENT) => {}
                connection => return connection,
            }
        }
    }

    /// A new connection to `address`, whose broker passes the calls on if they have a `destination`.
    pub(super) async fn verified(
        &self,
        address: &str,
        destination: Option<Destination>,
    ) -> Result<Connection, Error> {
        let Some(expected) = self.cluster_id() else {
            return connection::connect(self.config(), self.security(), address, destination).await;
        };
        let (connection, found) = self.probe(address, destination).await?;
        if found == expected || self.adopt(address, &expected, &found).await {
            return Ok(connection);
        }
        let message = format!(
            "{address} belongs to cluster {found}, but this client uses cluster {expected}: set grpc.advertise on its \
             brokers to addresses that reach them from here"
        );
        Err(Error::new(ErrorKind::Unreachable, message).with("cluster_id", found))
    }

    /// Connects, and returns the id of the cluster at this address.
    async fn probe(
        &self,
        address: &str,
        destination: Option<Destination>,
    ) -> Result<(Connection, String), Error> {
        let connection = connection::connect(self.config(), self.security(), address, destination).await?;
        let call = methods::GET_METADATA.call(GetMetadataRequest::default());
        let send = |login| send_on(Channel::new(connection.clone(), login), &call);
        let request = async {
            let response = match self.security() {
                None => send(Authorization::default()).await,
                Some(security) => match send(security.authorization(&connection).await?).await {
                    // The token is from before the broker's restart.
                    Err(status) if status.code() == Code::Unauthenticated => {
                        send(security.renew(&connection).await?).await
                    }
                    response => response,
                },
            };
            decode::<GetMetadataResponse>(response.map_err(|status| Error::status(address, status))?)
        };
        let limit = self.config().connect_timeout;
        let late = |_| {
            Error::new(ErrorKind::Unreachable, format!("{address} did not respond within {limit:?}"))
                .with(SILENT, address)
        };
        let response = timeout(limit, request).await.map_err(late)?.map_err(|error| {
            // The channel may have reconnected, and the handshake's own error says more.
            cause::<tonic::ConnectError>(&error).and_then(|it| cause::<Error>(it)).unwrap_or(&error).clone()
        })?;
        Ok((connection, response.cluster_id))
    }

    /// Follows a cluster that was rebuilt or created again: a configured address has a new id, and no address has the old one.
    async fn adopt(&self, address: &str, old: &str, new: &str) -> bool {
        if !self.config().brokers.iter().any(|configured| configured == address) {
            return false;
        }
        let mut probes = JoinSet::new();
        for other in self.known_addresses().into_iter().filter(|other| other != address) {
            let client = self.clone();
            let old = old.to_owned();
            probes.spawn(async move { client.may_belong_to(&other, &old).await });
        }
        while let Some(may_belong) = probes.join_next().await {
            if may_belong.unwrap_or(true) {
                return false;
            }
        }
        let mut known = self.known();
        if known.cluster_id.as_ref().is_some_and(|id| id == old) {
            tracing::warn!(
                "{address} now belongs to cluster {new}, and no broker of cluster {old} responds: continuing there"
            );
            (known.cluster_id, known.learned) = (new.parse().ok(), Vec::new());
            known.channels.clear();
            known.nodes.clear();
        }
        known.cluster_id.as_ref().is_some_and(|id| id == new)
    }

    /// A broker that is slow or denies the request may still be one of this cluster. A lost machine accepts no connection.
    async fn may_belong_to(&self, address: &str, cluster_id: &str) -> bool {
        // The caller's own timeout must not end the check every time.
        let (listens, probed) = tokio::join!(
            timeout(METADATA_PATIENCE, lookup::connect(address, self.config().connect_timeout)),
            timeout(METADATA_PATIENCE, self.probe(address, None))
        );
        match probed {
            Ok(Ok((_, id))) => id == cluster_id,
            Ok(Err(error)) => error.kind() != ErrorKind::Unreachable || error.metadata().contains_key(SILENT),
            Err(_) => matches!(listens, Ok(Ok(_))) || RESOLVER.is_pending(address),
        }
    }

    /// Remembers the id in the first metadata response. Another id later comes from a broker that ignores the header.
    pub(super) fn check_response(&self, cluster_id: &str) -> Result<(), Error> {
        let mut known = self.known();
        match &known.cluster_id {
            None => known.cluster_id = cluster_id.parse().ok().filter(|_| !cluster_id.is_empty()),
            Some(id) if id == cluster_id => {}
            Some(_) => {
                known.channels.clear();
                let message = format!("a broker of another cluster, {cluster_id}, has responded: try again");
                return Err(Error::new(ErrorKind::Unreachable, message));
            }
        }
        Ok(())
    }

    fn cluster_id(&self) -> Option<String> {
        self.known().cluster_id.as_ref()?.to_str().ok().map(str::to_owned)
    }
}
