//! Chooses how to reach a broker: at its advertised address, or through a configured one. See ADR 105.

use std::pin::{Pin, pin};

use caudal_proto::v1::Reason;
use tokio::time::timeout;

use super::Client;
use crate::clock;
use crate::config::{ADVERTISED_HEAD_START, DETOUR_AGE_MAX};
use crate::connection::{Connection, Destination};
use crate::error::Error;

/// Boxed, so that the checks do not enlarge the future of every call.
type Connecting<'a> = Pin<Box<dyn Future<Output = Result<Connection, Error>> + Send + 'a>>;

/// The way to a broker through a configured address.
struct Detour {
    entry: String,
    destination: Destination,
}

impl Detour {
    /// A broker that has rejected a request is reachable, and a second login would only count as another guess. But a single
    /// broker often advertises an address at which another one listens.
    fn may_avoid(&self, direct: &Error) -> bool {
        direct.reason().is_none() || self.destination.is_alone
    }

    /// What to report if both routes fail. The user of a single broker knows it by its configured address.
    fn cause(&self, direct: Error, indirect: Error) -> Error {
        let is_login = indirect.reason() == Some(Reason::NotAuthenticated);

        if is_login || self.destination.is_alone { indirect } else { direct }
    }
}

impl Client {
    /// A new connection to the broker that has this address.
    pub(crate) fn new_connection<'a>(&'a self, address: &'a str) -> Connecting<'a> {
        Box::pin(async move {
            let Some(detour) = self.detour(address) else { return self.verified(address, None).await };
            if self.config().one_address || self.is_avoided(address) {
                let connection = self.take_detour(&detour).await;
                if connection.is_err() {
                    self.known().avoided.remove(address);
                }
                return connection;
            }

            self.first_route(address, &detour).await
        })
    }

    /// Tries both routes, and prefers the direct one.
    async fn first_route(&self, address: &str, detour: &Detour) -> Result<Connection, Error> {
        let mut direct = pin!(self.verified(address, None));
        let mut indirect = pin!(self.take_detour(detour));

        let (direct_error, indirect) = match timeout(ADVERTISED_HEAD_START, &mut direct).await {
            Ok(Err(error)) if detour.may_avoid(&error) => (Some(error), indirect.await),
            Ok(outcome) => return outcome,
            Err(_) => tokio::select! {
                first = &mut direct => match first {
                    Err(error) if detour.may_avoid(&error) => (Some(error), indirect.await),
                    outcome => return outcome,
                },
                first = &mut indirect => (None, first),
            },
        };
        let indirect = match (indirect, direct_error.as_ref()) {
            (Ok(connection), _) => connection,
            (Err(error), None) => return direct.await.map_err(|first| detour.cause(first, error)),
            (Err(error), Some(first)) => return Err(detour.cause(first.clone(), error)),
        };

        // The broker is up, but it may have started or woken just now.
        let second_chance = match direct_error {
            Some(_) => timeout(ADVERTISED_HEAD_START, self.verified(address, None)).await,
            None => timeout(ADVERTISED_HEAD_START, direct).await,
        };
        if let Ok(Ok(connection)) = second_chance {
            return Ok(connection);
        }

        tracing::info!("{address} is unreachable: its calls go through {}", detour.entry);
        self.known().avoided.insert(address.to_owned(), clock::now());
        Ok(indirect)
    }

    async fn take_detour(&self, detour: &Detour) -> Result<Connection, Error> {
        let connection = self.verified(&detour.entry, Some(detour.destination)).await;

        if connection.as_ref().is_err_and(|error| !Destination::is_unreachable(error)) {
            self.doubt(&detour.entry);
        }
        connection
    }

    /// The route through the most promising other configured address, if a broker advertises this one.
    fn detour(&self, advertised: &str) -> Option<Detour> {
        let known = self.known();
        let configured = &self.config().brokers;
        let is_alone = known.learned.len() == 1;
        let node = *known.nodes.get(advertised)?;

        // An address that the user gave for the only broker, or as the only one, is used as it is.
        let is_configured = configured.iter().any(|address| address == advertised);
        if is_configured && (is_alone || self.config().one_address) {
            return None;
        }

        let mut addresses = known.in_order(configured).into_iter();
        let entry = addresses.find(|address| address != advertised && configured.contains(address))?;
        Some(Detour { entry, destination: Destination { node, is_alone } })
    }

    fn is_avoided(&self, address: &str) -> bool {
        self.known().avoided.get(address).is_some_and(|since| clock::now() < *since + DETOUR_AGE_MAX)
    }
}
