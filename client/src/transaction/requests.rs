//! The requests of a transactional producer. Each is repeated until it has a definite result, or the request timeout is over.

use std::time::{Duration, Instant};

use caudal_proto::rpc::Method;
use caudal_proto::{methods, v1 as wire};
use prost::Message;

use crate::client::Client;
use crate::config::TRANSACTION_PATIENCE;
use crate::consumer::find_coordinator;
use crate::error::{Error, ErrorKind};
use crate::topic_wire::malformed;
use crate::{clock, retry};

/// Whether the same request may succeed later.
pub(crate) fn is_transient(error: &Error) -> bool {
    use ErrorKind::{Busy, TimedOut, UnknownOutcome, Unreachable};
    matches!(error.kind(), Busy | Unreachable | TimedOut | UnknownOutcome)
}

/// The attempts of one request.
#[derive(Clone)]
pub(crate) struct Attempts {
    client: Client,
    deadline: Instant,
    round: u32,
    patience: Duration,
}

impl Attempts {
    pub(crate) fn new(client: &Client) -> Attempts {
        Attempts::with_patience(client, TRANSACTION_PATIENCE)
    }

    /// `patience` is how long the first attempt may take.
    pub(crate) fn with_patience(client: &Client, patience: Duration) -> Attempts {
        let deadline = clock::now() + client.config().request_timeout;
        Attempts { client: client.clone(), deadline, round: 0, patience }
    }

    /// How long the next attempt may take.
    pub(crate) fn patience(&self) -> Duration {
        self.patience.min(self.deadline.saturating_duration_since(clock::now()))
    }

    /// Waits before the next attempt. Returns the error if there is no time for one.
    pub(crate) async fn pause(&mut self, error: Error) -> Result<(), Error> {
        let wait = retry::backoff(self.round, clock::random()).max(error.retry_after().unwrap_or_default());
        if clock::now() + wait >= self.deadline {
            return Err(error);
        }
        if error.kind() == ErrorKind::TimedOut {
            self.patience = self.patience.saturating_mul(2);
        }
        tracing::debug!(%error, "repeating a request");
        self.round += 1;
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// Makes one attempt on one broker.
    pub(crate) async fn call<Q: Message + 'static, R: Message + Default>(
        &self,
        address: &str,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        let (client, patience) = (&self.client, self.patience());
        let request = async {
            let connection = client.watch(address, client.connection(address)).await?;
            client.call_at(address, connection, method, request).await
        };
        let result = tokio::time::timeout(patience, request).await.unwrap_or_else(|_| {
            Err(Error::new(ErrorKind::TimedOut, format!("{address} did not respond within {patience:.1?}")))
        });
        if result
            .as_ref()
            .is_err_and(|error| matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::TimedOut))
        {
            client.lost(address);
        }
        result
    }
}

/// The coordinator of a transactional id or a group, wherever it moves.
#[derive(Clone)]
pub(super) struct Coordinator {
    client: Client,
    name: String,
    is_of_group: bool,
    address: Option<String>,
}

impl Coordinator {
    pub(super) fn of_transaction(client: Client, name: String) -> Coordinator {
        Coordinator { client, name, is_of_group: false, address: None }
    }

    pub(super) fn of_group(client: Client, name: String) -> Coordinator {
        Coordinator { client, name, is_of_group: true, address: None }
    }

    pub(super) async fn init(
        &mut self,
        timeout_ms: u32,
        current: Option<wire::ProducerEpoch>,
    ) -> Result<wire::ProducerEpoch, Error> {
        let request =
            wire::InitTransactionsRequest { transactional_id: self.name.clone(), timeout_ms, current };
        let response = self.call(&mut false, methods::INIT_TRANSACTIONS, request).await?;
        response.producer.ok_or_else(|| malformed("no producer id"))
    }

    /// Returns the id and epoch for the next transaction. Sets `in_doubt` if an attempt that failed may have had an effect.
    pub(super) async fn end(
        &mut self,
        producer: wire::ProducerEpoch,
        commit: bool,
        in_doubt: &mut bool,
    ) -> Result<wire::ProducerEpoch, Error> {
        let request = wire::EndTransactionRequest {
            transactional_id: self.name.clone(),
            producer: Some(producer),
            commit,
        };
        let next = self.call(in_doubt, methods::END_TRANSACTION, request).await?.producer;
        *in_doubt = true;
        next.ok_or_else(|| malformed("no producer id"))
    }

    pub(super) async fn commit_offsets(
        &mut self,
        request: wire::CommitOffsetsInTransactionRequest,
    ) -> Result<(), Error> {
        self.call(&mut false, methods::COMMIT_OFFSETS_IN_TRANSACTION, request).await.map(drop)
    }

    /// Without a topic, it returns the offsets of all topics that the user may see.
    pub(super) async fn stable_offsets(
        &mut self,
        topic: Option<&str>,
    ) -> Result<wire::FetchStableOffsetsResponse, Error> {
        let named =
            topic.map(|topic| wire::TopicPartitions { topic: topic.to_owned(), ..Default::default() });
        let request =
            wire::FetchOffsetsRequest { group_id: self.name.clone(), topics: Vec::from_iter(named) };
        self.call(&mut false, methods::FETCH_STABLE_OFFSETS, request).await
    }

    async fn call<Q: Message + Clone + 'static, R: Message + Default>(
        &mut self,
        in_doubt: &mut bool,
        method: Method<Q, R>,
        request: Q,
    ) -> Result<R, Error> {
        let mut attempts = Attempts::new(&self.client);
        loop {
            let error = match self.find().await {
                Ok(address) => match attempts.call(&address, method, request.clone()).await {
                    Ok(response) => {
                        self.address = Some(address);
                        return Ok(response);
                    }
                    Err(error) => {
                        *in_doubt |= is_transient(&error) || error.kind() == ErrorKind::Internal;
                        error
                    }
                },
                Err(error) => error,
            };
            if !is_transient(&error) {
                return Err(error);
            }
            // The broker that named the coordinator may be cut off from the others.
            self.client.doubt_answer();
            attempts.pause(error).await?;
        }
    }

    /// The coordinator's address. It is remembered only after a request has succeeded there.
    async fn find(&mut self) -> Result<String, Error> {
        if let Some(address) = self.address.take() {
            return Ok(address);
        }
        if self.is_of_group {
            return find_coordinator(&self.client, &self.name).await;
        }
        let request = wire::FindTransactionCoordinatorRequest { transactional_id: self.name.clone() };
        Ok(self.client.call(methods::FIND_TRANSACTION_COORDINATOR, request).await?.address)
    }
}
