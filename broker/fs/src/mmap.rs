//! Memory maps of files for reading, with the `unsafe` code that they need.
//!
//! Reading a page of a map can fail: the disk may not be able to read it, or another program may have shortened the file. Then
//! the process gets a signal that normally ends it. Checking in advance does not help: the file may change between a check of
//! its length and the copy to the socket. So for these maps the signal handler puts a page of zeros in that place, and no
//! checksum accepts zeros as records.
#![expect(unsafe_code, reason = "a map is memory that the kernel fills, and answers for by a signal")]

use std::ffi::{c_int, c_void};
use std::fs;
use std::io::{self, IoSlice, Read};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use memmap2::{Advice, Mmap, MmapOptions};

use super::{Map, mapped_files, platform};

/// Linux reads at least this much for one `MADV_WILLNEED`, unless a device's read-ahead was lowered.
const ADVICE_BYTES_MIN: usize = 128 * 1024;

/// The first bytes of a file, mapped.
///
/// It lives as long as a slice of it, even if the file is removed.
pub(super) struct FileMap {
    map: Arc<Mmap>,
    /// The whole map. Slices are counted references into it and need no memory of their own.
    whole: Bytes,
    file: Arc<fs::File>,
}

struct Owner {
    map: Arc<Mmap>,
    range: Option<&'static MappedRange>,
}

impl Drop for Owner {
    fn drop(&mut self) {
        mapped_files::remove(&self.map);
        if let Some(range) = self.range {
            range.leave();
        }
    }
}

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.map
    }
}

/// The address range of a map, for the signal handler, which may neither lock nor allocate.
struct MappedRange {
    start: AtomicUsize,
    length: AtomicUsize,
}

/// Linux allows a process 65,530 maps. A map without a place in this table behaves as if there were no handler.
static RANGES: [MappedRange; 1 << 16] =
    [const { MappedRange { start: AtomicUsize::new(0), length: AtomicUsize::new(0) } }; 1 << 16];

/// The place in the table where the search for a free one begins.
static NEXT_RANGE: AtomicUsize = AtomicUsize::new(0);

/// The size of a page; set when the handler is installed.
static PAGE_BYTES: OnceLock<usize> = OnceLock::new();

impl MappedRange {
    fn take(map: &Mmap) -> Option<&'static MappedRange> {
        PAGE_BYTES.get_or_init(|| {
            on_sigbus(give_zeros as *const () as libc::sighandler_t, libc::SA_SIGINFO);
            rustix::param::page_size()
        });
        let first = NEXT_RANGE.fetch_add(1, Ordering::Relaxed) % RANGES.len();
        let (before, from) = RANGES.split_at(first);
        let free = |range: &&MappedRange| {
            range.start.compare_exchange(0, map.as_ptr().addr(), Ordering::AcqRel, Ordering::Relaxed).is_ok()
        };
        let range = from.iter().chain(before).find(free)?;
        range.length.store(map.len(), Ordering::Release);
        Some(range)
    }

    fn leave(&self) {
        self.length.store(0, Ordering::Release);
        self.start.store(0, Ordering::Release);
    }

    fn holds(&self, address: usize) -> bool {
        let start = self.start.load(Ordering::Acquire);
        address.checked_sub(start).is_some_and(|at| at < self.length.load(Ordering::Acquire))
    }
}

/// Sets what the process does when a page cannot be read: it calls this handler, or does what it would do without one.
fn on_sigbus(handler: libc::sighandler_t, flags: c_int) {
    // SAFETY: all zeros are a valid action, the default one. A handler given here has the signature that its flag asks for, and
    // does only what a signal handler may do.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler;
        action.sa_flags = flags;
        libc::sigaction(libc::SIGBUS, &raw const action, std::ptr::null_mut());
    }
}

/// Replaces a page that cannot be read with zeros. If the page belongs to no map made here, the signal has its normal effect.
extern "C" fn give_zeros(_signal: c_int, info: *const libc::siginfo_t, _context: *mut c_void) {
    use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};
    // SAFETY: the kernel passes the information, and for this signal it contains an address.
    let address = unsafe { (*info).si_addr() };
    let page_bytes = PAGE_BYTES.get().copied().unwrap_or(4096);
    let page = address.wrapping_byte_sub(address.addr() % page_bytes);
    let ours = RANGES.iter().any(|range| range.holds(address.addr()));
    let flags = MapFlags::PRIVATE | MapFlags::FIXED;
    // SAFETY: the page belongs to a map made here, which is only read, and nothing else is in it.
    if !ours || unsafe { mmap_anonymous(page, page_bytes, ProtFlags::READ, flags) }.is_err() {
        // The read is repeated, and ends the process.
        on_sigbus(libc::SIG_DFL, 0);
    }
}

