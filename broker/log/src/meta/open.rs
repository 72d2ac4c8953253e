//! Opens a meta log: syncs it, reads the disk, takes the newest complete file, and removes the torn tail.

use caudal_broker_base::mark;

use super::record::Stop;
use super::seen::{self, SyncedMark, SyncedMarkFile};
use super::*;
use crate::aside::set_aside;
use crate::pages::{self, From, Pages};

/// How many bytes are checked at a time for the remains of a torn tail.
const ZEROING_STEP: usize = 4096;

/// Creates a new meta log in place of a lost one, with a record for each existing log. The old files are set aside.
pub(super) fn begin_anew(fs: Arc<dyn Fs>, root: &Path, alone: bool) -> Result<MetaLog, Error> {
    let io = |source| Error::Io { file: root.to_owned(), source };
    let records = orphans::records(&*fs, root, alone).map_err(io)?;
    // Until the new records are written, this mark says that records are missing.
    let mark = seen::read(&*fs, root).unwrap_or_default();
    let mark = SyncedMark { next_record: mark.next_record.max(2), has_remote_voters: !alone };
    let told = SyncedMarkFile::open(&*fs, root, mark).and_then(|mut synced_mark| {
        synced_mark.synced(mark.next_record)?;
        synced_mark.sync()
    });
    told.map_err(io)?;
    for path in [1, 2].map(|sequence| paths::meta_path(root, sequence)) {
        if fs.exists(&path).map_err(io)? {
            set_aside(&*fs, &path, "this meta log has lost records").map_err(io)?;
        }
    }
    let mut log = create(fs, root, META_REWRITE_BYTES, mark)?;
    (log.partitions, log.next_record) = (records, mark.next_record);
    log.guarded(MetaLog::rewrite).and_then(|()| log.synced_mark.synced(log.next_record)).map_err(io)?;
    Ok(log)
}

pub(super) fn open(fs: Arc<dyn Fs>, root: &Path, rewrite_bytes: u64) -> Result<MetaLog, Error> {
    let mark = seen::read(&*fs, root).unwrap_or_default();
    let at = |file: &Path, source| Error::Io { file: file.to_owned(), source };
    let (a, b) = (Side::read(&*fs, root, 1)?, Side::read(&*fs, root, 2)?);
    let verified = a.verified && b.verified;
    if a.is_free() && b.is_free() {
        if mark.next_record > 1 || fs.exists(&paths::topics_dir(root)).map_err(|e| at(root, e))? {
            seen::keep(&*fs, root).map_err(|e| at(root, e))?;
            mark!("meta log: both files are missing");
            return Err(Error::Missing { root: root.to_owned() });
        }
        [a, b].iter().try_for_each(|side| side.free(&*fs, root)).map_err(|e| at(root, e))?;
        return create(fs, root, rewrite_bytes, mark);
    }
    fs.sync_dir(root).map_err(|e| at(root, e))?;
    let (newest, other) = pick(a, b)?;
    if let State::Whole(_, scan) = &newest.state {
        let why = match () {
            () if scan.next < mark.next_record => Some("synced records are missing after that position"),
            () if orphans::any(&*fs, root, &scan.partitions).map_err(|e| at(root, e))? => {
                Some("a log that holds entries has no record")
            }
            () => None,
        };
        if let Some(why) = why {
            mark!("meta log: synced records are missing");
            seen::keep(&*fs, root).map_err(|e| at(root, e))?;
            return Err(Error::Damaged { file: newest.path, position: scan.end, why });
        }
    }
    other.free(&*fs, root).map_err(|e| at(&other.path, e))?;
    let Side { path, file: Some(file), bytes, unreadable, state: State::Whole(header, scan), .. } = newest
    else {
        return Err(Error::Missing { root: root.to_owned() });
    };
    let tail = bytes.get(scan.end as usize..).unwrap_or_default();
    let previous_exceptions = clean_stop::decode(tail, scan.chain);
    let cut = cut(&*file, &bytes, scan.end).and_then(|()| pages::clear(&*file, &unreadable, scan.end));
    cut.map_err(|e| at(&path, e))?;
    let room = rewrite_bytes + ROOM_AHEAD;
    if prepare_spare(&*fs, &other.path, room).map_err(|e| at(&other.path, e))? {
        fs.sync_dir(root).map_err(|e| at(root, e))?;
    }
    let room = take_room(&*file, room, bytes.len() as u64).map_err(|e| at(&path, e))?;
    let synced_mark = synced_mark(&*fs, root, mark, &scan.partitions, scan.next)?;
    Ok(MetaLog {
        fs,
        root: root.to_owned(),
        rewrite_bytes,
        partitions: scan.partitions,
        file,
        header,
        end: scan.end,
        synced: scan.end,
        room,
        limit: rewrite_bytes,
        chain: scan.chain,
        next_record: scan.next,
        synced_mark,
        closed: BTreeSet::new(),
        previous_exceptions,
        verified,
        failed: false,
        waits: || false,
    })
}

