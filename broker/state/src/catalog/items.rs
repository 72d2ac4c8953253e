//! Requests for several topics: each topic has its own answer, in the order of the request.

use std::collections::{BTreeMap, BTreeSet};

use caudal_broker_base::refusal::Refusal;

use crate::command::Command;
use crate::limits::{COMMAND_BYTES_MAX, TOPICS_PER_REQUEST_MAX};
use crate::request::{Answered, Plan, Reply};

/// The outcome of one item of a request: its answer, or its part of the command.
pub(super) enum Item<Answer, Part> {
    Known(Result<Answer, Refusal>),
    Part(Part),
}

/// The items of a request by name, in its order.
pub(super) type Items<Answer, Part> = Vec<(String, Item<Answer, Part>)>;

impl<Answer, Part> From<Refusal> for Item<Answer, Part> {
    fn from(refusal: Refusal) -> Self {
        Item::Known(Err(refusal))
    }
}

/// Separates items with an answer from those that need a command.
pub(super) fn gather<Answer, Part>(
    items: Items<Answer, Part>,
    reply: impl Fn(Vec<(String, Result<Answer, Refusal>)>) -> Reply,
    command: impl Fn(Vec<Part>) -> Command,
) -> Plan {
    let (mut places, mut known, mut parts, mut waiting) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for (place, (name, item)) in items.into_iter().enumerate() {
        match item {
            Item::Known(result) => {
                places.push(place);
                known.push((name, result));
            }
            Item::Part(part) => {
                parts.push(part);
                waiting.push(name);
            }
        }
    }
    if parts.is_empty() {
        return Plan::Answer(reply(known));
    }
    let answered = Answered::new(places, reply(known));
    let command = command(parts);
    let bytes = command.encode().len();
    if bytes > COMMAND_BYTES_MAX {
        let refused = waiting.into_iter().map(|name| (name, Err(too_large(bytes)))).collect();
        return Plan::Answer(answered.complete(reply(refused)));
    }
    Plan::Propose { command, answered }
}

fn too_large(bytes: usize) -> Refusal {
    let why = format!(
        "the change needs {bytes} bytes, but the limit is {COMMAND_BYTES_MAX}: send fewer topics per request"
    );
    Refusal::InvalidArgument { field: "topics".to_owned(), why }
}

/// Refusals for names that occur more than once, since it is not clear which one counts.
pub(super) fn twice<'a>(names: impl Iterator<Item = &'a str>) -> BTreeMap<String, Refusal> {
    let mut seen = BTreeSet::new();
    let mut twice = BTreeMap::new();
    for name in names {
        if !seen.insert(name) && !twice.contains_key(name) {
            let why = format!("{:?} is listed more than once", cut(name));
            twice.insert(name.to_owned(), Refusal::InvalidArgument { field: "topics".to_owned(), why });
        }
    }
    twice
}

/// The refusal for each topic of a request that names too many.
pub(super) fn too_many(topics: usize) -> Option<Refusal> {
    (topics > TOPICS_PER_REQUEST_MAX).then(|| Refusal::InvalidArgument {
        field: "topics".to_owned(),
        why: format!(
            "the request lists {topics} topics, but the limit is {TOPICS_PER_REQUEST_MAX}: send several requests"
        ),
    })
}

/// The part of a client's text that a message repeats.
pub(super) fn cut(text: &str) -> String {
    text.chars().take(300).collect()
}