impl FileMap {
    /// Maps the first `length` bytes, which may reach beyond the end of the file.
    pub(super) fn new(file: &Arc<fs::File>, length: u64) -> io::Result<FileMap> {
        let length = usize::try_from(length).map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
        // SAFETY: the memory must not change while it is borrowed, and must exist when it is read. The log gives out a range
        // only after it was written, never writes to it again while a slice of it exists, and never shortens a file below a
        // mapped length (`File::set_len`); the folder's lock keeps other brokers away. What lies beyond the end of the file is
        // mapped but never read.
        let map = Arc::new(unsafe { MmapOptions::new().len(length).map(&**file)? });
        mapped_files::insert(&map, file);
        let whole = Bytes::from_owner(Owner { map: Arc::clone(&map), range: MappedRange::take(&map) });
        Ok(FileMap { map, whole, file: Arc::clone(file) })
    }
}

impl Map for FileMap {
    fn slice(&self, position: u64, length: usize) -> Bytes {
        let start = usize::try_from(position).expect("invariant: positions in a map fit the address space");
        self.whole.slice(start..start + length)
    }

    fn copy_to(&self, position: u64, buffer: &mut [u8]) {
        let start = usize::try_from(position).expect("invariant: positions in a map fit the address space");
        buffer.copy_from_slice(&self.whole[start..start + buffer.len()]);
    }

    fn with_own_count(&self) -> Option<Box<dyn Map>> {
        let whole = Bytes::from_owner(self.whole.clone());
        Some(Box::new(FileMap { map: Arc::clone(&self.map), whole, file: Arc::clone(&self.file) }))
    }

    fn populate(&self, position: u64, length: usize) -> io::Result<()> {
        let start = usize::try_from(position).map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
        if start.checked_add(length).is_none_or(|end| end > self.whole.len()) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        if length == 0 {
            return Ok(());
        }
        let range = addresses(&self.whole[start..start + length]);
        match platform::populate(page_start(range.start)..range.end) {
            Err(error) if platform::is_unsupported(&error) => self.read_through(position, length),
            done => done,
        }
    }

    fn uncached_bytes(&self, position: u64, length: usize) -> usize {
        let start = usize::try_from(position).expect("invariant: positions in a map fit the address space");
        uncached_bytes(addresses(&self.whole[start..start + length]))
    }

    fn load(&self, position: u64, length: usize) -> io::Result<()> {
        let start = usize::try_from(position).map_err(|_| io::Error::from(io::ErrorKind::InvalidInput))?;
        // The kernel shortens the advice to the device's limits, so it is repeated for what may remain. If it has no effect,
        // the pages are loaded in smaller steps.
        for skipped in (0..length).step_by(ADVICE_BYTES_MIN) {
            let _ = self.map.advise_range(Advice::WillNeed, start + skipped, length - skipped);
        }
        self.populate(position, length)
    }
}

/// How many bytes of the pages at these addresses are not in memory; 0 if the system cannot tell.
fn uncached_bytes(addresses: Range<usize>) -> usize {
    let page_bytes = rustix::param::page_size();
    let mut states = [0_u8; 1024];
    let mut uncached_pages = 0;
    let mut start = if addresses.is_empty() { addresses.end } else { page_start(addresses.start) };
    while start < addresses.end {
        let pages = (addresses.end - start).div_ceil(page_bytes).min(states.len());
        let first_page = std::ptr::without_provenance_mut(start);
        // SAFETY: the call does not access the pages. It writes one byte for each, and `states` has room for them.
        if unsafe { libc::mincore(first_page, pages * page_bytes, states.as_mut_ptr().cast()) } != 0 {
            return 0;
        }
        uncached_pages += states[..pages].iter().filter(|state| *state & 1 == 0).count();
        start += pages * page_bytes;
    }
    uncached_pages * page_bytes
}

fn page_start(address: usize) -> usize {
    address - address % rustix::param::page_size()
}

fn addresses(slice: &[u8]) -> Range<usize> {
    slice.as_ptr().addr()..slice.as_ptr().addr() + slice.len()
}

/// The addresses of slices whose pages have left the page cache since they were read.
pub struct EvictedPages(Vec<Range<usize>>);