/// Notes, in a file beside the meta log, that every record below this number is synced.
fn synced_mark(
    fs: &dyn Fs,
    root: &Path,
    mut mark: SyncedMark,
    partitions: &BTreeMap<PartitionId, PartitionMeta>,
    next_record: u64,
) -> Result<SyncedMarkFile, Error> {
    partitions.values().for_each(|meta| mark.note(meta));
    let written = SyncedMarkFile::open(fs, root, mark).and_then(|mut synced_mark| {
        synced_mark.synced(next_record)?;
        Ok(synced_mark)
    });
    written.map_err(|source| Error::Io { file: paths::meta_seen_path(root), source })
}

/// Creates both files and reserves their space; the first gets a header.
fn create(fs: Arc<dyn Fs>, root: &Path, rewrite_bytes: u64, mark: SyncedMark) -> Result<MetaLog, Error> {
    let header = Header { sequence: 1, first_record: 1, live_bytes: 0 };
    let (head, chain) = header.encode();
    let room = rewrite_bytes + ROOM_AHEAD;
    let path = paths::meta_path(root, 1);
    let made = open_or_create(&*fs, &path).and_then(|file| {
        file.allocate(room)?;
        file.write_at(&[IoSlice::new(&head)], 0)?;
        file.sync()?;
        Ok(file)
    });
    let file = made.map_err(|source| Error::Io { file: path, source })?;
    let spare = paths::meta_path(root, 2);
    prepare_spare(&*fs, &spare, room).map_err(|source| Error::Io { file: spare, source })?;
    fs.sync_dir(root).map_err(|source| Error::Io { file: root.to_owned(), source })?;
    let end = HEADER_BYTES as u64;
    let synced_mark = synced_mark(&*fs, root, mark, &BTreeMap::new(), mark.next_record.max(1))?;
    Ok(MetaLog {
        fs,
        root: root.to_owned(),
        rewrite_bytes,
        partitions: BTreeMap::new(),
        file,
        header,
        end,
        synced: end,
        room,
        limit: rewrite_bytes,
        chain,
        next_record: 1,
        synced_mark,
        closed: BTreeSet::new(),
        previous_exceptions: None,
        verified: true,
        failed: false,
        waits: || false,
    })
}

/// One of the two files, as the disk has it.
struct Side {
    path: PathBuf,
    file: Option<Arc<dyn File>>,
    bytes: Vec<u8>,
    /// Blocks that the disk cannot read; they count as zeros.
    unreadable: Vec<u64>,
    verified: bool,
    state: State,
}

enum State {
    /// Missing or cleared, or the disk cannot read its header.
    Free,
    /// Everything that was written together with its header is there.
    Whole(Header, Scan),
    /// Something of that is missing or damaged.
    Unusable(Stop),
}

