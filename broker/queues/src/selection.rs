//! Lists a part of the queues, without their progress.

use std::ops::Bound::{Included, Unbounded};

use crate::{Definition, Queues, Response, Selection, Status};

impl Selection {
    pub fn matches(&self, name: &str, definition: &Definition) -> bool {
        name > self.after.as_str()
            && name.starts_with(&self.prefix)
            && name.ends_with(&self.suffix)
            && self.topic.is_none_or(|id| definition.topic(id).is_some())
            && (self.annotation.is_empty() || definition.annotations.contains_key(&self.annotation))
    }
}

impl Queues {
    pub(crate) fn select(&self, selection: &Selection) -> Response {
        let first = selection.prefix.as_str().max(selection.after.as_str());
        let mut selected = self
            .queues
            .range::<str, _>((Included(first), Unbounded))
            .take_while(|(name, _)| name.starts_with(&selection.prefix))
            .filter(|(name, queue)| selection.matches(name, &queue.definition));
        let page = selected.by_ref().take(selection.limit.unwrap_or(u32::MAX) as usize);
        let statuses = page
            .map(|(name, queue)| Status {
                name: name.clone(),
                definition: queue.definition.clone(),
                ..Status::default()
            })
            .collect();
        Response { statuses, has_more: selected.next().is_some(), ..Response::default() }
    }
}
