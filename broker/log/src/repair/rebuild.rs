//! Writes the new file of a damaged stretch.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;

use caudal_broker_base::ids::{Index, Offset, Term};
use caudal_broker_base::mark;

use super::Stretch;
use super::lost_entries::replacements;
use super::sources::Sources;
use crate::contents::Contents;
use crate::gather::Gather;
use crate::producers::{ProducerFold, ProducerFrame};
use crate::remains::Remains;
use crate::shared::Shared;
use crate::{Entry, FRAME_HEADER_BYTES, File, OffsetRange, OpenMode, Reader, Tip, paths};

/// How many bytes are collected for one write.
const WRITE_BYTES: u64 = 1024 * 1024;

/// The state of a repair.
#[derive(Debug)]
pub enum Progress {
    /// Nothing is wrong with the file.
    Whole,
    /// These entries are needed, including both ends. Continue with [`Rebuild::go_on`].
    Lacks(Box<Rebuild>, (Index, Index)),
    /// The new file is complete and durable. It can be installed.
    Built(Built),
    /// The file that was built from these entries does not hold what the log held.
    Differs(Box<Rebuild>),
}

/// A new file that can be installed.
#[derive(Debug)]
pub struct Built {
    pub(super) contents: Box<Contents>,
    /// Whether `contents` has the producers of earlier segments too, as an index file must.
    pub(super) has_all_producers: bool,
    /// The records that this repair has replaced with loss entries.
    pub lost: Vec<OffsetRange>,
}

/// A new file that is being written.
pub struct Rebuild {
    shared: Arc<Shared>,
    stretch: Stretch,
    sources: Sources,
    file: Option<Arc<dyn File>>,
    contents: Contents,
    has_all_producers: bool,
    gather: Gather,
    /// Entries after `contents` that no replica has, each with its term. Their replacements depend on the entry after them.
    unreplaced: Vec<(Index, Term)>,
    /// The first of the entries at the end of `contents` that came from other replicas, and that no local frame has confirmed.
    first_unconfirmed: Option<Index>,
    lost: Vec<OffsetRange>,
}

impl Reader {
    /// Looks at what is left of a stretch, and begins to rebuild it. `producers` are those before a stretch that begins at
    /// another replica's log start.
    ///
    /// # Errors
    /// The file system fails.
    pub fn repair(&self, stretch: Stretch, producers: Option<&[ProducerFrame]>) -> io::Result<Progress> {
        let shared = self.shared();
        let sources = Sources::open(shared, &stretch)?;
        // Only a new file ends a quarantine, even if the damage has disappeared.
        if !sources.are_damaged() && !stretch.is_quarantined {
            return Ok(Progress::Whole);
        }
        let producers = match producers {
            Some(frames) => Some(ProducerFold::of(frames)),
            None if stretch.is_quarantined => self.producers_before(&stretch),
            None => None,
        };
        let rebuild = Box::new(Rebuild {
            shared: Arc::clone(shared),
            stretch,
            file: None,
            has_all_producers: producers.is_some(),
            contents: Contents::empty(stretch.base, producers.unwrap_or_default()),
            gather: Gather::default(),
            sources,
            unreplaced: Vec::new(),
            first_unconfirmed: None,
            lost: Vec::new(),
        });
        // Nothing is written until another replica has sent what is missing here.
        match rebuild.sources.lacking() {
            Some(run) => Ok(Progress::Lacks(rebuild, run)),
            None => rebuild.go_on(None, &[]),
        }
    }

    /// `None` if the index file that has them cannot be read.
    fn producers_before(&self, stretch: &Stretch) -> Option<ProducerFold> {
        let shared = self.shared();
        let segments = shared.segments();
        match segments.sealed.iter().rfind(|sealed| sealed.header.sequence < stretch.sequence()) {
            Some(sealed) => Some(sealed.footer(&*shared.fs, &shared.dir)?.producers),
            None => self.first_producers(stretch.header.partition, stretch.header.generation),
        }
    }
}

