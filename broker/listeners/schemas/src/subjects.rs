//! `/subjects` and `/compatibility`.

use caudal_broker_api::errors::RegistryRefusal;
use caudal_broker_api::schemas::{LATEST, View, Work};
use caudal_proto::v1;
use caudal_schema::SchemaId;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::call::Call;
use crate::error::Result;
use crate::limits::{REFERENCE_MEMORY_BYTES, TREE_BYTES_MAX};
use crate::schemas::{self, version_json};
use crate::settings::is_unset;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Submission {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Box<RawValue>>,
    rule_set: Option<Box<RawValue>>,
    id: Option<i32>,
    version: Option<i32>,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

impl Submission {
    fn into_request(self) -> Result<v1::RegisterSchemaRequest> {
        if !tree("ruleSet", self.rule_set)?.is_none_or(|it| is_unset(&it)) {
            let why = "rule sets are not supported: remove ruleSet".to_owned();
            return Err(RegistryRefusal::InvalidSchema { why }.into());
        }
        let reference = |Reference { name, subject, version }| v1::SchemaReference { name, subject, version };
        let definition = Some(v1::SchemaDefinition {
            format: self.schema_type.unwrap_or_default(),
            text: self.schema.unwrap_or_default(),
            references: self.references.into_iter().flatten().map(reference).collect(),
            metadata: tree("metadata", self.metadata)?.map(|it| it.to_string()).unwrap_or_default(),
        });
        // Some clients send -1 or 0 in place of no number.
        let [id, version] = [self.id, self.version].map(|number| number.filter(|it| *it > 0));
        Ok(v1::RegisterSchemaRequest { definition, id, version, ..Default::default() })
    }
}

fn tree(name: &str, json: Option<Box<RawValue>>) -> Result<Option<Value>> {
    let parse = |json: Box<RawValue>| {
        let value = Some(json.get())
            .filter(|text| text.len() <= TREE_BYTES_MAX)
            .and_then(|text| serde_json::from_str(text).ok());
        value.ok_or_else(|| RegistryRefusal::InvalidSchema {
            why: format!("the {name} is too large or too deeply nested"),
        })
    };
    Ok(json.map(parse).transpose()?)
}

async fn submitted(call: &mut Call) -> Result<v1::RegisterSchemaRequest> {
    let request = call.parse(Submission::into_request).await?;
    // The request may wait for its turn before the number of its references is checked.
    if let Some((slot, definition)) = call.context.slot().zip(request.definition.as_ref()) {
        slot.expands(definition.references.len() * REFERENCE_MEMORY_BYTES)?;
    }
    Ok(v1::RegisterSchemaRequest {
        subject: call.subject().to_owned(),
        normalize: call.flag("normalize"),
        ..request
    })
}

pub(crate) async fn register(mut call: Call) -> Result<String> {
    let request = submitted(&mut call).await?;
    let v1::RegisterSchemaResponse { id, version, .. } = call.context.register_schema(request).await?;
    let version = v1::SchemaVersion { id, version, ..Default::default() };
    call.read(Some(SchemaId::Number(id)), move |call, view| {
        version_json(call, view, call.subject(), &version)
    })
    .await
}

pub(crate) async fn lookup(mut call: Call) -> Result<String> {
    let (request, deleted) = (submitted(&mut call).await?, call.flag("deleted"));
    let lookup = move |call: &Call, view: &View<'_>| {
        Ok(version_json(call, view, call.subject(), &view.lookup(&request, deleted)?)?.to_string())
    };
    call.read_boxed(Work::Check, None, Box::new(lookup)).await
}

pub(crate) async fn check(mut call: Call) -> Result<String> {
    let v1::RegisterSchemaRequest { subject, definition, .. } = submitted(&mut call).await?;
    let request = v1::CheckSchemaRequest { subject, definition, version: call.version()? };
    let found = call.context.check_schema(request).await?.incompatibilities;
    let mut json = json!({"is_compatible": found.is_empty()});
    if call.flag("verbose") {
        let message = |v1::SchemaIncompatibility { version, rule, path, problem }| {
            let field = if path.is_empty() { path } else { format!(", field `{path}`") };
            format!("{rule}: version {version}{field}: {problem}")
        };
        json["messages"] = found.into_iter().map(message).collect();
    }
    Ok(json.to_string())
}

pub(crate) async fn delete(call: Call) -> Result<String> {
    let (subject, version) = (call.subject().to_owned(), call.version()?);
    let request = v1::DeleteSchemasRequest { subject, version, permanent: call.flag("permanent") };
    let versions = call.context.delete_schemas(request).await?.versions;
    Ok(if version.is_some() { json!(versions.first()) } else { json!(versions) }.to_string())
}

pub(crate) async fn list(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let deleted_only = call.flag("deletedOnly");
        let names = call.subjects(view, deleted_only || call.flag("deleted"));
        Ok(json!(
            call.page(names.filter(|name| !deleted_only || view.version(name, LATEST, false).is_err()))?
        ))
    });
    reading.await
}

pub(crate) async fn versions(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let deleted_only = call.flag("deletedOnly");
        let versions = view.versions(call.subject(), deleted_only || call.flag("deleted"))?;
        Ok(json!(call.page(versions.iter().filter(|it| it.deleted || !deleted_only).map(|it| it.version))?))
    });
    reading.await
}

fn requested(call: &Call, view: &View<'_>) -> Result<v1::SchemaVersion> {
    Ok(view.version(call.subject(), call.version()?.unwrap_or(LATEST), call.flag("deleted"))?)
}

pub(crate) async fn version(call: Call) -> Result<String> {
    call.read(None, |call, view| version_json(call, view, call.subject(), &requested(call, view)?)).await
}

pub(crate) async fn text(call: Call) -> Result<String> {
    call.read(None, |call, view| {
        schemas::text(call, view, view.schema(SchemaId::Number(requested(call, view)?.id))?)
    })
    .await
}

pub(crate) async fn referenced_by(call: Call) -> Result<String> {
    let version = call.version()?.unwrap_or(LATEST);
    call.read(None, move |call, view| Ok(json!(call.page(view.referenced_by(call.subject(), version)?)?)))
        .await
}

/// The latest version whose metadata has all the requested properties.
pub(crate) async fn by_metadata(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let wanted: Vec<_> = call.parameters("key").zip(call.parameters("value")).collect();
        for version in view.versions(call.subject(), call.flag("deleted"))?.iter().rev() {
            let metadata = &view.schema(SchemaId::Number(version.id))?.definition.metadata;
            let metadata: Value = serde_json::from_str(metadata).unwrap_or_default();
            if wanted.iter().all(|(key, value)| metadata["properties"][&**key].as_str() == Some(&**value)) {
                return version_json(call, view, call.subject(), version);
            }
        }
        Err(RegistryRefusal::UnknownSchema { schema: "schema with this metadata".to_owned() }.into())
    });
    reading.await
}
