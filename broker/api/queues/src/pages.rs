//! Lists the definitions of queues in pages. A page merges the sorted lists of the coordinators, and reads little more of them
//! than it returns.

use std::collections::BTreeMap;

use caudal_broker_api::Boxed;
use caudal_broker_api::errors::Failed;
use caudal_broker_api::extension::coordinator_partitions;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::{Action, Request, Response, Selection};
use caudal_proto::v1;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::limits::DESCRIBE_WAIT;
use crate::QueueContext;

impl QueueContext {
    /// The first of the selected queues that the caller may describe and `is_wanted` accepts, sorted by name.
    ///
    /// # Errors
    /// A coordinator did not respond, so the page could be incomplete.
    pub fn queues_page<'a>(
        &'a self,
        selection: Selection,
        is_wanted: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> Boxed<'a, Result<Vec<v1::Queue>, Failed>> {
        Box::pin(async move {
            let _turn = self.api.turn_to_describe().await;
            // The coordinators that may have more for this page, each with the last name that it has returned.
            let mut cursors = Vec::new();
            for home in coordinator_partitions(self.api.views()) {
                cursors.push((home.partition, selection.after.clone()));
            }
            if cursors.is_empty() {
                return Err(Refusal::LeaderNotReady.into());
            }
            let limit = selection.limit.unwrap_or(u32::MAX);
            // Names are spread by their hashes, so a margin of a quarter is enough for most coordinators.
            let mut each = (limit / cursors.len() as u32).saturating_mul(5) / 4 + 2;
            let mut page = BTreeMap::new();
            while !cursors.is_empty() {
                let mut requests = Vec::new();
                for (home, after) in std::mem::take(&mut cursors) {
                    requests
                        .push(self.select(home, Selection { after, limit: Some(each), ..selection.clone() }));
                }
                for result in join_all(requests).await {
                    let (home, Response { statuses, has_more, .. }) = result?;
                    cursors
                        .extend(statuses.last().filter(|_| has_more).map(|last| (home, last.name.clone())));
                    for status in statuses {
                        if is_wanted(&status.name)
                            && self.api.may(Right::group(Operation::Describe, &status.name))
                        {
                            page.insert(status.name, status.definition);
                        }
                    }
                    self.api.end_step().await;
                }
                match page.keys().nth(limit.saturating_sub(1) as usize) {
                    Some(last) => cursors.retain(|(_, after)| after < last),
                    None => each = each.saturating_mul(2),
                }
            }
            let (mut queues, mut steps) = (Vec::new(), self.api.steps());
            for (name, definition) in page.into_iter().take(limit as usize) {
                steps.item().await;
                queues.push(self.shown_queue(&name, &definition));
            }
            Ok(queues)
        })
    }

    pub(super) async fn select(&self, home: i32, selection: Selection) -> Result<(i32, Response), Failed> {
        let response = timeout(DESCRIBE_WAIT, self.at_coordinator(request(home, selection))).await;
        Ok((home, response.map_err(|_| Refusal::LeaderNotReady)??))
    }

    /// The names of the queues that this broker coordinates and that have an annotation, for a handle of the broker itself.
    pub fn local_queues_with<'a>(&'a self, annotation: &'a str) -> Boxed<'a, Vec<String>> {
        Box::pin(async move {
            let mut names = Vec::new();
            for home in self.local_homes() {
                let selection = Selection { annotation: annotation.to_owned(), ..Selection::default() };
                let listed = self.coordinate_here(request(home, selection)).await.unwrap_or_default();
                names.extend(listed.statuses.into_iter().map(|status| status.name));
            }
            names
        })
    }
}

fn request(home: i32, selection: Selection) -> Request {
    Request { selection: Some(Box::new(selection)), ..Request::new("", Action::List(home)) }
}
