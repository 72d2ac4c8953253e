//! Files that the broker does not trust. It gives them another name and never deletes them; its log says where they are.

use std::io;
use std::path::{Path, PathBuf};

use super::frame::MAGIC;
use super::pages::{From, Pages};
use super::{Fs, OpenMode};

/// The ending of a file name that nothing reads any more.
const ENDING: &str = "aside";

/// Whether this is the name of a file that was set aside.
pub fn is_aside(name: &str) -> bool {
    name.strip_suffix(ENDING).is_some_and(|rest| rest.ends_with('.'))
}

/// Renames a file or a folder, durably, so that nothing reads it any more; `why` is for the broker's log.
///
/// # Errors
/// From the disk.
pub fn set_aside(fs: &dyn Fs, path: &Path, why: &str) -> io::Result<()> {
    let aside = free_name(fs, path, ENDING)?;
    fs.rename(path, &aside)?;
    if let Some(folder) = path.parent() {
        fs.sync_dir(folder)?;
    }
    tracing::warn!(file = %path.display(), now = %aside.display(), "a file was set aside and will not be read: {why}");
    Ok(())
}

/// Empties the folder of a log that will begin there, or that never began. Files that hold entries are set aside. The folder is
/// removed if nothing is left in it.
pub(super) fn clear(fs: &dyn Fs, dir: &Path) -> io::Result<()> {
    let names = match fs.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        listed => listed?,
    };
    let mut left = false;
    for name in names {
        let path = dir.join(&name);
        if is_aside(&name) {
            left = true;
        } else if holds_frames(fs, &path)? {
            set_aside(fs, &path, "it contains entries of a log that the meta log does not list")?;
            left = true;
        } else {
            fs.remove_file(&path)?;
        }
    }
    if left { Ok(()) } else { fs.remove_dir_all(dir) }
}

/// Whether a file may hold a frame, as one does that this user may not read. An index file counts as having none: it is a cache.
pub(super) fn holds_frames(fs: &dyn Fs, path: &Path) -> io::Result<bool> {
    if path.extension().is_some_and(|ending| ending == "idx") {
        return Ok(false);
    }
    let file = match fs.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(true),
        file => file?,
    };
    Ok(Pages::new(file, From::Cache)?.find(MAGIC, 0)?.is_some())
}

/// A name beside a path that no file has yet.
pub(super) fn free_name(fs: &dyn Fs, path: &Path, ending: &str) -> io::Result<PathBuf> {
    let text = path.display();
    let mut name = PathBuf::from(format!("{text}.{ending}"));
    let mut number = 2;
    while fs.exists(&name)? {
        name = PathBuf::from(format!("{text}.{number}.{ending}"));
        number += 1;
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::tests::crashed;
    use crate::rig::{PARTITION, SMALL};
    use crate::{DiskFs, paths};

    #[test]
    fn a_folder_is_emptied_of_everything_but_entries() {
        let (rig, _) = crashed(SMALL, 8, 2);
        let folder = rig.folder();
        std::fs::write(folder.join("0000000001.idx"), b"CDLF").unwrap();
        let held = (1..=rig.log.segments_len() as u64).filter(|at| !rig.frames(*at).is_empty());
        let held: Vec<(String, Vec<u8>)> =
            held.map(|at| (format!("{at:010}.log.aside"), std::fs::read(rig.segment(at)).unwrap())).collect();
        assert!(held.len() > 2);
        for _ in 0..2 {
            clear(&DiskFs, &folder).unwrap();
            let names = DiskFs.list(&folder).unwrap();
            let kept =
                names.into_iter().map(|name| (name.clone(), std::fs::read(folder.join(name)).unwrap()));
            assert!(kept.collect::<Vec<_>>() == held, "byte for byte, and nothing else");
        }
        let other = paths::partition_dir(rig.dir.path(), PARTITION, 2);
        std::fs::create_dir(&other).unwrap();
        std::fs::write(other.join("0000000001.log"), [0_u8; 9000]).unwrap();
        clear(&DiskFs, &other).unwrap();
        assert!(!other.exists());
        clear(&DiskFs, &other).unwrap();
    }
}
