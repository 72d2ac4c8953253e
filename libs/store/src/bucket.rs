//! Blocking requests to a bucket. They run on a thread of their own, so any thread may wait for them.

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path as Key;
use object_store::{GetOptions, ObjectStore, PutMode};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt;

use crate::Entry;
use crate::buffers::{Buffer, Buffers};
use crate::failure::{of_listing, of_object};

type Client = Arc<dyn ObjectStore>;

pub(crate) struct Bucket {
    client: Client,
    runtime: Handle,
    pub(crate) buffers: Buffers,
    /// How long a lease lasts without renewal.
    pub(crate) lease: Duration,
    /// The thread exits when this is dropped.
    _running: oneshot::Sender<()>,
}

impl Bucket {
    pub(crate) fn start(client: Client, lease: Duration) -> io::Result<Bucket> {
        let (runtime, (_running, stopped)) =
            (Builder::new_current_thread().enable_all().build()?, oneshot::channel());
        let handle = runtime.handle().clone();
        std::thread::Builder::new().name("bucket".to_owned()).spawn(move || runtime.block_on(stopped))?;
        Ok(Bucket { client, runtime: handle, buffers: Buffers::default(), lease, _running })
    }

    pub(crate) fn spawn<F>(&self, task: impl FnOnce(Client) -> F) -> JoinHandle<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.runtime.spawn(task(Arc::clone(&self.client)))
    }

    pub(crate) fn run<T: Send + 'static, F>(&self, request: impl FnOnce(Client) -> F) -> io::Result<T>
    where
        F: Future<Output = io::Result<T>> + Send + 'static,
    {
        let (request, (sender, result)) = (request(Arc::clone(&self.client)), mpsc::sync_channel(1));
        self.runtime.spawn(async move { drop(sender.send(request.await)) });
        result.recv().map_err(|_| io::Error::other("internal error: a request panicked"))?
    }

    /// The request runs on another thread, where computing its checksum does not delay reads.
    pub(crate) fn put(&self, key: Key, bytes: Bytes, mode: PutMode) -> io::Result<()> {
        self.run(|client| async move {
            let put = move || Handle::current().block_on(client.put_opts(&key, bytes.into(), mode.into()));
            tokio::task::spawn_blocking(put).await?.map(drop).map_err(of_object)
        })
    }

    pub(crate) fn get(&self, key: Key, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let options = GetOptions { range: range.map(Into::into), ..GetOptions::default() };
        self.run(|client| async move {
            client.get_opts(&key, options).await.map_err(of_object)?.bytes().await.map_err(of_object)
        })
    }

    /// Servers shorten a range that ends after the object, but reject one that begins there.
    pub(crate) fn get_range(&self, key: Key, range: Range<u64>) -> io::Result<Bytes> {
        let start = range.start;
        match self.get(key.clone(), Some(range)) {
            Err(error) if error.kind() == ErrorKind::Other => self.run(|client| async move {
                match client.get_opts(&key, GetOptions { head: true, ..GetOptions::default() }).await {
                    Ok(found) if found.meta.size <= start => Ok(Bytes::new()),
                    _ => Err(error),
                }
            }),
            result => result,
        }
    }

    /// Reads an object into a buffer of the pool.
    pub(crate) fn download(&self, key: Key) -> io::Result<Buffer> {
        let mut buffer = self.buffers.take();
        self.run(|client| async move {
            let mut parts =
                client.get_opts(&key, GetOptions::default()).await.map_err(of_object)?.into_stream();
            while let Some(part) = parts.next().await {
                buffer.bytes.extend_from_slice(&part.map_err(of_object)?);
            }
            Ok(buffer)
        })
    }

    pub(crate) fn names(&self, prefix: Key) -> io::Result<Vec<String>> {
        self.run(|client| async move {
            let listed = client.list_with_delimiter(Some(&prefix)).await.map_err(of_listing)?;
            let keys =
                listed.common_prefixes.iter().chain(listed.objects.iter().map(|object| &object.location));
            Ok(keys.filter_map(|key| relative(&prefix, key)).collect())
        })
    }

    pub(crate) fn list(&self, prefix: Key, after: &str) -> io::Result<Vec<Entry>> {
        let after = after.to_owned();
        self.run(|client| async move {
            let mut objects = match after.is_empty() {
                true => client.list(Some(&prefix)),
                false => client.list_with_offset(Some(&prefix), &offset(&prefix, &after)?),
            };
            let mut entries: Vec<Entry> = Vec::new();
            while let Some(object) = objects.next().await {
                let object = object.map_err(of_listing)?;
                let (bytes, modified) = (object.size, object.last_modified.into());
                entries.extend(relative(&prefix, &object.location).map(|name| Entry {
                    name,
                    bytes,
                    modified,
                }));
            }
            // Some servers ignore the offset.
            entries.retain(|entry| entry.name > after);
            Ok(entries)
        })
    }

    pub(crate) fn delete(&self, keys: Vec<Key>) -> io::Result<()> {
        let keys = Box::pin(tokio_stream::iter(keys.into_iter().map(Ok)));
        let mut results = self.client.delete_stream(keys);
        self.run(|_| async move {
            while let Some(result) = results.next().await {
                match result.map_err(of_object) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
            Ok(())
        })
    }
}

/// The key of a relative name, which may contain slashes.
pub(crate) fn join(prefix: &Key, name: &str) -> Key {
    prefix.parts().chain(name.split('/').map(Into::into)).collect()
}

/// Unlike [`join`], it does not percent-encode characters such as `~`, which would change the order.
fn offset(prefix: &Key, after: &str) -> io::Result<Key> {
    Key::parse(format!("{prefix}/{after}")).map_err(|_| ErrorKind::InvalidInput.into())
}

/// `None` for the prefix itself: web consoles create such an object for a new folder.
fn relative(prefix: &Key, key: &Key) -> Option<String> {
    let name = key.as_ref().strip_prefix(prefix.as_ref())?.trim_start_matches('/');
    (!name.is_empty()).then(|| name.to_owned())
}
