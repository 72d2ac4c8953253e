//! Finds the file behind a slice of a map, so that a socket can send its pages without a copy.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Weak};

use parking_lot::RwLock;

/// The largest unit (folio) of the page cache, with pages of 4 KiB. Truncating a file inside a folio clears the rest of it, even
/// while a socket refers to it.
pub const FOLIO_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// The length and file of each map, by address. A slice may outlive the file's descriptor.
static MAPS: RwLock<BTreeMap<usize, (usize, Weak<fs::File>)>> = RwLock::new(BTreeMap::new());

pub(crate) fn insert(map: &[u8], file: &Arc<fs::File>) {
    // Larger pages allow larger folios.
    if rustix::param::page_size() == 4096 {
        MAPS.write().insert(map.as_ptr().addr(), (map.len(), Arc::downgrade(file)));
    }
}

/// Must be called before the memory is unmapped, because its address will be reused.
pub(crate) fn remove(map: &[u8]) {
    MAPS.write().remove(&map.as_ptr().addr());
}

/// The file and position of these bytes, if they are a slice of a map whose file is open.
pub fn mapped_file(bytes: &[u8]) -> Option<(Arc<fs::File>, u64)> {
    let (maps, address) = (MAPS.read(), bytes.as_ptr().addr());
    let (start, (length, file)) = maps.range(..=address).next_back()?;
    let position = Some(address - start).filter(|position| position + bytes.len() <= *length)?;
    Some((file.upgrade()?, position as u64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mmap::FileMap;

    #[test]
    fn only_bytes_within_a_map_have_a_file() {
        let (memory, file) = (vec![0_u8; 30], Arc::new(tempfile::tempfile().unwrap()));
        MAPS.write().insert(memory[10..].as_ptr().addr(), (10, Arc::downgrade(&file)));
        let found = [9..11, 10..20, 13..15, 19..21, 25..26].map(|at| mapped_file(&memory[at]).map(|it| it.1));
        remove(&memory[10..]);
        assert_eq!(found, [None, Some(0), Some(3), None, None]);
    }

    #[test]
    fn an_unmapped_address_is_forgotten_although_the_file_stays_open() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        drop(FileMap::new(&file, 4096).unwrap());
        assert_eq!(Arc::weak_count(&file), 0);
    }
}
