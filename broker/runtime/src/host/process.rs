//! Reads what the system knows of this process, and of the disk of its data folder.

use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The process according to `/proc`.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct ProcessReading {
    /// Memory in RAM, including mapped pages of segments, which other processes may share.
    pub resident_bytes: u64,
    /// The part of it that belongs to no file.
    pub anonymous_bytes: u64,
    /// Processor time, of all threads, in user and kernel mode.
    pub cpu_seconds: f64,
    /// File descriptors that are open.
    pub open_files: u64,
    /// How many it may open; `None` without a limit.
    pub open_files_max: Option<u64>,
    /// Threads.
    pub threads: u64,
}

/// Memory in RAM that belongs to no file.
pub fn anonymous_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    field(&status, "RssAnon:").map_or(0, |kilobytes| kilobytes * 1024)
}

/// The file system of a folder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskReading {
    /// Its size.
    pub size_bytes: u64,
    /// How much its files occupy.
    pub used_bytes: u64,
    /// How much this process may still write.
    pub free_bytes: u64,
    /// How many more files it can hold; `None` if it has no such limit.
    pub free_inodes: Option<u64>,
}

/// The process; `None` if there is no `/proc`.
pub fn read() -> Option<ProcessReading> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let kilobytes = |name: &str| field(&status, name).map_or(0, |kilobytes| kilobytes * 1024);
    Some(ProcessReading {
        resident_bytes: kilobytes("VmRSS:"),
        anonymous_bytes: kilobytes("RssAnon:"),
        cpu_seconds: cpu_ticks(&stat)? as f64 / rustix::param::clock_ticks_per_second() as f64,
        open_files: std::fs::read_dir("/proc/self/fd").map_or(0, |files| files.count() as u64),
        open_files_max: getrlimit(Resource::Nofile).current,
        threads: field(&status, "Threads:").unwrap_or(0),
    })
}

/// The disk of `folder`. Blocks if the disk does.
pub fn disk(folder: &Path) -> Option<DiskReading> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    Some(DiskReading {
        size_bytes: disk.f_blocks * disk.f_frsize,
        used_bytes: disk.f_blocks.saturating_sub(disk.f_bfree) * disk.f_frsize,
        free_bytes: disk.f_bavail * disk.f_frsize,
        free_inodes: (disk.f_files > 0).then_some(disk.f_favail),
    })
}

/// The number of a line of `/proc/self/status`.
fn field(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// User and kernel time in `/proc/self/stat`: fields 14 and 15, counted after the name, which may contain anything.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let (user, kernel): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some(user + kernel)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_is_alive() {
        let process = read().unwrap();
        assert!(process.resident_bytes > 0 && process.open_files > 0 && process.threads > 0);
        assert!(process.open_files_max.is_none_or(|max| max >= process.open_files));
        assert!(process.anonymous_bytes <= process.resident_bytes);
        let disk = disk(Path::new("/")).unwrap();
        assert!(disk.size_bytes > 0 && disk.free_bytes <= disk.size_bytes);
        assert_eq!(super::disk(Path::new("/there/is/nothing")), None);
    }

    #[test]
    fn a_name_with_brackets_does_not_mislead() {
        let stat = "1 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 70 7 0";
        assert_eq!(cpu_ticks(stat), Some(77));
        assert_eq!(cpu_ticks("1 (a"), None);
    }
}
