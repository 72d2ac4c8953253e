//! Commits what a writer has buffered.

use std::collections::HashSet;

use super::counts::Difference;
use super::{Buffer, KeyState, Outcome, Writer, append};
use crate::commit::{Draft, NewFile, Update};
use crate::dead_letters::{retried_property, stage};
use crate::error::Error;
use crate::limits::GAPS_MAX;
use crate::origins;
use crate::unfit::Unfit;
use crate::version::{GAPS, Progress};

/// The files of a commit, apart from those in its draft.
#[derive(Default)]
struct Written {
    dead_letters: Option<NewFile>,
    retried: Option<NewFile>,
    /// The data files that its position deletes refer to.
    targets: HashSet<String>,
    unfit: Difference,
}

impl Writer {
    /// Commits the buffered rows and the offsets of their partitions. Nothing is written if no offset has advanced.
    ///
    /// # Errors
    /// Errors of the store. The outcome is then unknown: if the commit has succeeded, the next call returns [`Outcome::Stale`].
    pub async fn commit(&mut self) -> Result<Outcome, Error> {
        self.table.refresh().await?;
        self.recount().await?;
        loop {
            if self.is_stale() {
                return Ok(Outcome::Stale);
            }
            if !self.has_progress() {
                return Ok(Outcome::Committed);
            }
            self.repartition().await?;
            let mut draft = Draft::new(&self.table)?;
            let mut written = Written::default();
            match self.write_files(&mut draft, &mut written).await {
                Ok(()) if self.commit_files(&mut draft, &written).await? => break,
                Ok(()) => {}
                Err(error) => self.table.recover(error).await?,
            }
            draft.added.extend(written.dead_letters.into_iter().chain(written.retried));
            draft.discard(&self.table).await;
        }
        self.rewrites += u64::from(self.retried.take().is_some());
        self.pass = self.committed_pass();
        self.activity.commits += 1;
        for buffer in self.buffers.values_mut() {
            self.activity.records += buffer.records;
            self.activity.rest_rows += buffer.rest_rows;
            self.activity.dead_letters +=
                buffer.dead_letters.iter().map(|batch| batch.num_rows() as u64).sum::<u64>();
            *buffer = Buffer::at(buffer.next);
        }
        self.errors.deliver(&self.table).await?;
        Ok(Outcome::Committed)
    }

    /// Applies the requested partitioning as soon as there are rows, whose records have created its column.
    async fn repartition(&mut self) -> Result<(), Error> {
        let has_rows =
            self.buffers.values().flat_map(|buffer| &buffer.chunks).any(|chunk| chunk.batch.num_rows() > 0);
        if let Some(partition_by) = self.partition_by.as_ref().filter(|_| has_rows) {
            partition_by.layout(self.table.schema(), self.is_keyed)?.make_default(&mut self.table).await?;
            self.partition_by = None;
        }
        Ok(())
    }

    async fn write_files(&mut self, draft: &mut Draft, written: &mut Written) -> Result<(), Error> {
        if self.is_keyed {
            self.trim_caches();
            written.targets = self.write_upserts(draft).await?;
        } else {
            let chunks = self.buffers.values().flat_map(|buffer| &buffer.chunks);
            let batches: Vec<_> = chunks.map(|chunk| chunk.batch.clone()).collect();
            append::write(&mut self.table, &batches, draft).await?;
        }
        written.unfit = self.count_draft(draft).await?;
        let letters = self.buffers.values().flat_map(|buffer| buffer.dead_letters.iter().cloned()).collect();
        written.dead_letters = stage(&self.table, letters).await?.pop();
        if let Some(records) = &self.retried {
            written.retried = stage(&self.table, vec![records.clone()]).await?.pop();
        }
        self.table.refresh().await
    }

    /// Tries to commit the files for as long as they are valid. Returns whether that has succeeded.
    async fn commit_files(&mut self, draft: &mut Draft, written: &Written) -> Result<bool, Error> {
        loop {
            let live_targets = self.table.files().filter(|file| written.targets.contains(&file.url)).count();
            if self.is_stale() || !draft.is_valid(&self.table)? || live_targets < written.targets.len() {
                return Ok(false);
            }
            let mut progress = self.progress().clone();
            if written.retried.is_some() {
                progress.rewrites += 1;
            } else {
                progress.offsets.extend(self.positions());
            }
            let mut update = self.update(progress, self.buffers.values().flat_map(|buffer| &buffer.gaps))?;
            update.properties.extend([self.errors.property(&self.table, written.dead_letters.as_ref())?]);
            if let Some(file) = &written.retried {
                update.properties.extend([retried_property(&self.table, file)?]);
            }
            update.properties.extend(self.committed_pass().as_ref().map(KeyState::property).transpose()?);
            update.unfit = Some(self.version().unfit().map(|counts| written.unfit.apply(Unfit(counts))));
            if draft.try_commit(&mut self.table, update).await? {
                return Ok(true);
            }
            self.activity.conflicts += 1;
        }
    }

    pub(super) fn update<'a>(
        &self,
        progress: Progress,
        new_gaps: impl Iterator<Item = &'a String>,
    ) -> Result<Update, Error> {
        let mut last = self.last_records()?;
        last.extend(self.buffers.iter().filter_map(|(&partition, buffer)| Some((partition, buffer.last?))));
        let last = last.into_values().map(|last| (last, progress.offset(last.partition)));
        let last: Vec<_> = last.filter(|(last, next)| last.offset < *next).collect();
        let last = origins::property(&progress.topic_id, &last)?;
        let mut update = Update::new(progress);
        update.properties.extend([last]);
        let mut gaps = self.version().gaps();
        gaps.extend(new_gaps.cloned());
        if !gaps.is_empty() {
            let recent = &gaps[gaps.len().saturating_sub(GAPS_MAX)..];
            update.properties.insert(GAPS.to_owned(), serde_json::to_string(recent)?);
        }
        Ok(update)
    }

    /// Tries to replace the table's progress, for a topic that has changed while the table did not follow it, and records `gap`.
    /// Releases all partitions. If another writer has committed first, nothing is changed: check [`Writer::progress`].
    ///
    /// # Errors
    /// Errors of the store.
    pub async fn adopt(&mut self, progress: Progress, gap: Option<String>) -> Result<(), Error> {
        self.buffers.clear();
        let update = self.update(progress, gap.iter())?;
        Draft::new(&self.table)?.try_commit(&mut self.table, update).await?;
        self.topic_id = self.progress().topic_id.clone();
        Ok(())
    }
}