impl Side {
    fn read(fs: &dyn Fs, root: &Path, sequence: u64) -> Result<Side, Error> {
        let path = paths::meta_path(root, sequence);
        let (bytes, unreadable) = (Vec::new(), Vec::new());
        let mut side = Side { path, file: None, bytes, unreadable, verified: true, state: State::Free };
        match fs.open(&side.path, OpenMode::ReadWrite) {
            Ok(file) => side.load(file).map_err(|source| Error::Io { file: side.path.clone(), source })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(side),
            Err(source) => return Err(Error::Io { file: side.path, source }),
        }
        side.judge(sequence)?;
        let put_right = if side.ends_cleanly() { Vec::new() } else { mend::put_right(&mut side.bytes) };
        if let Some(file) = side.file.as_ref().filter(|_| !put_right.is_empty()) {
            mark!("meta log: a flipped bit is corrected");
            let write = |at: &usize| file.write_at(&[IoSlice::new(&side.bytes[*at..=*at])], *at as u64);
            let written = put_right.iter().try_for_each(write).and_then(|()| file.sync());
            written.map_err(|source| Error::Io { file: side.path.clone(), source })?;
            side.judge(sequence)?;
        }
        Ok(side)
    }

    /// Finds out what state the file is in.
    fn judge(&mut self, sequence: u64) -> Result<(), Error> {
        self.state = match Header::find(&self.bytes) {
            HeaderCheck::Empty => State::Free,
            HeaderCheck::Broken => State::Unusable(Stop { position: 0, why: "the file's header is corrupt" }),
            HeaderCheck::Version(found) => return Err(Error::Version { file: self.path.clone(), found }),
            HeaderCheck::Valid(header, _) if header.sequence % 2 != sequence % 2 => State::Unusable(Stop {
                position: 0,
                why: "the file has the header of the other meta log file",
            }),
            HeaderCheck::Valid(header, sum) => match record::scan(&self.bytes, &header, sum) {
                Ok(scan) if scan.end >= HEADER_BYTES as u64 + header.live_bytes => State::Whole(header, scan),
                Ok(scan) => State::Unusable(Stop { position: scan.end, why: "a record is corrupt" }),
                Err(stop) => State::Unusable(stop),
            },
        };
        Ok(())
    }

    /// Whether only zeros follow the records.
    fn ends_cleanly(&self) -> bool {
        match &self.state {
            State::Free => true,
            State::Whole(_, scan) => self.bytes.get(scan.end as usize..).is_none_or(record::is_zero),
            State::Unusable(_) => false,
        }
    }

    /// Syncs the file and reads it from the disk; of a free file, only the header.
    fn load(&mut self, file: Arc<dyn File>) -> io::Result<()> {
        pages::sync_anew(&*file)?;
        let length = file.len()?;
        if length > FILE_BYTES_MAX {
            return Err(io::Error::other(format!(
                "{length} bytes exceed the maximum size of a meta log ({FILE_BYTES_MAX})"
            )));
        }
        let mut pages = Pages::new(Arc::clone(&file), From::Disk)?;
        self.bytes = pages.head(HEADER_BYTES)?;
        if Header::find(&self.bytes) != HeaderCheck::Empty {
            self.bytes = pages.get(0, length as usize)?.to_vec();
        }
        (self.unreadable, self.verified) = (pages.unreadable().to_vec(), pages.verified());
        self.file = Some(file);
        Ok(())
    }

    /// Clears the header of the file that is not used.
    fn free(&self, fs: &dyn Fs, root: &Path) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        if self.unreadable.is_empty() {
            return clear_header(&**file);
        }
        mark!("meta log: an unreadable spare file is deleted");
        // Bytes that cannot be read now may be readable after the next start of the machine, and their header may be newer.
        fs.remove_file(&self.path)?;
        fs.sync_dir(root)
    }

    fn is_free(&self) -> bool {
        matches!(self.state, State::Free)
    }

    fn sequence(&self) -> Option<u64> {
        match &self.state {
            State::Whole(header, _) => Some(header.sequence),
            State::Free | State::Unusable(_) => None,
        }
    }
}

