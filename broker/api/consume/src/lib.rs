//! `Consume`: this broker is a member of a group for a client, which only receives records and acknowledges them (ADR 88).
//!
//! | file | job |
//! |---|---|
//! | `options.rs` | checks the first message |
//! | `session.rs` | the task of a stream: waits for events, and decides when the stream ends |
//! | `acknowledgements.rs` | reads the client's further messages |
//! | `membership.rs` | heartbeats, start offsets, commits and the leave |
//! | `positions.rs` | how far each partition is sent, acknowledged and committed |
//! | `window.rs` | the unacknowledged records, and how many there may be |
//! | `lanes.rs` | one read at a time for each leader |
//! | `decode.rs` | turns batches into encoded records |
//! | `delivery.rs` | builds responses from them |
//! | `problems.rs` | the errors that end a stream |
//! | `memory.rs` | the budgets of groups and users |
//!
//! # Invariants
//! * An offset is committed only if every record before it is acknowledged, or was reported as skipped.
//! * A partition is sent only while its start is committed, it is assigned, the last heartbeat is recent, and the
//!   coordinator is up.
//! * A partition is released only when all its records are acknowledged and committed.
//! * What has been read but not sent is a cache, which may be dropped at any time.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod acknowledgements;
mod decode;
mod delivery;
mod job;
mod lanes;
pub mod limits;
mod membership;
mod memory;
mod options;
mod positions;
mod problems;
mod session;
mod window;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_api::access::ClientConnection;
use caudal_broker_api::budget::Progress;
use caudal_broker_api::errors::{Refusal, invalid, partition_error};
use caudal_broker_api::extension::Privileged;
use caudal_broker_api::{Boxed, RequestContext};
use caudal_proto::v1::{self, PartitionError};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::Streaming;

use self::acknowledgements::Acknowledgements;
use self::memory::ConsumeMemory;
use self::options::Options;
use self::session::Session;

/// A client's call.
pub struct ConsumeCall {
    /// Takes encoded `ConsumeResponse` messages, each with gRPC's prefix.
    pub responses: mpsc::Sender<Bytes>,
    /// Closes the connection if the client stops reading.
    pub progress: Arc<Progress>,
    pub connection: Arc<ClientConnection>,
    pub user_agent: String,
}

/// Gives the memory for streams to all handles of a broker. Call it before any of them is used.
pub fn install(context: &RequestContext) {
    let context = Privileged::new(context.clone());
    context.extensions().consume.get_or_init(|| {
        let memory = ConsumeMemory::new(context.client_budgets());
        context.report_usage(memory.usage());
        Box::new(memory)
    });
}

/// Serves a stream until it ends. Run it in a task of its own: it must commit and leave even if the client has gone.
///
/// # Errors
/// Why the stream has ended. The client should open another one if the error is `retriable`.
pub fn serve(
    context: RequestContext,
    mut requests: Streaming<v1::ConsumeRequest>,
    call: ConsumeCall,
) -> Boxed<'static, Result<(), PartitionError>> {
    Box::pin(async move {
        let context = Privileged::for_stream(context);
        let open = first_message(&context, &mut requests).await?;

        if context.life().is_draining() || call.connection.is_closing() {
            context.close_when_idle(&call.connection);
            return Err(problems::broker_leaves());
        }
        let options = Options::new(&context, open, &call.user_agent).await;
        let options = options.map_err(|refusal| partition_error(&refusal))?;
        let session = Session::new(context, options, call, Acknowledgements::read(requests))
            .map_err(|refusal| partition_error(&refusal))?;
        session.run().await
    })
}

async fn first_message(
    context: &RequestContext,
    requests: &mut Streaming<v1::ConsumeRequest>,
) -> Result<v1::ConsumeOpen, PartitionError> {
    let first = tokio::select! {
        first = timeout(Duration::from_millis(limits::OPEN_WAIT_MS), requests.message()) => first,
        () = context.stopping() => return Err(partition_error(&Refusal::ShuttingDown)),
    };
    let first = first.unwrap_or(Ok(None)).map_err(problems::broken_request)?;
    let Some(v1::consume_request::Message::Open(open)) = first.and_then(|request| request.message) else {
        let why = format!("the first message must be `open`, within {} s", limits::OPEN_WAIT_MS / 1000);
        return Err(partition_error(&invalid("message", why)));
    };

    // An idle stream sends no second message, but is in use.
    if let Some(slot) = context.slot() {
        slot.used();
    }
    Ok(open)
}
