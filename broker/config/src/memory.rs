//! The setting `memory_bytes`, and the defaults that follow from it.

use super::settings::{Given, Source};
use super::{Config, Draft};
use crate::machine_memory::{MachineMemory, default_setting};
use crate::sizing::Share;

pub(super) const MEMORY: &str = "memory_bytes";

/// Derives the default from this machine. The file and the command line are read afterwards, and override it.
pub(super) fn find(draft: &mut Draft) {
    let bytes = default_setting(MachineMemory::find());
    draft.config.memory_bytes = Some(bytes);
    draft.given.insert(MEMORY.to_owned(), (bytes.to_string(), Source::Found));
}

/// Reduces the caches to their shares of the memory, unless their sizes were set.
pub(super) fn limit_caches(config: &mut Config, given: &mut Given) {
    let Some(memory_bytes) = config.memory_bytes else { return };
    let mut limit = |key: &str, bytes: usize, share: Share| {
        let share = share.of(memory_bytes);
        if bytes <= share || given.contains_key(key) {
            return bytes;
        }
        given.insert(key.to_owned(), (share.to_string(), Source::Found));
        share
    };
    config.remote.cache_bytes =
        limit("remote.cache_bytes", config.remote.cache_bytes as usize, Share::REMOTE_CACHE) as u64;
    config.registry.cache_bytes =
        limit("registry.cache_bytes", config.registry.cache_bytes, Share::SCHEMA_CACHE);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caches(sets: &[&str]) -> (u64, usize) {
        let sets: Vec<String> = sets.iter().map(|set| (*set).to_owned()).collect();
        let config = Config::parse(None, &sets).unwrap();
        (config.remote.cache_bytes >> 20, config.registry.cache_bytes >> 20)
    }

    #[test]
    fn only_the_default_sizes_of_caches_follow_the_memory() {
        assert_eq!(caches(&["memory_bytes=64GiB"]), (256, 64));
        assert_eq!(caches(&["memory_bytes=512MiB"]), (32, 8));
        assert_eq!(caches(&["memory_bytes=512MiB", "remote.cache_bytes=1GiB"]), (1024, 8));
        let error = Config::parse(None, &["memory_bytes=255MiB".to_owned()]).unwrap_err();
        assert!(error.to_string().contains("from 256MiB"), "{error}");
    }
}
