//! Finds stored schemas that this build cannot compile. An import or another release may have stored them.

use crate::{State, Stored};

pub struct InvalidVersion {
    pub id: i32,
    pub subject: String,
    pub version: i32,
    pub error: String,
}

impl State {
    /// Up to `limit` versions that are not deleted and do not compile. Each schema is compiled once, and bypasses the cache.
    /// Not for a shard's thread.
    pub fn invalid_versions(&self, limit: usize, is_cancelled: &dyn Fn() -> bool) -> Vec<InvalidVersion> {
        let mut found = Vec::new();
        for stored in self.schemas.values() {
            for (subject, version) in self.uses(stored.id) {
                if found.len() == limit || is_cancelled() {
                    return found;
                }
                if self.version(subject, version).is_some_and(|it| !it.deleted)
                    && let Some(error) = self.compile_error(stored)
                {
                    found.push(InvalidVersion { id: stored.id, subject: subject.to_owned(), version, error });
                }
            }
        }
        found
    }

    fn compile_error(&self, stored: &Stored) -> Option<String> {
        // A missing reference can still be imported, so that result is not kept. During a migration it is expected.
        if stored.compile_error.get().is_none()
            && let Err(error) = self.dependencies(&stored.definition)
        {
            return (!self.is_following()).then(|| error.to_string());
        }
        let compile = || self.parse(&stored.definition).err().map(|error| error.to_string());
        stored.compile_error.get_or_init(compile).clone()
    }
}
