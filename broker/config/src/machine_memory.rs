//! Finds the memory that this process may use: the lowest limit of its cgroups, or else the machine's RAM.

use std::path::{Path, PathBuf};

use crate::limits::{MEMORY_BYTES, MEMORY_DEFAULT_PART};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineMemory {
    pub bytes: u64,
    /// Whether it is the limit of a cgroup.
    pub is_cgroup: bool,
}

impl MachineMemory {
    /// `None` without `/proc`.
    pub fn find() -> Option<MachineMemory> {
        find_with(&|path| std::fs::read_to_string(path).ok())
    }
}

/// The default of `memory_bytes`, in whole MiB.
pub fn default_setting(found: Option<MachineMemory>) -> u64 {
    let share = found.map_or(0, |found| found.bytes / MEMORY_DEFAULT_PART);
    (share >> 20 << 20).clamp(*MEMORY_BYTES.start(), *MEMORY_BYTES.end())
}

type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<String>;

fn find_with(read: ReadFile<'_>) -> Option<MachineMemory> {
    let ram = ram_bytes(read).map(|bytes| MachineMemory { bytes, is_cgroup: false });
    let limit = cgroup_limit(read).map(|bytes| MachineMemory { bytes, is_cgroup: true });
    ram.into_iter().chain(limit).min_by_key(|found| found.bytes)
}

fn ram_bytes(read: ReadFile<'_>) -> Option<u64> {
    let text = read(Path::new("/proc/meminfo"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The lowest limit of the process's cgroup and of its ancestors, in both versions of the interface.
fn cgroup_limit(read: ReadFile<'_>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let mut limits: Vec<u64> = Vec::new();
    for mount in mounts.lines().filter_map(Mount::parse) {
        let Some(own) = mount.own_directory(&groups) else { continue };
        // Above `memory.high` the kernel throttles the process until it is useless.
        let files: &[&str] =
            if mount.is_v2 { &["memory.max", "memory.high"] } else { &["memory.limit_in_bytes"] };
        for directory in own.ancestors().take_while(|directory| directory.starts_with(mount.point)) {
            // An unlimited group has the value "max".
            let values = files.iter().filter_map(|file| read(&directory.join(file)));
            limits.extend(values.filter_map(|value| value.trim().parse::<u64>().ok()));
        }
        // Only version 1 reports the limits of ancestors that a container cannot see.
        let statistics = read(&own.join("memory.stat")).unwrap_or_default();
        let inherited = statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
        limits.extend(inherited.and_then(|value| value.parse::<u64>().ok()));
    }
    limits.into_iter().min()
}

/// A mounted cgroup hierarchy that can limit memory.
struct Mount<'a> {
    /// The group that is visible at the mount point.
    root: &'a str,
    point: &'a str,
    is_v2: bool,
}

impl Mount<'_> {
    /// Reads a line of `/proc/self/mountinfo`.
    fn parse(line: &str) -> Option<Mount<'_>> {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut fields = mount.split(' ').skip(3);
        let root = fields.next()?;
        let point = fields.next()?;
        let is_v2 = match file_system.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => true,
            ["cgroup", _, options] if names_memory(options) => false,
            _ => return None,
        };
        Some(Mount { root, point, is_v2 })
    }

    /// The directory of this process's group. `groups` is the text of `/proc/self/cgroup`.
    fn own_directory(&self, groups: &str) -> Option<PathBuf> {
        let group = groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
            let is_this = if self.is_v2 { controllers.is_empty() } else { names_memory(controllers) };
            is_this.then_some(group)
        })?;
        // If the two files name the group differently, a container has its own group at the mount point.
        let below_root = Path::new(group).strip_prefix(self.root).unwrap_or(Path::new(""));
        Some(Path::new(self.point).join(below_root))
    }
}

fn names_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 24 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const RAM: Option<MachineMemory> = Some(MachineMemory { bytes: 8 << 30, is_cgroup: false });

    fn found(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<MachineMemory> {
        let process = [
            ("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n"),
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
        ];
        find_with(&|path| {
            let (_, text) = process.iter().chain(files).find(|(name, _)| Path::new(name) == path)?;
            Some((*text).to_owned())
        })
    }

    fn limited(bytes: u64) -> Option<MachineMemory> {
        Some(MachineMemory { bytes, is_cgroup: true })
    }

    #[test]
    fn the_lowest_limit_of_nested_v2_groups_applies() {
        let groups = "0::/pods/pod/broker\n";
        let own = "/cg/pods/pod/broker/memory.max";
        assert_eq!(found(groups, V2, &[(own, "max\n")]), RAM);
        assert_eq!(found(groups, V2, &[(own, "99000000000\n")]), RAM);
        assert_eq!(found(groups, V2, &[(own, "900\n"), ("/cg/pods/memory.max", "700\n")]), limited(700));
        assert_eq!(found(groups, V2, &[(own, "900\n"), ("/cg/pods/pod/memory.high", "800\n")]), limited(800));
        assert_eq!(found(groups, V2, &[("/cg/pods/other/memory.max", "1"), ("/memory.max", "1")]), RAM);
        assert_eq!(found("0::/\n", V2, &[("/cg/memory.max", "500\n")]), limited(500), "a cgroup namespace");
    }

    #[test]
    fn v1_groups_are_found_on_a_host_and_in_a_container() {
        let groups = "5:cpu,cpuacct:/other\n4:memory:/docker/abc\n0::/\n";
        let host = format!(
            "{V2}\n1 2 0:3 / /cpu rw - cgroup cgroup rw,cpu\n1 2 0:4 / /m rw - cgroup cgroup rw,memory"
        );
        let unlimited = ("/m/docker/abc/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(found(groups, &host, &[unlimited, ("/cpu/memory.limit_in_bytes", "1")]), RAM);
        assert_eq!(
            found(groups, &host, &[unlimited, ("/m/docker/memory.limit_in_bytes", "600\n")]),
            limited(600)
        );
        let container = "1 2 0:4 /docker/abc /m ro - cgroup cgroup rw,memory";
        assert_eq!(found(groups, container, &[("/m/memory.limit_in_bytes", "400\n")]), limited(400));
        let inherited = ("/m/memory.stat", "cache 0\nhierarchical_memory_limit 300\n");
        assert_eq!(found(groups, container, &[inherited]), limited(300));
    }

    #[test]
    fn the_default_is_half_but_no_less_than_the_minimum() {
        assert_eq!(default_setting(RAM), 4 << 30);
        assert_eq!([default_setting(limited(300 << 20)), default_setting(None)], [256 << 20; 2]);
        assert!(MachineMemory::find().is_some_and(|found| found.bytes > 0));
    }
}
