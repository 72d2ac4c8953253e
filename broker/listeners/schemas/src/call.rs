//! The parameters and the body of a request.

use std::borrow::Cow;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::{RegistryRefusal, shown};
use caudal_broker_api::schemas::{LATEST, View, Work};
use caudal_schema::SchemaId;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};
use crate::limits::TREE_BYTES_MAX;

pub(crate) struct Call {
    pub(crate) context: RequestContext,
    /// A subject and a version, or an id.
    pub(crate) path: Vec<String>,
    pub(crate) query: String,
    pub(crate) body: Vec<u8>,
}

type Read = Box<dyn FnOnce(&Call, &View<'_>) -> Result<String> + Send>;

impl Call {
    /// Empty if the path has none.
    pub(crate) fn subject(&self) -> &str {
        self.path.first().map_or("", String::as_str)
    }

    pub(crate) fn version(&self) -> Result<Option<i32>> {
        let parse = |text: &String| match text.parse() {
            Ok(number) => Ok(number),
            Err(_) if text.eq_ignore_ascii_case("latest") => Ok(LATEST),
            Err(_) => Err(RegistryRefusal::InvalidVersion { version: shown(text) }.into()),
        };
        self.path.get(1).map(parse).transpose()
    }

    pub(crate) fn parameters(&self, name: &'static str) -> impl Iterator<Item = Cow<'_, str>> {
        form_urlencoded::parse(self.query.as_bytes())
            .filter(move |(key, _)| key == name)
            .map(|(_, value)| value)
    }

    /// Python's client sends `True`.
    pub(crate) fn flag(&self, name: &'static str) -> bool {
        self.parameters(name).any(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The subjects with the prefix in `subjectPrefix`, which may begin with the default context or with all contexts.
    pub(crate) fn subjects<'a>(&'a self, view: &'a View<'_>, deleted: bool) -> impl Iterator<Item = &'a str> {
        let prefix = self.parameters("subjectPrefix").next().unwrap_or_default();
        view.subject_names(deleted)
            .filter(move |name| name.starts_with(prefix.trim_start_matches(":*:").trim_start_matches(":.:")))
    }

    /// Applies `offset` and `limit`. A negative number is the same as none.
    pub(crate) fn page<T>(&self, items: impl IntoIterator<Item = T>) -> Result<Vec<T>> {
        let number = |name| match self.parameters(name).next().map_or(Ok(-1), |text| text.parse::<i64>()) {
            Ok(number) => Ok(usize::try_from(number).ok()),
            Err(_) => Err(Error::new(400, format!("{name} must be an integer"))),
        };
        Ok(items
            .into_iter()
            .skip(number("offset")?.unwrap_or(0))
            .take(number("limit")?.unwrap_or(usize::MAX))
            .collect())
    }

    /// Parses the body and converts it, on one of the registry's threads.
    pub(crate) async fn parse<B: DeserializeOwned + 'static, T: Send + 'static>(
        &mut self,
        convert: fn(B) -> Result<T>,
    ) -> Result<T> {
        let body = std::mem::take(&mut self.body);
        let invalid = |error: serde_json::Error| {
            Error::new(
                if error.is_data() { 422 } else { 400 },
                format!("invalid request body: {}", shown(&error.to_string())),
            )
        };
        let parse = move || serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body));
        self.context.on_registry_thread(Work::Read, move |_| convert(parse().map_err(invalid)?)).await?
    }

    /// The same for a body that becomes a tree of values.
    pub(crate) async fn parse_small<B: DeserializeOwned + 'static, T: Send + 'static>(
        &mut self,
        convert: fn(B) -> Result<T>,
    ) -> Result<T> {
        if self.body.len() > TREE_BYTES_MAX {
            return Err(Error::new(422, format!("invalid request body: it exceeds {TREE_BYTES_MAX} bytes")));
        }
        self.parse(convert).await
    }

    /// Builds the response on one of the registry's threads. See [`RequestContext::read_schemas`] for `id`.
    pub(crate) async fn read<T: ToString>(
        self,
        id: Option<SchemaId>,
        read: impl FnOnce(&Call, &View<'_>) -> Result<T> + Send + 'static,
    ) -> Result<String> {
        self.read_boxed(Work::Read, id, Box::new(|call, view| Ok(read(call, view)?.to_string()))).await
    }

    pub(crate) async fn read_boxed(self, work: Work, id: Option<SchemaId>, read: Read) -> Result<String> {
        self.context.clone().read_schemas(work, id, move |view| Ok(read(&self, view))).await?
    }
}
