//! A receiver's own connection. Any broker serves a queue, but its coordinator saves a hop.

use std::time::Duration;

use caudal_proto::rpc::Method;
use prost::Message;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::client::Client;
use crate::config::{COORDINATOR_SILENCE_MAX, QUEUE_COORDINATOR_CHECK};
use crate::connection::Connection;
use crate::consumer::find_coordinator;
use crate::error::{Error, ErrorKind};

pub(super) struct Link {
    pub(super) client: Client,
    queue: String,
    current: Mutex<Option<(String, Connection)>>,
}

impl Link {
    pub(super) fn new(client: Client, queue: String) -> Self {
        Link { client, queue, current: Mutex::default() }
    }

    /// Makes one attempt. After an error, the next one chooses a broker again.
    pub(super) async fn call<Q: Message + 'static, R: Message + Default>(
        &self,
        limit: Duration,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        let (address, connection) = match &mut *self.current.lock().await {
            Some(current) => current.clone(),
            empty => empty.insert(Box::pin(self.connect()).await?).clone(),
        };
        let late =
            |_| Err(Error::new(ErrorKind::TimedOut, format!("{address} did not respond within {limit:.1?}")));
        let misdirected = self.client.misdirected_connections();
        let call = self.client.call_at(&address, connection, method, request);
        let result = timeout(limit, call).await.unwrap_or_else(late);
        if result.is_err() || self.client.misdirected_connections() != misdirected {
            self.client.doubt(&address);
            self.current.lock().await.take_if(|(current, _)| *current == address);
        }
        result
    }

    /// Moves the connection to the coordinator whenever that is another broker. Never returns.
    pub(super) async fn follow_coordinator(&self) {
        loop {
            tokio::time::sleep(QUEUE_COORDINATOR_CHECK).await;
            let current = self.current.lock().await.as_ref().map(|(address, _)| address.clone());
            if let Some(coordinator) = self.connect_to_coordinator(current).await {
                *self.current.lock().await = Some(coordinator);
            }
        }
    }

    async fn connect_to_coordinator(&self, except: Option<String>) -> Option<(String, Connection)> {
        let connect = async {
            let address = find_coordinator(&self.client, &self.queue).await.ok();
            let address = address.filter(|address| Some(address) != except.as_ref())?;
            let connection = self.client.new_connection(&address).await.ok()?;
            Some((address, connection))
        };
        timeout(COORDINATOR_SILENCE_MAX, connect).await.ok()?
    }

    async fn connect(&self) -> Result<(String, Connection), Error> {
        if let Some(coordinator) = self.connect_to_coordinator(None).await {
            return Ok(coordinator);
        }
        let mut last = Error::new(ErrorKind::Unreachable, "no broker address is known");
        for address in self.client.known_addresses() {
            match self.client.new_connection(&address).await {
                Ok(connection) => return Ok((address, connection)),
                Err(error) => last = error,
            }
            self.client.doubt(&address);
        }
        Err(last)
    }
}
