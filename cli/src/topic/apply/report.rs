//! Shows a plan and its result, in the same form for topics, queues and the ACLs of users.

use std::collections::BTreeMap;

use caudal_client::Error;
use caudal_display::units::with_unit;
use serde::Serialize;

use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure, code_of, one_line};
use crate::table::Table;
use crate::tally::ErrorDocument;
use crate::topic::file::queue::key_of;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Topic,
    Queue,
    User,
}

impl Kind {
    const ALL: [Kind; 3] = [Kind::Topic, Kind::Queue, Kind::User];

    pub(super) fn noun(self) -> &'static str {
        match self {
            Kind::Topic => "topic",
            Kind::Queue => "queue",
            Kind::User => "user",
        }
    }
}

/// The first error of each item that is not as declared afterwards.
pub(super) type StepErrors = BTreeMap<(Kind, String), Error>;

/// What happens to one topic, one queue, or the ACLs of one user.
#[derive(Serialize)]
pub(super) struct Item {
    #[serde(skip)]
    pub(super) kind: Kind,
    pub(super) name: String,
    action: &'static str,
    steps: Vec<Step>,
    pub(super) warnings: Vec<String>,
    error: Option<ErrorDocument>,
}

impl Item {
    pub(super) fn new(kind: Kind, name: &str, is_new: bool, steps: Vec<Step>) -> Item {
        let action = match (is_new, steps.is_empty()) {
            (true, _) => "create",
            (false, false) => "change",
            (false, true) => "none",
        };
        Item { kind, name: name.to_owned(), action, steps, warnings: Vec::new(), error: None }
    }

    pub(super) fn differs(&self) -> bool {
        self.action != "none"
    }

    pub(super) fn id(&self) -> (Kind, String) {
        (self.kind, self.name.clone())
    }
}

#[derive(Clone, Serialize)]
pub(super) struct Step {
    action: &'static str,
    key: String,
    before: Option<String>,
    after: String,
}

impl Step {
    pub(super) fn new(action: &'static str, key: &str, before: Option<&str>, after: &str) -> Step {
        Step { action, key: key.to_owned(), before: before.map(str::to_owned), after: after.to_owned() }
    }
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    topics: Vec<&'a Item>,
    queues: Vec<&'a Item>,
    acls: Vec<&'a Item>,
}

pub(super) fn print_json(
    context: &Context,
    items: &mut [Item],
    errors: &StepErrors,
    dry_run: bool,
) -> Result<(), Failure> {
    for item in items.iter_mut() {
        item.error = errors.get(&item.id()).map(ErrorDocument::new);
    }

    let [topics, queues, acls] =
        Kind::ALL.map(|kind| items.iter().filter(|item| item.kind == kind).collect());
    context.print_json(&Document { dry_run, topics, queues, acls })
}

/// Prints one table for each kind that has steps.
pub(super) fn print_plan(context: &Context, items: &[Item]) -> Result<(), Failure> {
    let differing: Vec<&Item> = items.iter().filter(|item| item.differs()).collect();
    for (index, of_kind) in differing.chunk_by(|left, right| left.kind == right.kind).enumerate() {
        let mut table = Table::new(&[of_kind[0].kind.noun(), "action", "key", "before", "after"]);
        for item in of_kind {
            for Step { action, key, before, after } in &item.steps {
                let shown =
                    |value: &str| if value.is_empty() { "-".to_owned() } else { with_unit(key, value) };
                let before = shown(before.as_deref().unwrap_or_default());
                table.row([
                    item.name.clone(),
                    (*action).to_owned(),
                    key_of(key).to_owned(),
                    before,
                    shown(after),
                ]);
            }
        }

        if index > 0 {
            print(b"\n")?;
        }
        context.print_table(&table)?;
    }

    let [new, changed, unchanged] =
        ["create", "change", "none"].map(|action| items.iter().filter(|item| item.action == action).count());
    print(format!("plan: {new} to create, {changed} to change, {unchanged} unchanged\n").as_bytes())
}

/// Such as `2 topics, 1 queue and the ACLs of 1 user`; `None` for no items.
pub(super) fn count<'a>(items: impl Iterator<Item = &'a Item> + Clone) -> Option<String> {
    let mut parts = Vec::new();
    for kind in Kind::ALL {
        let number = items.clone().filter(|item| item.kind == kind).count();
        if number > 0 {
            let prefix = if kind == Kind::User { "the ACLs of " } else { "" };
            parts.push(format!("{prefix}{}", counted(number as u64, kind.noun())));
        }
    }

    let last = parts.pop()?;
    Some(if parts.is_empty() { last } else { format!("{} and {last}", parts.join(", ")) })
}

/// Prints each error once, with the items that it has stopped.
pub(super) fn finish(items: &[Item], errors: &StepErrors) -> Result<(), Failure> {
    let Some(first) = errors.values().next() else { return Ok(()) };
    let mut by_message: BTreeMap<String, Vec<&(Kind, String)>> = BTreeMap::new();
    for (id, error) in errors {
        by_message.entry(one_line(&error.to_string())).or_default().push(id);
    }
    for (message, ids) in by_message {
        let (kind, name) = ids[0];
        let others = if ids.len() > 1 { format!(" and {} more", ids.len() - 1) } else { String::new() };
        tell(&format!("error: {} {name}{others}: {message}", kind.noun()));
    }

    let differing = items.iter().filter(|item| item.differs());
    let code = if errors.len() < differing.clone().count() { Code::Partly } else { code_of(first) };
    let message = format!(
        "{} of {} may still differ from the file: run the command again",
        errors.len(),
        count(differing).unwrap_or_default()
    );
    Err(Failure::new(code, message))
}
