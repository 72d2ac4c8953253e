//! Closes a connection that its producer may have given up, so that a late request cannot affect a later transaction.

use std::sync::atomic::{AtomicBool, Ordering};

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::Refusal;
use caudal_broker_api::transactions::TransactionRefusal;

/// The place of one connection among all that this broker has accepted.
pub(crate) struct ConnectionOrder {
    accepted_micros: u64,
    is_stale: AtomicBool,
}

impl ConnectionOrder {
    /// For a connection that was accepted just now.
    pub(crate) fn new(context: &RequestContext) -> ConnectionOrder {
        ConnectionOrder { accepted_micros: context.steady_micros(), is_stale: AtomicBool::new(false) }
    }

    pub(super) fn accepted_micros(&self) -> u64 {
        self.accepted_micros
    }

    /// Called with each rejection by a coordinator.
    pub(super) fn note(&self, refusal: &Refusal) {
        if refusal.transaction() == Some(&TransactionRefusal::StaleConnection) {
            self.is_stale.store(true, Ordering::Relaxed);
        }
    }

    /// # Errors
    /// The connection must be closed without a response. A client that still uses it repeats its request on a new one.
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        match self.is_stale.load(Ordering::Relaxed) {
            true => Err(TransactionRefusal::StaleConnection.into()),
            false => Ok(()),
        }
    }
}
