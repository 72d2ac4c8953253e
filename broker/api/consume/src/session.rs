//! The task of one stream: sends responses, takes acknowledgements, and decides when and how the stream ends.

use std::sync::Arc;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::extension::Privileged;
use caudal_broker_runtime::clock::alarm::Alarm;
use caudal_proto::v1::PartitionError;
use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::task::yield_now;

use super::ConsumeCall;
use super::acknowledgements::{Acknowledgements, Received};
use super::delivery::{Delivery, EMPTY_RESPONSE};
use super::lanes::{Lanes, Reader};
use super::limits::{
    CONSUME_DRAIN_MS, EXHAUSTED_TICKS_MAX, LEASE_CHECK_MICROS, SCARCE_WAIT_MICROS, SMALL_BYTES, TICK_MICROS,
    WITHDRAWN_STREAM_MICROS,
};
use super::membership::{Event, Membership};
use super::memory::ConsumeMemory;
use super::options::Options;
use super::problems::{self, Place};
use super::window::Window;

const DRAIN_MICROS: u64 = CONSUME_DRAIN_MS * 1000;

pub(super) struct Session {
    context: Privileged,
    options: Arc<Options>,
    call: ConsumeCall,
    acknowledgements: Acknowledgements,
    membership: Membership,
    delivery: Delivery,
    /// The broker's shutdown waits until this is dropped.
    draining: watch::Receiver<bool>,
    /// Whether more acknowledgements can arrive.
    is_reading: bool,
    /// Once this is set, no more records are sent.
    ending: Option<Ending>,
    tick_micros: u64,
    /// When records were last sent.
    sent_micros: u64,
    /// For how many ticks the client has read nothing while no other group could get memory.
    exhausted_ticks: u32,
    /// If the broker still redirects its clients at this time, the stream ends.
    redirect_micros: Option<u64>,
}

struct Ending {
    outcome: Result<(), PartitionError>,
    /// How long acknowledgements are awaited.
    until_micros: u64,
}

impl Session {
    /// # Errors
    /// `Throttled`: there is no memory for another stream.
    pub(super) fn new(
        context: Privileged,
        options: Options,
        call: ConsumeCall,
        acknowledgements: Acknowledgements,
    ) -> Result<Session, Refusal> {
        let user = context.user_id();
        let name_bytes: usize =
            options.topics.iter().map(|topic| 2 * size_of::<String>() + topic.len()).sum();
        let account = ConsumeMemory::of(&context).open(
            &options.group,
            user,
            Window::memory(options.window) + name_bytes,
        )?;

        let now_micros = context.clock().micros();
        let reader = Reader { context: context.clone(), account, message_bytes: options.message_bytes };
        let options = Arc::new(options);
        Ok(Session {
            membership: Membership::new(context.clone(), Arc::clone(&options)),
            delivery: Delivery::new(reader, Arc::clone(&options)),
            draining: context.life().watch_draining(),
            is_reading: true,
            ending: None,
            tick_micros: now_micros + TICK_MICROS,
            sent_micros: 0,
            exhausted_ticks: 0,
            redirect_micros: context
                .views()
                .redirects_clients()
                .then_some(now_micros + WITHDRAWN_STREAM_MICROS),
            context,
            options,
            call,
            acknowledgements,
        })
    }

    pub(super) async fn run(mut self) -> Result<(), PartitionError> {
        let mut alarm = Alarm::new(self.context.clock());
        loop {
            let now_micros = self.context.clock().micros();
            self.maintain(now_micros);
            if self.send(now_micros) > SMALL_BYTES {
                self.context.end_step().await;
            }
            if self.is_over(now_micros) {
                return self.finish().await;
            }

            let is_open = self.may_send(now_micros);
            let is_blocked = self.call.responses.capacity() == 0;
            let has_more = is_open && (is_blocked || self.delivery.lanes.front().is_some());
            let mut wake_micros =
                self.ending.as_ref().map_or(u64::MAX, |it| it.until_micros).min(self.tick_micros);
            if !is_open || is_blocked {
                wake_micros = wake_micros.min(self.yield_memory(now_micros));
            }
            if !self.membership.has_lease(now_micros) {
                wake_micros = wake_micros.min(now_micros + LEASE_CHECK_MICROS);
            }
            tokio::select! {
                () = self.acknowledgements.changed(), if self.is_reading => self.take_acknowledgements(),
                () = self.delivery.lanes.finished() => {}
                () = self.call.responses.reserve().map(drop), if has_more => {}
                event = self.membership.next_event() => self.handle(event),
                () = alarm.at(wake_micros) => self.tick(),
                Ok(()) = self.draining.changed() => {}
                () = self.call.responses.closed(), if self.is_reading => self.lose_client().await,
            }
        }
    }

