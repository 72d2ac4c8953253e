//! Limits the scans that run at the same time.

use std::sync::Arc;

use http::StatusCode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Origin, Query};
use crate::limits::{SCAN_WAIT, SCANS_AT_ONCE};
use crate::reply::Failure;

/// Searches are counted separately, so that they do not delay browsing.
#[derive(Debug)]
pub(crate) struct Turns {
    searches: Arc<Semaphore>,
    others: Arc<Semaphore>,
}

impl Turns {
    pub(crate) fn new() -> Turns {
        let turns = || Arc::new(Semaphore::new(SCANS_AT_ONCE));
        Turns { searches: turns(), others: turns() }
    }

    pub(super) async fn take(&self, query: &Query) -> Result<OwnedSemaphorePermit, Failure> {
        let is_search = query.filter.is_some() && query.origin != Origin::Tail;
        wait_for_turn(if is_search { &self.searches } else { &self.others }).await
    }

    /// For other work that reads as much as a search.
    pub(crate) async fn take_for_search(&self) -> Result<OwnedSemaphorePermit, Failure> {
        wait_for_turn(&self.searches).await
    }
}

async fn wait_for_turn(turns: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, Failure> {
    let turn = tokio::time::timeout(SCAN_WAIT, Arc::clone(turns).acquire_owned()).await;
    let busy = "this broker is busy with other searches: try again in a moment";
    turn.ok().and_then(Result::ok).ok_or_else(|| Failure::new(StatusCode::SERVICE_UNAVAILABLE, busy))
}

#[tokio::test(start_paused = true)]
async fn a_third_search_is_turned_away_but_browsing_is_not() {
    let (turns, browsing) = (Turns::new(), Query::new(Origin::Newest, 1));
    let search = Query { filter: super::Filter::parse("a", "text", "").unwrap(), ..browsing.clone() };
    let running = (turns.take(&search).await.unwrap(), turns.take(&search).await.unwrap());
    assert_eq!(turns.take(&search).await.unwrap_err().status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(turns.take(&browsing).await.is_ok());
    drop(running);
    assert!(turns.take(&search).await.is_ok());
}
