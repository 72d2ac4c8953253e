//! Finds out what the file system of a data directory lacks. It writes nothing, so it also works on a full disk.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use crate::disk_fs::rejects_direct_reads;
use crate::mmap::FileMap;
use crate::platform::is_unsupported;

/// Only a rejected call counts. Other errors are left to the code that needs the call, which may be able to handle them.
#[derive(Debug)]
pub struct Probe {
    /// The type of the file system, as `mount` prints it.
    pub file_system: String,
    /// The features without which a broker cannot run, each with the system's error.
    pub missing: Vec<String>,
    pub lacks_direct_reads: bool,
}

impl Probe {
    /// `file` is any file in `directory`, and may be empty. If it does not exist, only the directory is examined.
    pub fn run(directory: &Path, file: &Path) -> Probe {
        let mut results = Vec::new();
        if let Ok(directory) = fs::File::open(directory) {
            results.push(("fsync of directories", directory.sync_all()));
        }
        if let Ok(file) = fs::File::options().read(true).write(true).open(file) {
            results.push(("shared mmap", FileMap::new(&Arc::new(file), 1).map(drop)));
        }
        let mut missing = Vec::new();
        for (feature, result) in results {
            if let Some(error) = result.err().filter(is_unsupported) {
                missing.push(format!("{feature} ({error})"));
            }
        }
        let mounts = fs::read("/proc/self/mounts").unwrap_or_default();
        let mounts = String::from_utf8_lossy(&mounts);
        let file_system = directory.canonicalize().ok().and_then(|path| file_system_type(&mounts, &path));
        Probe {
            file_system: file_system.unwrap_or("unknown").to_owned(),
            missing,
            lacks_direct_reads: rejects_direct_reads(file),
        }
    }

    pub fn is_nfs(&self) -> bool {
        matches!(self.file_system.as_str(), "nfs" | "nfs4")
    }
}

/// The type of the innermost mount that contains `path`. Of several at one mount point, the last is visible.
fn file_system_type<'a>(mounts: &'a str, path: &Path) -> Option<&'a str> {
    // The kernel writes these characters in octal.
    let mut escaped = path.to_string_lossy().into_owned();
    for special in ['\\', ' ', '\t', '\n'] {
        escaped = escaped.replace(special, &format!("\\{:03o}", u32::from(special)));
    }
    let mut found = None;
    let mut longest = 0;
    for line in mounts.lines() {
        let mut fields = line.split(' ');
        if let Some(mount_point) = fields.nth(1)
            && Path::new(&escaped).starts_with(mount_point)
            && mount_point.len() >= longest
        {
            longest = mount_point.len();
            found = fields.next();
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_visible_mount_names_the_file_system() {
        let mounts = "a /mnt autofs rw\nb / ext4 rw\n\nc /mnt nfs4 rw\nd /mnt/my\\040disk cifs rw\nbroken";
        for (path, expected) in
            [("/mnt2", "ext4"), ("/mnt", "nfs4"), ("/mnt/my", "nfs4"), ("/mnt/my disk/a", "cifs")]
        {
            assert_eq!(file_system_type(mounts, Path::new(path)), Some(expected), "{path}");
        }
        assert_eq!(file_system_type("", Path::new("/")), None);
    }
}
