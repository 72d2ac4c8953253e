//! What `caudal remote recover` prints.

use caudal_client::administration::storage::{RemotePreview, RemoteVerification};
use serde::Serialize;

use super::show_offsets;
use super::verify::Damage;
use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Failure, one_line};
use crate::table::Table;
use crate::tally::ErrorDocument;
use crate::values::show_size;

#[derive(Default, Serialize)]
pub(super) struct Report {
    pub(super) dry_run: bool,
    pub(super) verify: bool,
    pub(super) topics: Vec<Topic>,
    /// The number of schemas in the store.
    pub(super) schemas: usize,
    pub(super) warnings: Vec<String>,
}

#[derive(Default, Serialize)]
pub(super) struct Topic {
    pub(super) name: String,
    pub(super) topic_id: String,
    pub(super) replicas: Option<i32>,
    pub(super) existed: bool,
    pub(super) partitions: Vec<Partition>,
    pub(super) error: Option<ErrorDocument>,
}

#[derive(Serialize)]
pub(super) struct Partition {
    pub(super) partition: i32,
    pub(super) log_start: i64,
    /// The first offset that was not recovered.
    pub(super) end_offset: i64,
    #[serde(flatten)]
    pub(super) preview: Option<Preview>,
}

/// What only a dry run reports.
#[derive(Serialize)]
pub(super) struct Preview {
    /// Retention would delete the offsets below this one at once.
    retained_start: i64,
    objects: u64,
    bytes: u64,
    damage: Vec<Damage>,
    problem: Option<String>,
}

impl Partition {
    pub(super) fn previewed(partition: i32, found: RemotePreview) -> Partition {
        let RemotePreview { contents, retained_start, problem, .. } = found;
        let RemoteVerification { offsets, objects, bytes, damage, .. } = contents;
        let damage = damage.into_iter().map(Damage::new).collect();
        let preview = Some(Preview { retained_start, objects, bytes, damage, problem });
        Partition { partition, log_start: offsets.start, end_offset: offsets.end, preview }
    }

    fn problems(&self, topic: &str) -> Vec<String> {
        let Some(Preview { damage, problem, .. }) = &self.preview else { return Vec::new() };
        let place = format!("{topic}:{}", self.partition);
        let problem = problem.iter().map(|problem| format!("{place}: {problem}"));
        damage.iter().map(|damage| damage.describe(&place)).chain(problem).collect()
    }
}

impl Report {
    /// What a dry run has found to be missing or damaged.
    pub(super) fn problems(&self) -> Vec<String> {
        let of =
            |topic: &Topic| Vec::from_iter(topic.partitions.iter().flat_map(|it| it.problems(&topic.name)));
        self.topics.iter().flat_map(of).collect()
    }

    pub(super) fn print_warnings(&self) {
        self.warnings.iter().for_each(|warning| tell(&format!("warning: {}", one_line(warning))));
    }

    pub(super) fn print(&self, context: &Context) -> Result<(), Failure> {
        if context.json { context.print_json(self) } else { context.print_table(&self.table()) }?;
        self.print_warnings();
        self.problems().iter().for_each(|problem| tell(&format!("error: {}", one_line(problem))));
        if self.schemas > 0 {
            let verb = if self.dry_run { "would recover" } else { "recovered" };
            context.note(&format!("{verb} {}", counted(self.schemas as u64, "schema")));
        }
        let expires = |it: &Partition| it.preview.as_ref().is_some_and(|of| of.retained_start > it.log_start);
        if self.topics.iter().flat_map(|topic| &topic.partitions).any(expires) {
            context.note("retention would delete records at once; to keep them, pass -c retention.ms=-1 -c retention.bytes=-1");
        }
        if !self.dry_run && self.topics.iter().any(|topic| !topic.existed && !topic.partitions.is_empty()) {
            context.note(
                "records that had not been uploaded are lost, and `caudal remote verify` checks the others; the store has \
                 no groups, queues or users: restore them with `caudal backup restore`",
            );
        }
        Ok(())
    }

    fn table(&self) -> Table {
        // Of the columns after the offsets, a dry run has one, and a verification has all.
        let details = usize::from(self.dry_run) + 2 * usize::from(self.verify);
        let columns = ["topic", "replicas", "recovered offsets", "deleted by retention", "objects", "size"];
        let mut table = Table::new(&[&columns[..3 + details], &["result"]].concat());
        table = table.right(if self.verify { &[1, 4, 5] } else { &[1] });
        for topic in &self.topics {
            let result = match &topic.error {
                Some(error) => error.status(),
                None if topic.existed => "already in this cluster",
                None if self.dry_run => "would be recovered",
                None => "recovered",
            };
            let replicas = topic.replicas.map_or("-".to_owned(), |count| count.to_string());
            let mut row = |name, cells: Vec<String>, result: &str| {
                let cells = cells.into_iter().chain(std::iter::repeat("-".to_owned())).take(1 + details);
                table.row([name, replicas.clone()].into_iter().chain(cells).chain([result.to_owned()]));
            };
            if topic.partitions.is_empty() {
                row(topic.name.clone(), Vec::new(), result);
            }
            for it in &topic.partitions {
                let mut cells = vec![show_offsets(it.log_start, it.end_offset)];
                if let Some(Preview { retained_start, objects, bytes, .. }) = it.preview {
                    cells.extend([
                        show_offsets(it.log_start, retained_start),
                        objects.to_string(),
                        show_size(bytes),
                    ]);
                }
                let result = if it.problems(&topic.name).is_empty() { result } else { "damaged" };
                row(format!("{}:{}", topic.name, it.partition), cells, result);
            }
        }
        table
    }
}
