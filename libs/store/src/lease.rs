//! The lock of a prefix in a bucket. It needs neither conditional writes nor this machine's clock.
//!
//! A writer creates `locks/ID.claim` and then lists the claims, so of two writers at least one sees the other. The holder keeps
//! rewriting `ID.renewed`. The claim itself is never rewritten: once another writer has deleted it, the lease is lost for good.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use object_store::path::Path as Key;
use object_store::{PutMode, PutOptions, PutPayload};
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::Entry;
use crate::bucket::{Bucket, join};
use crate::limits::{CLAIM_PAUSE_MS, CLAIMS_MAX, RENEWAL};

/// It is released when it is dropped.
pub(crate) struct Lease {
    bucket: Arc<Bucket>,
    claim: Key,
    renewed: Key,
    renewal: Option<JoinHandle<()>>,
}

impl Lease {
    /// Waits until another writer's lease expires, or fails with `WouldBlock` once that lease is renewed.
    pub(crate) fn take(bucket: &Arc<Bucket>, prefix: &Key) -> io::Result<Lease> {
        let (locks, mut began) = (join(prefix, "locks"), None);
        for _ in 0..CLAIMS_MAX {
            let id = Uuid::new_v4();
            let name = format!("{id}.claim");
            let (claim, renewed) = (join(&locks, &name), join(&locks, &format!("{id}.renewed")));
            bucket.put(claim.clone(), Bytes::new(), PutMode::Overwrite)?;
            let mut lease = Lease { bucket: Arc::clone(bucket), claim, renewed, renewal: None };
            let (own, mut others): (Vec<_>, Vec<_>) =
                bucket.list(locks.clone(), "")?.into_iter().partition(|it| it.name == name);
            let unlisted = || io::Error::other("the bucket does not list an object that was just written");
            let now = own.first().ok_or_else(unlisted)?.modified;
            others.retain(|it| it.name.ends_with(".claim") || it.name.ends_with(".renewed"));
            if !is_held(&others, now, bucket.lease) {
                bucket
                    .delete(others.iter().map(|it| join(&locks, &it.name)).collect())
                    .map_err(cannot_delete)?;
                lease.keep_renewed();
                return Ok(lease);
            }

            // A claim that stays would make the next attempt wait for this one, and so on.
            bucket.delete(vec![lease.claim.clone()]).map_err(cannot_delete)?;
            drop(lease);
            let began = *began.get_or_insert(now);
            if others.iter().any(|it| it.name.ends_with(".renewed") && it.modified > began) {
                break;
            }
            let pause = Duration::from_millis(CLAIM_PAUSE_MS + id.as_u64_pair().1 % CLAIM_PAUSE_MS);
            bucket.run(|_| async move {
                tokio::time::sleep(pause).await;
                Ok(())
            })?;
        }
        Err(ErrorKind::WouldBlock.into())
    }

    /// If this succeeds, every later holder sees what was written before the call.
    pub(crate) fn check(&self) -> io::Result<()> {
        self.bucket.get(self.claim.clone(), None).map(drop).map_err(|error| match error.kind() {
            ErrorKind::NotFound => {
                io::Error::other("another process took over the lock while this one was unresponsive")
            }
            _ => error,
        })
    }

    fn keep_renewed(&mut self) {
        let key = self.renewed.clone();
        self.renewal = Some(self.bucket.spawn(|client| async move {
            loop {
                tokio::time::sleep(RENEWAL).await;
                // A failure matters only if another writer takes over, which `check` reports.
                drop(client.put_opts(&key, PutPayload::new(), PutOptions::default()).await);
            }
        }));
    }
}

/// Permissions to write do not include deletions, so the message must say which request was denied.
fn cannot_delete(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            io::Error::new(error.kind(), format!("cannot delete a lock below locks/: {error}"))
        }
        _ => error,
    }
}

/// Whether one of the claims was created or renewed recently.
fn is_held(entries: &[Entry], now: SystemTime, lease: Duration) -> bool {
    let is_recent = |entry: &Entry| now.duration_since(entry.modified).unwrap_or_default() < lease;
    let mut ids = entries.iter().filter_map(|entry| entry.name.strip_suffix(".claim"));
    ids.any(|id| entries.iter().any(|entry| entry.name.starts_with(id) && is_recent(entry)))
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(renewal) = &self.renewal {
            renewal.abort();
        }
        // Otherwise it expires.
        drop(self.bucket.delete(vec![self.claim.clone(), self.renewed.clone()]));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_held_while_its_claim_exists_and_is_renewed() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        for (objects, expected) in [
            (&[("a.claim", 81)][..], true),
            (&[("a.claim", 101)], true),
            (&[("a.claim", 0), ("a.renewed", 81)], true),
            (&[("a.claim", 0), ("a.renewed", 80)], false),
            (&[("a.claim", 0), ("b.renewed", 100)], false),
        ] {
            let entries = objects.iter().map(|&(name, time)| Entry {
                name: name.to_owned(),
                bytes: 0,
                modified: at(time),
            });
            assert_eq!(
                is_held(&entries.collect::<Vec<_>>(), at(100), Duration::from_secs(20)),
                expected,
                "{objects:?}"
            );
        }
    }
}