/// The file to use, and the other one.
///
/// If both are complete, a rewrite was interrupted before it cleared the old file. Before that, the new file takes no record
/// that the old one lacks. So the newest complete file has everything.
fn pick(a: Side, b: Side) -> Result<(Side, Side), Error> {
    let (first, second) = if a.sequence() > b.sequence() { (a, b) } else { (b, a) };
    if first.sequence().is_some() {
        if !second.is_free() {
            mark!("meta log: a rewrite was interrupted");
        }
        return Ok((first, second));
    }
    mark!("meta log: neither file is usable");
    let broken = if first.is_free() { second } else { first };
    let State::Unusable(Stop { position, why }) = broken.state else {
        return Err(Error::Missing { root: broken.path });
    };
    Err(Error::Damaged { file: broken.path, position, why })
}

/// Writes zeros over everything after the records, and syncs.
fn cut(file: &dyn File, bytes: &[u8], end: u64) -> io::Result<()> {
    let mut at = end as usize;
    let mut cleared = false;
    while at < bytes.len() {
        let step = &bytes[at..bytes.len().min(at + ZEROING_STEP)];
        if !record::is_zero(step) {
            mark!("meta log: a torn tail is cleared");
            file.write_at(&[IoSlice::new(&vec![0; step.len()])], at as u64)?;
            cleared = true;
        }
        at += step.len();
    }
    if cleared { file.sync() } else { Ok(()) }
}

/// Marks a file as free: its header becomes zeros, and its disk space stays reserved.
pub(super) fn clear_header(file: &dyn File) -> io::Result<()> {
    let mut head = [0; HEADER_BYTES];
    let read = file.read_at(&mut head, 0)?;
    if Header::find(&head[..read]) == HeaderCheck::Empty {
        return Ok(());
    }
    file.write_at(&[IoSlice::new(&[0; HEADER_BYTES])], 0)?;
    file.sync()
}

/// Reserves the space for the next rewrite now. If the disk is full, the rewrite will have to try.
///
/// Returns whether the file is new or has grown. The caller must then sync the directory.
fn prepare_spare(fs: &dyn Fs, path: &Path, room: u64) -> io::Result<bool> {
    let prepared = open_or_create(fs, path).and_then(|file| {
        let before = file.len()?;
        let has_grown = take_room(&*file, room, 0)? > before;
        // After a power cut, the disk may be too full to reserve the space again.
        if has_grown {
            file.sync()?;
        }
        Ok(has_grown)
    });
    match prepared {
        Err(error) if is_no_space(&error) => Ok(false),
        prepared => prepared,
    }
}

/// Reserves space up to `wanted`. If the disk is full, the present length is enough if it reaches `needed`.
pub(super) fn take_room(file: &dyn File, wanted: u64, needed: u64) -> io::Result<u64> {
    let length = file.len()?;
    if length >= wanted {
        file.keep_room();
        return Ok(length);
    }
    match file.allocate(wanted) {
        Ok(()) => Ok(wanted),
        Err(error) if is_no_space(&error) && length >= needed => Ok(length),
        Err(error) => Err(error),
    }
}

pub(crate) fn open_or_create(fs: &dyn Fs, path: &Path) -> io::Result<Arc<dyn File>> {
    match fs.open(path, OpenMode::ReadWrite) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => fs.open(path, OpenMode::CreateNew),
        opened => opened,
    }
}

/// The content of the newest complete file, read through the cache; nothing is written or synced.
pub(super) fn peek(fs: &dyn Fs, root: &Path) -> io::Result<BTreeMap<PartitionId, PartitionMeta>> {
    let mut newest: Option<(u64, BTreeMap<PartitionId, PartitionMeta>)> = None;
    for sequence in [1, 2] {
        let file = match fs.open(&paths::meta_path(root, sequence), OpenMode::Read) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error),
        };
        let mut bytes = vec![0; file.len()?.min(FILE_BYTES_MAX) as usize];
        let read = file.read_at(&mut bytes, 0)?;
        bytes.truncate(read);
        let HeaderCheck::Valid(header, sum) = Header::find(&bytes) else { continue };
        let Ok(scan) = record::scan(&bytes, &header, sum) else { continue };
        if newest.as_ref().is_none_or(|(other, _)| header.sequence > *other) {
            newest = Some((header.sequence, scan.partitions));
        }
    }
    Ok(newest.map(|(_, partitions)| partitions).unwrap_or_default())
}
