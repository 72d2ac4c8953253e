//! The directory of an index: finds the runs that its files hold, names new files, and removes unused ones.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use caudal_broker_fs::Fs;

use crate::index::Settings;
use crate::run::Run;

const SUFFIX: &str = ".keys";

pub(crate) struct Directory {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    last_number: u64,
    /// The files that were kept when the others were last removed; `None` if there may be others.
    kept: Option<Vec<PathBuf>>,
}

impl Directory {
    /// Also returns consecutive runs, the first of which begins at or before `log_start`.
    pub(crate) fn open(settings: &Settings, log_start: i64) -> (Directory, Vec<Arc<Run>>) {
        let Settings { fs, directory: path, .. } = settings;
        let names = fs.list(path).unwrap_or_default();
        let numbers = names.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse::<u32>().ok());
        let last_number = numbers.max().map_or(0, u64::from);

        let description = settings.description();
        let readable = names.iter().filter_map(|name| Run::open(fs, path.join(name)).ok());
        let usable: Vec<_> =
            readable.filter(|run| run.summary.description == description).map(Arc::new).collect();

        // After a crash, the inputs of a merge may exist beside its result.
        let longest = |fits: &dyn Fn(&Run) -> bool| {
            usable.iter().filter(|run| fits(run)).max_by_key(|run| run.summary.end.offset).cloned()
        };
        let first = longest(&|run| run.summary.offsets().contains(&log_start));
        let next = |last: &Arc<Run>| {
            longest(&|run| run.summary.start == last.summary.end && run.summary.secret == last.summary.secret)
        };
        let runs = std::iter::successors(first, next).take(usable.len()).collect();
        (Directory { fs: Arc::clone(fs), path: path.clone(), last_number, kept: None }, runs)
    }

    /// The path for a new file.
    pub(crate) fn next_path(&mut self) -> io::Result<PathBuf> {
        self.fs.create_dir_all(&self.path)?;
        self.kept = None;
        self.last_number += 1;
        Ok(self.path.join(format!("{:010}{SUFFIX}", self.last_number)))
    }

    /// Removes every file that none of these runs has.
    pub(crate) fn keep_only<'a>(&mut self, runs: impl Iterator<Item = &'a Arc<Run>>) -> io::Result<()> {
        let used: Vec<&Path> = runs.filter_map(|run| Some(run.file()?.0)).collect();
        if self.kept.as_ref().is_some_and(|kept| *kept == used) {
            return Ok(());
        }

        for name in self.fs.list(&self.path).unwrap_or_default() {
            let path = self.path.join(name);
            if !used.contains(&path.as_path()) {
                self.fs.remove_file(&path)?;
            }
        }
        self.kept = Some(used.into_iter().map(Path::to_owned).collect());
        Ok(())
    }
}
