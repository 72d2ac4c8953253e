//! One writer's connection to a store, which misbehaves at a chosen request.

use std::fmt;
use std::sync::{Arc, Mutex};

use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Neither this request nor any later one arrives.
    Crash,
    /// The request does not arrive.
    LostRequest,
    /// The request takes effect, but the writer gets an error.
    LostResponse,
    /// The client repeats a conditional write whose response was lost, and reports that the file exists.
    Repeated,
    /// The writer crashes, and its write arrives later.
    Late,
}

/// Selects a request by its method and its path.
type Trigger = Box<dyn FnMut(&str, &str) -> bool + Send>;

enum Action {
    Fail(Fault),
    /// The request waits until this is done.
    Pause(BoxFuture<'static, ()>),
}

#[derive(Default)]
struct Script {
    next: Option<(Trigger, Action)>,
    has_crashed: bool,
    late: Option<(Path, PutPayload, PutOptions)>,
    is_unconditional: bool,
}

#[derive(Clone)]
pub(super) struct Faulty {
    objects: Arc<InMemory>,
    script: Arc<Mutex<Script>>,
}

/// Selects the request with this number, from 0, among those that `counts` selects.
pub(super) fn nth(
    number: usize,
    counts: fn(&str, &str) -> bool,
) -> impl FnMut(&str, &str) -> bool + Send + 'static {
    let mut seen = 0;
    move |method, path| {
        seen += usize::from(counts(method, path));
        seen > number
    }
}

/// Selects writes, except those of manifests: nothing distinguishes them from the write of the manifest list that follows.
pub(super) fn any_write(method: &str, path: &str) -> bool {
    match method {
        "put" => !path.ends_with("-m0.avro"),
        "delete" => path.ends_with(".parquet"),
        _ => false,
    }
}

/// Selects the next attempt to create a version.
pub(super) fn next_version(method: &str, path: &str) -> bool {
    method == "put" && path.ends_with(".metadata.json")
}

impl Faulty {
    pub(super) fn new(objects: Arc<InMemory>) -> Faulty {
        Faulty { objects, script: Arc::default() }
    }

    pub(super) fn fail(&self, at: impl FnMut(&str, &str) -> bool + Send + 'static, fault: Fault) {
        self.script.lock().unwrap().next = Some((Box::new(at), Action::Fail(fault)));
    }

    pub(super) fn pause(
        &self,
        at: impl FnMut(&str, &str) -> bool + Send + 'static,
        meanwhile: impl Future<Output = ()> + Send + 'static,
    ) {
        self.script.lock().unwrap().next = Some((Box::new(at), Action::Pause(Box::pin(meanwhile))));
    }

    /// Cancels the fault or the pause. Returns whether it has happened.
    pub(super) fn disarm(&self) -> bool {
        self.script.lock().unwrap().next.take().is_none()
    }

    pub(super) fn ignore_conditions(&self) {
        self.script.lock().unwrap().is_unconditional = true;
    }

    /// Lets a late write arrive.
    pub(super) async fn land(&self) {
        let late = self.script.lock().unwrap().late.take();
        if let Some((path, content, options)) = late {
            let _ = self.objects.put_opts(&path, content, options).await;
        }
    }

    /// Fails if the request does not arrive. Otherwise returns its fault.
    pub(super) async fn begin(&self, method: &str, path: &Path) -> Result<Option<Fault>> {
        let action = {
            let mut script = self.script.lock().unwrap();
            if script.has_crashed {
                return Err(failure());
            }
            let action =
                script.next.take_if(|(trigger, _)| trigger(method, path.as_ref())).map(|(_, action)| action);
            script.has_crashed = matches!(action, Some(Action::Fail(Fault::Crash | Fault::Late)));
            action
        };
        match action {
            Some(Action::Pause(meanwhile)) => meanwhile.await,
            Some(Action::Fail(Fault::Crash | Fault::LostRequest)) => return Err(failure()),
            Some(Action::Fail(fault)) => return Ok(Some(fault)),
            None => {}
        }
        Ok(None)
    }
}

fn failure() -> Error {
    Error::Generic { store: "test", source: "injected failure".into() }
}

#[async_trait::async_trait]
impl ObjectStore for Faulty {
    async fn put_opts(&self, path: &Path, content: PutPayload, mut options: PutOptions) -> Result<PutResult> {
        if self.script.lock().unwrap().is_unconditional {
            options.mode = PutMode::Overwrite;
        }
        let fault = self.begin("put", path).await?;
        if fault == Some(Fault::Late) {
            self.script.lock().unwrap().late = Some((path.clone(), content, options));
            return Err(failure());
        }
        let response = self.objects.put_opts(path, content.clone(), options.clone()).await;
        match fault {
            None => response,
            Some(Fault::Repeated) => self.objects.put_opts(path, content, options).await,
            Some(_) => Err(failure()),
        }
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.begin("get", path).await?;
        self.objects.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let this = self.clone();
        let delete = move |path: Result<Path>| {
            let this = this.clone();
            async move {
                let path = path?;
                let fault = this.begin("delete", &path).await?;
                this.objects.delete(&path).await?;
                if fault.is_some() { Err(failure()) } else { Ok(path) }
            }
        };
        paths.then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (this, prefix) = (self.clone(), prefix.cloned().unwrap_or_default());
        async move { this.begin("list", &prefix).await.map(|_| this.objects.list(Some(&prefix))) }
            .try_flatten_stream()
            .boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.objects.list_with_delimiter(prefix).await
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(failure())
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(failure())
    }
}

impl fmt::Debug for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Faulty")
    }
}

impl fmt::Display for Faulty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
