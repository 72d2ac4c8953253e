//! `StreamService.PublishStream`: writes requests in their order, and merges those that arrive during a write (ADR 107).
//!
//! # Invariants
//! * One write is under way at a time, and only the client's own cancellation abandons it.
//! * A request that cannot be read or admitted ends the stream only after all earlier ones are answered.
//! * A status that promises that nothing was written holds for all unanswered requests.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{ClientConnection, Needs, Operation, Quota};
use caudal_broker_api::budget::{Charge, LOOK, RequestSlot};
use caudal_broker_api::errors::{Refusal, partition_error};
use caudal_proto::v1::{self, PartitionError, Reason};
use tokio::time::sleep;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::{Code, Status};

use crate::answers::{Answers, Outlet};
use crate::consume::Supervision;
use crate::framed::{self, Requests};
use crate::limits::{
    CONNECTION_WINDOW_BYTES, OPEN_REQUEST_BYTES, PUBLISH_MERGED_BYTES, PUBLISH_WITHDRAWAL_CHECK,
    STREAM_WINDOW_BYTES, TURNS_PER_WINDOW,
};
use crate::publish::{Write, expanded_bytes};
use crate::status::for_http_write;

pub(crate) fn publish_stream(mut request: Request<Body>) -> Response<Body> {
    let extensions = request.extensions_mut();
    let context: RequestContext = extensions.remove().expect("invariant: every request passes the guard");
    let Supervision { connection, .. } = extensions.remove().expect("invariant: this row is supervised");
    let window_bytes = context.sizing().window_bytes(CONNECTION_WINDOW_BYTES);
    connection.limit_turns((window_bytes / TURNS_PER_WINDOW) as usize);

    let backlog = Backlog::new(context.clone(), request.into_body());
    framed::response(Answers::of(move |outlet| serve(context, connection, backlog, outlet)))
}

async fn serve(
    context: RequestContext,
    connection: Arc<ClientConnection>,
    mut backlog: Backlog,
    outlet: Outlet<Bytes>,
) -> Result<(), Status> {
    let mut interruption = pin!(interruption(&context, &connection));
    loop {
        let writes = tokio::select! {
            biased;
            status = &mut interruption => return Err(status),
            writes = backlog.take(&context) => writes?,
        };
        if writes.is_empty() {
            return Ok(());
        }

        // Boxed, or every idle stream would carry the memory of a write.
        let mut responses = Vec::with_capacity(writes.len());
        let outcome = tokio::select! {
            biased;
            outcome = Box::pin(write_all(&context, writes, &mut responses)) => outcome,
            never = backlog.read_ahead() => match never {},
        };

        if !responses.is_empty() {
            let encoded = framed::encode(&responses);
            backlog.slot.handed_out(encoded.len());
            outlet.put(encoded);
        }
        outcome?;
        drop(responses);
        backlog.release();

        // Nothing more is written for a client that does not read.
        outlet.room(1).await;
    }
}

/// Resolves when the client must call again: the broker shuts down or has withdrawn, or the login has ended.
async fn interruption(context: &RequestContext, connection: &Arc<ClientConnection>) -> Status {
    let mut login = context.stream_login();
    let logout = poll_fn(|cx| login.as_mut().and_then(|it| it.ended(cx)).map_or(Poll::Pending, Poll::Ready));
    let withdrawal = async {
        // The second check spares clients a brief fault.
        let mut checks = 0;
        while checks < 2 {
            sleep(PUBLISH_WITHDRAWAL_CHECK).await;
            checks = if context.should_reconnect(connection) { checks + 1 } else { 0 };
        }
        context.close_when_idle(connection);
    };

    tokio::select! {
        biased;
        () = context.stopping() => rejected(&Refusal::ShuttingDown),
        refusal = logout => rejected(&refusal),
        () = withdrawal => Status::unavailable("this broker has withdrawn: connect again"),
    }
}

/// Adds a response for each request that succeeds, up to the first failure.
async fn write_all(
    context: &RequestContext,
    writes: Vec<Write>,
    responses: &mut Vec<v1::PublishResponse>,
) -> Result<(), Status> {
    if writes.len() > 1 {
        match Write::merge(&writes).run(context).await {
            Ok(v1::PublishResponse { positions, ids_checked, .. }) => {
                let mut positions = positions.into_iter();
                responses.extend(writes.iter().map(|write| v1::PublishResponse {
                    positions: positions.by_ref().take(write.record_count()).collect(),
                    ids_checked,
                    version: String::new(),
                }));
                return Ok(());
            }
            // Nothing was written. Single writes find the request that is at fault, and name its record.
            Err(error) if blames_a_record(&error) => {}
            Err(error) => return Err(failed(error)),
        }
    }

    for write in writes {
        responses.push(write.run(context).await.map_err(failed)?);
    }
    Ok(())
}

fn blames_a_record(error: &PartitionError) -> bool {
    matches!(error.reason(), Reason::IdReused | Reason::CannotCheck)
        || for_http_write(error.clone()).code() == Code::InvalidArgument
}

/// The status of `Publish`, except that a client whose token has expired calls again.
fn failed(error: PartitionError) -> Status {
    let retriable = error.retriable || error.reason() == Reason::NotAuthenticated;
    for_http_write(PartitionError { retriable, ..error })
}