impl Rebuild {
    /// Continues with consecutive entries of another replica. `prev` is the chain value before them.
    ///
    /// # Errors
    /// The file system fails; then nothing is left of the new file.
    pub fn go_on(mut self: Box<Self>, prev: Option<u32>, received: &[Entry]) -> io::Result<Progress> {
        let lacking = self.build(prev, received).map_err(|error| self.fail(error))?;
        if let Some(run) = lacking {
            return Ok(Progress::Lacks(self, run));
        }
        if !self.has_old_content() {
            return Ok(Progress::Differs(self));
        }
        self.finish().map_err(|error| self.fail(error))?;
        let Rebuild { contents, has_all_producers, lost, .. } = *self;
        Ok(Progress::Built(Built { contents: Box::new(contents), has_all_producers, lost }))
    }

    /// Continues with loss entries in place of the first needed ones. Only the successor of a recovery may do that.
    ///
    /// # Errors
    /// Like [`Rebuild::go_on`].
    pub fn give_up(mut self: Box<Self>, lost: Vec<(Index, Term)>) -> io::Result<Progress> {
        // The intact entries before them may not have been copied yet.
        let lacking = self.build(None, &[]).map_err(|error| self.fail(error))?;
        if lacking.map(|(first, _)| first) == lost.first().map(|(first, _)| *first) {
            self.unreplaced.extend(lost);
        }
        self.go_on(None, &[])
    }

    /// The first entry that no chain value of this log has confirmed. If loss entries follow it, none ever will.
    pub fn first_unconfirmed(&self) -> Index {
        self.first_unconfirmed.unwrap_or(self.contents.tip.index.next())
    }

    /// Makes the log report the offsets that the old file lacks. A read by index finds damaged entries, but not their records.
    pub fn note_lacking_offsets(&self) {
        let mut lacking = self.sources.lacking_offsets(&self.stretch);
        lacking.forget_before(self.shared.segments().log_start);
        self.shared.damage().add(&lacking);
    }

    /// The path of the new file, if there is one. It must be removed if the repair stops here.
    pub fn unfinished(&self) -> Option<PathBuf> {
        self.file.as_ref().map(|_| self.path())
    }

    /// Adds frames until the stretch is complete or an entry does not fit. Otherwise returns the entries that are needed next.
    fn build(
        &mut self,
        received_prev: Option<u32>,
        received: &[Entry],
    ) -> io::Result<Option<(Index, Index)>> {
        loop {
            let last = self.unreplaced.last().map_or(self.contents.tip.index, |(index, _)| *index);
            if last >= self.stretch.goal.index {
                self.replace_lost(self.stretch.goal, Term(u64::MAX))?;
                return Ok(None);
            }
            let next = last.next();
            let expected = self.unreplaced.is_empty().then_some(self.contents.tip.chain);
            let local = self.sources.entry(next, expected)?;
            let is_received = local.is_none();
            let (prev, entry) = match local {
                Some((prev, entry)) => (Some(prev), entry),
                None => match received.binary_search_by_key(&next, |entry| entry.index) {
                    Ok(at) => (received_prev.filter(|_| at == 0), received[at].clone()),
                    Err(_) => {
                        self.write()?;
                        return Ok(Some(self.sources.run_with(next)));
                    }
                },
            };
            if let Some(chain) = prev {
                // The time of this entry is not used: a leader may still replace it with an earlier one.
                let after = Tip { index: last, next_offset: entry.base_offset, chain, ..self.contents.tip };
                self.replace_lost(after, entry.term)?;
                if chain != self.contents.tip.chain {
                    return Ok(None);
                }
            }
            if !self.push(&entry)? {
                return Ok(None);
            }
            if is_received {
                self.confirm_received()?;
            } else {
                self.first_unconfirmed = None;
            }
        }
    }

