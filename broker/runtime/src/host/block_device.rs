//! The kernel's statistics of the device that holds the data directory. Reading them does not wait for the device.

use std::path::{Path, PathBuf};

use rustix::fs::{major, minor};

/// The position of "write I/Os" among the fields of a device's `stat` file.
const COMPLETED_WRITES_FIELD: usize = 4;

pub struct BlockDevice {
    statistics: PathBuf,
}

impl BlockDevice {
    /// `None` if the file system has no single device, as with btrfs, ZFS and overlayfs, or if `/sys` is not mounted.
    pub fn of(directory: &Path) -> Option<BlockDevice> {
        let number = rustix::fs::stat(directory).ok()?.st_dev;
        let statistics = PathBuf::from(format!("/sys/dev/block/{}:{}/stat", major(number), minor(number)));
        statistics.exists().then_some(BlockDevice { statistics })
    }

    /// The number of write requests that the device has completed, for all processes.
    pub(crate) fn completed_writes(&self) -> Option<u64> {
        parse_completed_writes(&std::fs::read_to_string(&self.statistics).ok()?)
    }
}

fn parse_completed_writes(statistics: &str) -> Option<u64> {
    statistics.split_whitespace().nth(COMPLETED_WRITES_FIELD)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completed_writes_are_the_fifth_field() {
        let statistics =
            "     120        3     9040       52     7731      410   902144     8813        2     4120\n";
        assert_eq!(parse_completed_writes(statistics), Some(7731));
        assert_eq!(parse_completed_writes("120 3 9040 52"), None);
    }

    #[test]
    fn a_file_system_without_a_device_has_no_statistics() {
        assert!(BlockDevice::of(Path::new("/proc")).is_none());
    }
}
