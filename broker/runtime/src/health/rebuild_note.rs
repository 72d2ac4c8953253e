//! Tells operators that the control partition was rebuilt.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_log::{Fs, paths};
use caudal_broker_shard::control_rebuild::OPERATOR_NOTE;

use crate::limits::DISK_LOOK_MS;
use crate::views::Views;
use crate::views::problems::ProblemKind;

/// Reports the rebuild as a problem for as long as the note for operators exists.
pub async fn watch(root: PathBuf, fs: Arc<dyn Fs>, views: Arc<Views>) {
    let note = paths::rebuilt_path(&root);
    loop {
        let (fs, file) = (Arc::clone(&fs), note.clone());
        // This takes long if the disk does.
        let there = tokio::task::spawn_blocking(move || fs.exists(&file).unwrap_or(false)).await;
        let text = there.unwrap_or(false).then(|| OPERATOR_NOTE.to_owned());
        views.problems.note(ProblemKind::ControlRebuilt, &note.display().to_string(), text);
        tokio::time::sleep(Duration::from_millis(DISK_LOOK_MS)).await;
    }
}