    /// Looks in the old file for the chain value of the last entry, which another replica has sent.
    fn confirm_received(&mut self) -> io::Result<()> {
        let Tip { index, chain, .. } = self.contents.tip;
        let has_header = self.sources.header(index)?.is_some_and(|header| header.crc == chain);
        if has_header || self.sources.follows(chain, index.next())? {
            self.first_unconfirmed = None;
        } else {
            self.first_unconfirmed.get_or_insert(index);
        }
        Ok(())
    }

    /// Adds the frame of an entry. Returns `false` if it cannot follow the last one.
    fn push(&mut self, entry: &Entry) -> io::Result<bool> {
        let header = self.gather.push(entry, self.contents.tip.chain);
        if !self.contents.tip.is_followed_by(&header) {
            return Ok(false);
        }
        self.contents.push(&header, &entry.payload);
        if self.gather.bytes() >= WRITE_BYTES {
            self.write()?;
        }
        Ok(true)
    }

    /// Adds the replacements for the lost entries, if there are any. The last of them ended at `after`, and had at most `term_max`.
    fn replace_lost(&mut self, mut after: Tip, term_max: Term) -> io::Result<()> {
        if self.unreplaced.is_empty() {
            return Ok(());
        }
        mark!("repair: loss entries replace entries that no replica has");
        let mut remains = Remains::Unknown;
        // An intact header tells lost records from a gap in the offsets after them.
        if let Some(header) = self.sources.header(after.index)?.filter(|header| header.crc == after.chain) {
            after = Tip::of(&header);
            if self.unreplaced.len() == 1 {
                remains = Remains::of(&header, self.sources.damaged_payload(&header)?);
            }
        }
        let before = self.contents.tip;
        let mut lost = std::mem::take(&mut self.unreplaced);
        let mut term_min = before.term;
        for (_, term) in &mut lost {
            // The terms of entries without a header are assumed, and must fit between those of their neighbours.
            *term = term_min.max(term_max.min(*term));
            term_min = *term;
        }
        self.first_unconfirmed = None;
        for entry in replacements(before, after, lost, remains) {
            if !self.push(&entry)? {
                break;
            }
        }
        if after.next_offset > before.next_offset {
            self.lost.push(OffsetRange { first: before.next_offset, last: Offset(after.next_offset.0 - 1) });
        }
        Ok(())
    }

    /// Whether the new file holds what the log held. The last chain value depends on every frame.
    fn has_old_content(&self) -> bool {
        let (tip, goal) = (self.contents.tip, self.stretch.goal);
        // If the last frame was missing, the goal has the offset of the frame after it, which may follow a gap.
        (tip.index, tip.chain) == (goal.index, goal.chain) && tip.next_offset <= goal.next_offset
    }

    fn path(&self) -> PathBuf {
        paths::unfinished(&paths::segment_path(&self.shared.dir, self.stretch.sequence()))
    }

    fn write(&mut self) -> io::Result<()> {
        let file = match &self.file {
            Some(file) => Arc::clone(file),
            None => {
                let path = self.path();
                if self.shared.fs.exists(&path)? {
                    self.shared.fs.remove_file(&path)?;
                }
                let file = self.shared.fs.open(&path, OpenMode::CreateNew)?;
                self.file = Some(Arc::clone(&file));
                file.write_at(&[IoSlice::new(&self.stretch.header.to_block())], 0)?;
                file
            }
        };
        file.write_at(&self.gather.slices(), self.contents.end - self.gather.bytes())?;
        self.gather.clear();
        Ok(())
    }

    fn finish(&mut self) -> io::Result<()> {
        self.write()?;
        let Some(file) = &self.file else { return Ok(()) };
        file.allocate(self.contents.end + FRAME_HEADER_BYTES as u64)?;
        file.sync()
    }

    fn fail(&self, error: io::Error) -> io::Error {
        if let Some(path) = self.unfinished() {
            // The next attempt would remove the file anyway.
            let _ = self.shared.fs.remove_file(&path);
        }
        error
    }
}

impl std::fmt::Debug for Rebuild {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rebuild").field("stretch", &self.stretch).finish_non_exhaustive()
    }
}
