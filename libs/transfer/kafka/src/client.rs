//! The client: its idle connections, its cached metadata, and requests to many leaders at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use caudal_kafka::Request;
use caudal_kafka::messages::metadata;
use tokio::task::JoinSet;

use crate::connection::{Connection, split};
use crate::error::Error;
use crate::limits::RETRY_PAUSES;
use crate::routes::{Partition, Routed, Routes};
use crate::security::Security;

/// A client of one cluster. Clones share their connections, and calls may run concurrently or be cancelled.
#[derive(Debug, Clone)]
pub struct Client {
    bootstrap: Arc<[String]>,
    security: Security,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    idle: BTreeMap<String, Vec<Connection>>,
    /// The newest metadata, and the broker that sent it.
    routes: Option<(String, Arc<Routes>)>,
    /// A request has failed since the metadata was read.
    is_stale: bool,
    fetches: u32,
}

/// The results for the partitions of one leader, in the order of the request.
pub(crate) type Results<T> = Result<Vec<Result<T, Error>>, Error>;

impl Client {
    /// Connects to the first reachable broker of `bootstrap`, each given as `HOST:PORT`, and reads the metadata.
    ///
    /// # Errors
    /// An address is invalid, or no broker accepts the client. Nothing is retried.
    pub async fn connect(bootstrap: &[String], security: Security) -> Result<Client, Error> {
        for address in bootstrap {
            split(address)?;
        }
        let client = Client { bootstrap: bootstrap.into(), security, state: Arc::default() };
        client.refresh().await?;
        Ok(client)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Numbers the fetches.
    pub(crate) fn next_fetch(&self) -> u32 {
        let mut state = self.state();
        state.fetches = state.fetches.wrapping_add(1);
        state.fetches
    }

    /// An idle connection, or a new one. Give it back with [`Client::release`].
    pub(crate) async fn acquire(&self, address: &str) -> Result<Connection, Error> {
        let idle = self.state().idle.get_mut(address).and_then(Vec::pop);
        if let Some(connection) = idle {
            return Ok(connection);
        }
        Connection::open(address, &self.security).await.map_err(|error| match error {
            Error::Connect { address, cause, hint: "" } if !self.bootstrap.contains(&address) => {
                let hint = "; the source advertises this address, so it must be reachable from here";
                Error::Connect { address, cause, hint }
            }
            error => error,
        })
    }

    /// Keeps a connection if its last request succeeded. Otherwise the other idle connections to that broker are suspect too.
    pub(crate) fn release<T>(&self, connection: Connection, result: Result<T, Error>) -> Result<T, Error> {
        let mut state = self.state();
        if result.is_ok() {
            state.idle.entry(connection.address.clone()).or_default().push(connection);
        } else {
            state.idle.remove(&connection.address);
        }
        result
    }

    pub(crate) async fn call<R: Request>(&self, address: &str, request: &R) -> Result<R::Response, Error> {
        let mut connection = self.acquire(address).await?;
        let result = connection.call(request).await;
        self.release(connection, result)
    }

    /// Sends a request to the first broker that responds, and also returns that broker's address.
    pub(crate) async fn call_any<R: Request>(&self, request: &R) -> Result<(String, R::Response), Error> {
        let known = self.state().routes.clone();
        let known = known.iter().flat_map(|(last, routes)| [last].into_iter().chain(routes.brokers.values()));
        let mut addresses: Vec<&String> = Vec::new();
        for address in known.chain(self.bootstrap.iter()) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let mut first_error = None;
        for address in addresses {
            match self.call(address, request).await {
                Ok(response) => return Ok((address.clone(), response)),
                Err(error) if error.is_retriable() => first_error = first_error.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        Err(first_error.unwrap_or(Error::Address { address: String::new() }))
    }

    /// Reads the metadata of all topics.
    pub(crate) async fn refresh(&self) -> Result<Arc<Routes>, Error> {
        let request = metadata::Request { allow_auto_topic_creation: false, ..Default::default() };
        let (address, response) = self.call_any(&request).await?;
        // A broker that is still starting knows no brokers and no topics.
        if response.brokers.is_empty() {
            return Err(Error::Omitted { subject: "the list of brokers".to_owned() });
        }
        let routes = Arc::new(Routes::new(response));
        let mut state = self.state();
        if let Some((_, before)) = &state.routes
            && before.cluster_id != routes.cluster_id
        {
            let (expected, found) = (before.cluster_id.clone(), routes.cluster_id.clone());
            state.is_stale = true;
            return Err(Error::OtherCluster { address, expected, found });
        }
        (state.routes, state.is_stale) = (Some((address, routes.clone())), false);
        Ok(routes)
    }

    pub(crate) async fn routes(&self) -> Result<Arc<Routes>, Error> {
        let cached = {
            let state = self.state();
            state.routes.clone().filter(|_| !state.is_stale)
        };
        match cached {
            Some((_, routes)) => Ok(routes),
            None => self.refresh().await,
        }
    }

    /// Runs `request` concurrently for each leader, with its address, its partitions and the number of leaders. Returns one
    /// result for each partition.
    pub(crate) async fn on_leaders<T, F>(
        &self,
        partitions: &[&Partition],
        request: impl Fn(String, Vec<Routed>, usize) -> F,
    ) -> Vec<Result<T, Error>>
    where
        T: Send + 'static,
        F: Future<Output = Results<T>> + Send + 'static,
    {
        let routes = match self.routes().await {
            Ok(routes) => routes,
            Err(error) => return partitions.iter().map(|_| Err(error.clone())).collect(),
        };
        let mut results = BTreeMap::new();
        let mut leaders: BTreeMap<&str, Vec<Routed>> = BTreeMap::new();
        for (position, partition) in partitions.iter().enumerate() {
            match routes.route(position, partition) {
                Ok((address, routed)) => leaders.entry(address).or_default().push(routed),
                Err(error) => drop(results.insert(position, Err(error))),
            }
        }
        let (mut running, count) = (JoinSet::new(), leaders.len());
        for (address, routed) in leaders {
            let positions: Vec<usize> = routed.iter().map(|one| one.position).collect();
            let response = request(address.to_owned(), routed, count);
            running.spawn(async move { (positions, response.await) });
        }
        for (positions, response) in running.join_all().await {
            match response {
                Ok(response) => results.extend(positions.into_iter().zip(response)),
                Err(error) => results.extend(positions.into_iter().map(|at| (at, Err(error.clone())))),
            }
        }
        if results.values().any(is_retriable) {
            self.state().is_stale = true;
        }
        results.into_values().collect()
    }
}

pub(crate) fn is_retriable<T>(result: &Result<T, Error>) -> bool {
    result.as_ref().is_err_and(Error::is_retriable)
}

/// Repeats `attempt` for a few seconds while `must_repeat` holds for its result.
pub(crate) async fn retry<T, F: Future<Output = T>>(
    attempt: impl Fn() -> F,
    must_repeat: impl Fn(&T) -> bool,
) -> T {
    for pause in RETRY_PAUSES {
        let result = attempt().await;
        if !must_repeat(&result) {
            return result;
        }
        tokio::time::sleep(pause).await;
    }
    attempt().await
}