fn rejected(refusal: &Refusal) -> Status {
    failed(partition_error(refusal))
}

/// The requests that have arrived and are not answered yet.
struct Backlog {
    context: RequestContext,
    slot: Arc<RequestSlot>,
    /// `None` after the last request.
    requests: Option<Requests>,
    /// Why the last request was the last, unless the client has closed the stream.
    failure: Option<Status>,
    /// Each with its memory.
    waiting: VecDeque<(Write, usize)>,
    waiting_bytes: usize,
    /// The memory of the write that is under way.
    taken_bytes: usize,
    /// What the client can send while the stream is not being read.
    window: Vec<Charge>,
}

impl Backlog {
    fn new(context: RequestContext, body: Body) -> Backlog {
        Backlog {
            slot: Arc::clone(context.slot().expect("invariant: a request that has begun has a slot")),
            context,
            requests: Some(Requests::new(body)),
            failure: None,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            taken_bytes: 0,
            window: Vec::new(),
        }
    }

    /// Waits for the requests of the next write. Returns none once the client has closed the stream.
    async fn take(&mut self, context: &RequestContext) -> Result<Vec<Write>, Status> {
        if self.waiting.is_empty() {
            self.waiting.shrink_to_fit();
            self.read().await;
        }
        if self.waiting.is_empty() {
            return self.failure.take().map_or(Ok(Vec::new()), Err);
        }

        // Even without a wait, this reads all that has arrived.
        let request_bytes = OPEN_REQUEST_BYTES + self.waiting_bytes;
        tokio::select! {
            biased;
            never = self.read_ahead() => match never {},
            waited = wait_for_quota(context, request_bytes) => waited.map_err(|refusal| rejected(&refusal))?,
        }

        let mut writes: Vec<Write> = Vec::new();
        while let Some((write, bytes)) = self.waiting.pop_front() {
            let joins = |first: &Write| {
                first.can_merge(&write)
                    && self.taken_bytes + bytes <= PUBLISH_MERGED_BYTES
                    && context.quota_delay(Quota::Requests).is_none()
            };
            if !writes.first().is_none_or(joins) {
                self.waiting.push_front((write, bytes));
                break;
            }

            // Checks the login, and charges the quota of requests.
            self.context.admit(Needs::Topic(Operation::Write)).map_err(|refusal| rejected(&refusal))?;
            self.waiting_bytes -= bytes;
            self.taken_bytes += bytes;
            writes.push(write);
        }
        Ok(writes)
    }

    /// Frees the memory of the last write.
    fn release(&mut self) {
        self.taken_bytes = 0;
        self.slot.shrinks_to(self.waiting_bytes);
    }

    /// Reads requests until there are enough for a write. Safe to cancel.
    async fn read_ahead(&mut self) -> Infallible {
        while self.requests.is_some() && self.waiting_bytes < PUBLISH_MERGED_BYTES {
            self.read().await;
        }

        if self.requests.is_some()
            && self.window.is_empty()
            && let Err(refusal) = self.reserve_window()
        {
            self.end(Some(rejected(&refusal)));
        }
        pending().await
    }

    fn reserve_window(&mut self) -> Result<(), Refusal> {
        let bytes = self.context.sizing().window_bytes(STREAM_WINDOW_BYTES) as usize;
        let is_exceeded = |quota| self.context.quota_delay(quota).is_some();
        if is_exceeded(Quota::Requests) || is_exceeded(Quota::ProduceBytes) {
            self.window.push(self.context.reserve_quota_wait(bytes)?);
        }
        self.window.push(self.context.reserve_window(bytes)?);
        Ok(())
    }

    /// Adds one request, unless the stream ends. Safe to cancel.
    async fn read(&mut self) {
        let Some(requests) = &mut self.requests else { return };
        self.window.clear();

        match requests.next::<v1::PublishRequest>().await {
            Ok(Some(request)) => {
                if let Err(refusal) = self.push(request) {
                    self.end(Some(rejected(&refusal)));
                }
            }
            Ok(None) => self.end(None),
            Err(status) => self.end(Some(status)),
        }
    }

    fn push(&mut self, request: v1::PublishRequest) -> Result<(), Refusal> {
        self.slot.used();
        let expanded = expanded_bytes(&request)?;
        let write = Write::new(request)?;

        // The guard counts a decoded message only for unary methods.
        let bytes = 2 * expanded + write.overhead_bytes();
        self.slot.expands(self.taken_bytes + self.waiting_bytes + bytes)?;
        self.waiting_bytes += bytes;
        self.waiting.push_back((write, bytes));
        Ok(())
    }

    /// Stops reading, and frees what has arrived but is not decoded.
    fn end(&mut self, failure: Option<Status>) {
        self.requests = None;
        self.failure = failure;
        self.window.clear();
    }
}

async fn wait_for_quota(context: &RequestContext, request_bytes: usize) -> Result<(), Refusal> {
    if context.quota_delay(Quota::Requests).is_none() {
        return Ok(());
    }

    let _memory = context.reserve_quota_wait(request_bytes)?;
    while let Some(delay) = context.quota_delay(Quota::Requests) {
        sleep(delay.min(LOOK)).await;
    }
    Ok(())
}