impl EvictedPages {
    /// `None` if all slices are in memory. They need not belong to a map.
    pub fn find(slices: &[IoSlice<'_>]) -> Option<EvictedPages> {
        // The batches of a segment are only a frame header apart, and take one system call together.
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for next in slices.iter().map(|slice| addresses(slice)) {
            match ranges.last_mut() {
                Some(last) if (last.end..last.end + rustix::param::page_size()).contains(&next.start) => {
                    last.end = next.end;
                }
                _ => ranges.push(next),
            }
        }
        ranges.retain(|range| uncached_bytes(range.clone()) > 0);
        (!ranges.is_empty()).then_some(EvictedPages(ranges))
    }

    /// Waits until they are in memory again, or cannot be read.
    pub fn load(self) {
        for range in self.0 {
            let pages = page_start(range.start)..range.end;
            if platform::populate(pages.clone()).is_err_and(|error| platform::is_unsupported(&error)) {
                let _ = touch(pages);
            }
        }
    }
}

/// Loads pages by making the kernel copy one byte of each to a pipe. This process must not read them, because they may have been
/// unmapped, and their file may have been closed.
fn touch(pages: Range<usize>) -> io::Result<()> {
    let (mut reader, writer) = io::pipe()?;
    for page in pages.step_by(rustix::param::page_size()) {
        // SAFETY: only the kernel accesses the address, and it returns an error for an invalid one. The byte is discarded.
        if unsafe { libc::write(writer.as_raw_fd(), std::ptr::without_provenance(page), 1) } != 1 {
            return Err(io::Error::last_os_error());
        }
        reader.read_exact(&mut [0])?;
    }
    Ok(())
}

impl FileMap {
    /// Loads a range into the page cache by reading it.
    fn read_through(&self, position: u64, length: usize) -> io::Result<()> {
        let mut buffer = [0; 16 * 1024];
        let (mut at, end) = (position, position + length as u64);
        while at < end {
            let step = buffer.len().min((end - at) as usize);
            self.file.read_exact_at(&mut buffer[..step], at).map_err(|error| match error.kind() {
                // The error of `platform::populate` for a shortened file, which callers treat as damage.
                io::ErrorKind::UnexpectedEof => rustix::io::Errno::FAULT.into(),
                _ => error,
            })?;
            at += step as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(bytes: &[u8]) -> Arc<fs::File> {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(bytes, 0).unwrap();
        Arc::new(file)
    }

    #[test]
    fn slices_outlive_map_and_see_later_writes() {
        let file = file(b"first");
        let map = FileMap::new(&file, 1 << 20).unwrap();
        let first = map.slice(0, 5);
        file.write_all_at(b"second", 5).unwrap();
        let second = map.slice(5, 6);
        drop(map);
        assert_eq!((&first[..], &second[..]), (&b"first"[..], &b"second"[..]));
    }

    #[test]
    fn slices_of_one_map_share_its_memory() {
        let map = FileMap::new(&file(b"0123456789"), 10).unwrap();
        let (a, b) = (map.slice(2, 4), map.slice(4, 2));
        assert_eq!(a[2..].as_ptr(), b.as_ptr());
    }

    #[test]
    fn what_is_cut_from_a_file_reads_as_zeros_and_ends_no_process() {
        let file = file(&[7; 3 * 4096]);
        let map = FileMap::new(&file, 3 * 4096).unwrap();
        let (kept, cut) = (map.slice(0, 4096), map.slice(4096, 8192));
        assert_eq!(cut[0], 7);
        file.set_len(4096).unwrap();
        assert_eq!((&kept[..], &cut[..]), (&[7; 4096][..], &[0; 8192][..]));
    }

    #[test]
    fn touching_loads_pages_and_survives_an_unmapped_address() {
        const BYTES: usize = 16 << 20;
        let file = file(&[]);
        file.set_len(BYTES as u64).unwrap();
        let map = FileMap::new(&file, BYTES as u64).unwrap();
        assert_eq!(map.uncached_bytes(0, BYTES), BYTES);
        touch(addresses(&map.whole)).unwrap();
        assert_eq!(map.uncached_bytes(0, BYTES), 0);
        assert_eq!(touch(1..2).unwrap_err().raw_os_error(), Some(libc::EFAULT));
    }

    #[test]
    fn only_pages_that_were_written_or_loaded_are_cached() {
        const MIB: usize = 1024 * 1024;
        // The cache has no pages for a hole until it is read.
        let file = file(&vec![7; 2 * MIB]);
        file.set_len(16 * MIB as u64).unwrap();
        let map = FileMap::new(&file, 16 * MIB as u64).unwrap();
        assert_eq!((map.uncached_bytes(100, MIB), map.uncached_bytes(8 * MIB as u64, 0)), (0, 0));
        assert_eq!(map.uncached_bytes(100, 16 * MIB - 200), 14 * MIB);
        map.load(8 * MIB as u64 + 100, MIB - 100).unwrap();
        assert_eq!(map.uncached_bytes(8 * MIB as u64, MIB), 0);
    }

    #[test]
    fn populating_beyond_the_end_is_an_error_and_not_a_signal() {
        let file = file(&[7; 4096]);
        let map = FileMap::new(&file, 1 << 20).unwrap();
        map.populate(0, 4096).unwrap();
        map.populate(100, 0).unwrap();
        assert!(map.populate(rustix::param::page_size() as u64, 4096).is_err());
        assert!(map.populate(1 << 20, 1).is_err());
        assert_eq!(map.read_through(4000, 200).unwrap_err().raw_os_error(), Some(libc::EFAULT));
        map.read_through(10, 4086).unwrap();
    }
}