    /// Begins the calls that the last events have made necessary.
    fn maintain(&mut self, now_micros: u64) {
        if self.context.life().is_draining() {
            self.end(Err(problems::broker_leaves()), DRAIN_MICROS);
        }
        if self.delivery.positions.take_change() {
            self.membership.reconcile(&mut self.delivery.positions);
            self.regroup();
        }
        let stalled_micros = self.delivery.window.stalled_micros(now_micros);
        self.membership.begin_heartbeat(&self.delivery.positions, stalled_micros);
    }

    fn regroup(&mut self) {
        if self.ending.is_none() {
            self.delivery.regroup();
        }
    }

    fn may_send(&self, now_micros: u64) -> bool {
        self.ending.is_none() && self.membership.has_lease(now_micros) && self.delivery.window.available() > 0
    }

    /// Sends one response if there is one, and reads on. A client that takes nothing causes no reads. Returns the bytes sent.
    fn send(&mut self, now_micros: u64) -> usize {
        if !self.may_send(now_micros) || self.call.responses.capacity() == 0 {
            return 0;
        }
        let (response, error) = self.delivery.next_response(now_micros);
        let bytes = response.as_ref().map_or(0, bytes::Bytes::len);
        if let Some(response) = response {
            self.sent_micros = now_micros;
            self.exhausted_ticks = 0;
            self.acknowledgements.allow(self.delivery.window.last_sequence());
            // This fails only if the client has gone, which the loop notices.
            let _ = self.call.responses.try_send(response);
        }

        match error {
            // Every later stream ends at the same record, so the client first finishes those before it.
            Some(error) if is_about_records(&error) => self.end(Err(error), u64::MAX),
            Some(error) => self.end(Err(error), DRAIN_MICROS),
            None => self.delivery.read(),
        }
        bytes
    }

    /// For a client that takes nothing now: drops its records if memory is short. Returns when to check again.
    fn yield_memory(&mut self, now_micros: u64) -> u64 {
        if !self.delivery.reader.account.is_short() {
            return u64::MAX;
        }
        let due_micros = self.sent_micros + SCARCE_WAIT_MICROS;
        if now_micros < due_micros {
            return due_micros;
        }
        self.delivery.lanes.drop_buffers(now_micros);
        u64::MAX
    }

    fn take_acknowledgements(&mut self) {
        let Received { done, end } = self.acknowledgements.take();
        let now_micros = self.context.clock().micros();
        let Delivery { window, positions, .. } = &mut self.delivery;
        window.acknowledge(done, now_micros, |it| positions.acknowledge(it.partition, it.offset));

        if let Some(outcome) = end {
            self.is_reading = false;
            self.end(outcome, DRAIN_MICROS);
        }
    }

    /// The client has cancelled the call, or its connection is closed.
    async fn lose_client(&mut self) {
        // Its last acknowledgements may have arrived together with that.
        yield_now().await;
        self.take_acknowledgements();

        self.is_reading = false;
        self.end(Ok(()), DRAIN_MICROS);
    }

    fn handle(&mut self, event: Event) {
        if let Err(error) = self.membership.handle(event, &mut self.delivery.positions) {
            let can_drain = !self.membership.is_lost() && self.delivery.window.len() > 0;
            self.end(Err(error), if can_drain { DRAIN_MICROS } else { 0 });
        }
    }

