//! A session: a stream to a group's coordinator, over its own connection.

use std::sync::Arc;
use std::time::Duration;

use caudal_proto::v1::group_service_client::GroupServiceClient;
use caudal_proto::{methods, v1 as wire};
use tokio::sync::Notify;
use tonic::Streaming;
use wire::consumer_session_request::Message;

use crate::client::Client;
use crate::config::{GRPC_MESSAGE_BYTES_MAX, SESSION_QUEUE_MESSAGES};
use crate::connection::Channel;
use crate::error::{Error, ErrorKind};
use crate::outgoing::{self, Outgoing};

/// The messages from the coordinator.
pub(super) type Words = Streaming<wire::ConsumerSessionResponse>;

/// An open session.
pub(super) struct Session {
    queue: Outgoing<wire::ConsumerSessionRequest>,
    pub(super) words: Words,
}

impl Session {
    /// Sends a message. Returns whether the stream accepts it.
    pub(super) fn say(&self, message: Message) -> bool {
        self.queue.put(wire::ConsumerSessionRequest { message: Some(message) })
    }
}

fn groups(channel: Channel) -> GroupServiceClient<Channel> {
    GroupServiceClient::new(channel)
        .max_decoding_message_size(GRPC_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(GRPC_MESSAGE_BYTES_MAX)
}

/// Asks any broker for the address of the broker that coordinates a group.
pub(crate) async fn find(client: &Client, group: &str) -> Result<String, Error> {
    let request = wire::FindCoordinatorRequest { group_id: group.to_owned() };
    let answer = client.call(methods::FIND_COORDINATOR, request).await?;
    if answer.address.is_empty() {
        return Err(Error::new(ErrorKind::Busy, format!("group {group:?} has no coordinator yet")));
    }
    Ok(answer.address)
}

/// Opens a session and joins over it. Fails if the broker does not open it within `patience`.
pub(super) async fn open(
    client: &Client,
    address: &str,
    join: wire::SessionJoin,
    patience: Duration,
) -> Result<Session, Error> {
    let join = &join;
    let opening = client.open(address, "session", |channel| async move {
        let (queue, requests) = outgoing::queue(SESSION_QUEUE_MESSAGES, Arc::new(Notify::new()));
        queue.put(wire::ConsumerSessionRequest { message: Some(Message::Join(join.clone())) });
        Ok(Session { queue, words: groups(channel).consumer_session(requests).await?.into_inner() })
    });
    tokio::time::timeout(patience, opening).await.unwrap_or_else(|_| {
        let message = format!("{address} did not open a session within {patience:?}");
        Err(Error::new(ErrorKind::Unreachable, message))
    })
}