    fn tick(&mut self) {
        let now_micros = self.context.clock().micros();
        if now_micros < self.tick_micros {
            return;
        }
        let last_micros = self.tick_micros - TICK_MICROS;
        self.tick_micros = now_micros + TICK_MICROS;

        if let Err(error) = self.check_timeouts(now_micros) {
            self.end(Err(error), 0);
        }
        if let Err(error) = self.check_access().and_then(|()| self.check_redirect(now_micros)) {
            self.end(Err(error), DRAIN_MICROS);
        }

        self.membership.begin_commit(&self.delivery.positions);
        self.regroup();
        if self.delivery.reader.account.is_contended() {
            self.delivery.lanes.drop_buffers(last_micros);
        } else {
            // A slow handler may leave responses unread for long. That harms nobody while there is enough memory.
            self.call.progress.renew();
        }
        self.disconnect_if_hoarding();
        // If a response is still waiting, the client is not blocked.
        let _ = self.call.responses.try_send(EMPTY_RESPONSE);
    }

    /// Only closing the connection frees responses that its client does not read.
    fn disconnect_if_hoarding(&mut self) {
        let is_hoarding =
            self.call.responses.capacity() == 0 && self.delivery.reader.account.starves_others();
        self.exhausted_ticks = if is_hoarding { self.exhausted_ticks + 1 } else { 0 };

        if self.exhausted_ticks == EXHAUSTED_TICKS_MAX {
            tracing::warn!(
                group = self.options.group.as_str(),
                address = %self.context.address(),
                "closing the connection of a consumer that does not read, because other groups need its memory"
            );
            self.call.connection.close();
        }
    }

    fn check_timeouts(&self, now_micros: u64) -> Result<(), PartitionError> {
        self.membership.check_contact(now_micros)?;

        let Delivery { window, positions, .. } = &self.delivery;
        let timeout_ms = self.options.ack_timeout_ms;
        let is_late = window.stalled_micros(now_micros) >= u64::from(timeout_ms) * 1000;
        let Some(oldest) = window.oldest().filter(|_| is_late) else { return Ok(()) };
        let position =
            positions.get(oldest.partition).expect("invariant: a partition with records is not released");
        let place =
            Place { topic: &position.topic, partition: oldest.partition.partition, offset: oldest.offset };
        Err(problems::not_acknowledged(&place, window.last_sequence() + 1 - window.len() as u64, timeout_ms))
    }

    fn check_access(&self) -> Result<(), PartitionError> {
        // A rejection is recorded in the audit trail, and once is enough.
        if self.ending.is_some() {
            return Ok(());
        }
        problems::check_access(self.context.on_group(self.options.group.as_str()))?;
        self.options.topics.iter().try_for_each(|topic| problems::check_access(self.context.on_topic(topic)))
    }

    /// The second check spares clients a brief fault.
    fn check_redirect(&mut self, now_micros: u64) -> Result<(), PartitionError> {
        if !self.context.views().redirects_clients() {
            self.redirect_micros = None;
            return Ok(());
        }
        let due_micros = *self.redirect_micros.get_or_insert(now_micros + TICK_MICROS);
        if now_micros < due_micros { Ok(()) } else { Err(problems::broker_leaves()) }
    }

    /// Stops sending, and waits at most `wait_micros` for acknowledgements. The first error is the one that is reported.
    fn end(&mut self, outcome: Result<(), PartitionError>, wait_micros: u64) {
        let until_micros = self.context.clock().micros().saturating_add(wait_micros);
        let ending = self.ending.get_or_insert(Ending { outcome: Ok(()), until_micros });
        ending.until_micros = ending.until_micros.min(until_micros);
        if ending.outcome.is_ok() {
            ending.outcome = outcome;
        }
        self.delivery.lanes = Lanes::default();
    }

    fn is_over(&self, now_micros: u64) -> bool {
        let Some(ending) = &self.ending else { return false };
        let awaits_client = self.is_reading && self.delivery.window.len() > 0;
        // A leave could overtake the join, and a start that is not committed would move.
        now_micros >= ending.until_micros || !(awaits_client || self.membership.is_starting())
    }

    async fn finish(mut self) -> Result<(), PartitionError> {
        let ending = self.ending.take().expect("invariant: only an ending stream is over");
        let finished = Box::pin(self.membership.finish(&mut self.delivery.positions)).await;

        let outcome = ending.outcome.and(finished);
        if outcome.as_ref().is_err_and(|error| error.retriable)
            && (self.context.life().is_draining() || self.context.views().redirects_clients())
        {
            self.context.close_when_idle(&self.call.connection);
        }
        outcome
    }
}

fn is_about_records(error: &PartitionError) -> bool {
    error.metadata.contains_key("offset")
}
