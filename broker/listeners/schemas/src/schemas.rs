//! `/schemas`, and the JSON form of a schema.

use std::collections::BTreeSet;

use caudal_broker_api::errors::{RegistryRefusal, shown};
use caudal_broker_api::schemas::{Stored, View};
use caudal_proto::v1;
use caudal_schema::{Format, SchemaId};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::call::Call;
use crate::error::{Error, Result};
use crate::limits::LIST_BYTES_MAX;

pub(crate) fn text(call: &Call, view: &View<'_>, schema: &Stored) -> Result<String> {
    let is_serialized = call.parameters("format").any(|format| format == "serialized");
    let serialized = if is_serialized { view.serialized(schema)? } else { None };
    Ok(serialized.unwrap_or_else(|| view.served(schema)))
}

fn to_json(call: &Call, view: &View<'_>, id: SchemaId) -> Result<Value> {
    let schema = view.schema(id)?;
    let v1::SchemaDefinition { format, references, metadata, .. } = &schema.definition;
    let guid = Uuid::from_bytes(schema.guid).to_string();
    let mut json =
        json!({"id": schema.id, "guid": guid, "schemaType": format, "schema": text(call, view, schema)?});
    if !references.is_empty() {
        json["references"] = references
            .iter()
            .map(|it| json!({"name": it.name, "subject": it.subject, "version": it.version}))
            .collect();
    }
    if let Ok(metadata) = serde_json::from_str(metadata) {
        json["metadata"] = metadata;
    }
    Ok(json)
}

pub(crate) fn version_json(
    call: &Call,
    view: &View<'_>,
    subject: &str,
    version: &v1::SchemaVersion,
) -> Result<Value> {
    let mut json = to_json(call, view, SchemaId::Number(version.id))?;
    (json["subject"], json["version"]) = (subject.into(), version.version.into());
    if version.deleted {
        json["deleted"] = true.into();
    }
    Ok(json)
}

fn parse_id<T: std::str::FromStr>(call: &Call) -> Result<T> {
    let text = call.path.concat();
    text.parse()
        .map_err(|_| RegistryRefusal::UnknownSchema { schema: format!("schema {:?}", shown(&text)) }.into())
}

pub(crate) async fn root(_: Call) -> Result<String> {
    Ok(json!({}).to_string())
}

/// There is only the default context.
pub(crate) async fn contexts(_: Call) -> Result<String> {
    Ok(json!(["."]).to_string())
}

pub(crate) async fn types(_: Call) -> Result<String> {
    Ok(json!(Format::ALL.map(Format::name)).to_string())
}

pub(crate) async fn by_id(call: Call) -> Result<String> {
    let id = SchemaId::Number(parse_id(&call)?);
    if !call.flag("fetchMaxId") {
        return call.read(Some(id), move |call, view| to_json(call, view, id)).await;
    }
    let reading = call.read(None, move |call, view| {
        let mut json = to_json(call, view, id)?;
        json["maxId"] = view.highest_id().into();
        Ok(json)
    });
    reading.await
}

pub(crate) async fn by_guid(call: Call) -> Result<String> {
    let id = SchemaId::Guid(parse_id::<Uuid>(&call)?.into_bytes());
    call.read(Some(id), move |call, view| to_json(call, view, id)).await
}

pub(crate) async fn text_by_id(call: Call) -> Result<String> {
    let id = SchemaId::Number(parse_id(&call)?);
    call.read(Some(id), move |call, view| text(call, view, view.schema(id)?)).await
}

fn uses<'a>(call: &Call, view: &'a View<'_>) -> Result<Vec<(&'a str, i32)>> {
    Ok(view.uses(view.schema(SchemaId::Number(parse_id(call)?))?.id, call.flag("deleted")).collect())
}

pub(crate) async fn subjects(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let subjects: BTreeSet<&str> = uses(call, view)?.into_iter().map(|(subject, _)| subject).collect();
        Ok(json!(call.page(subjects)?))
    });
    reading.await
}

pub(crate) async fn versions(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let page = call.page(uses(call, view)?)?.into_iter();
        Ok(Value::from_iter(page.map(|(subject, version)| json!({"subject": subject, "version": version}))))
    });
    reading.await
}

pub(crate) async fn list(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let (deleted, latest_only, mut all) = (call.flag("deleted"), call.flag("latestOnly"), Vec::new());
        for subject in call.subjects(view, deleted) {
            let versions = view.versions(subject, deleted)?;
            let older = if latest_only { versions.len() - 1 } else { 0 };
            all.extend(versions.into_iter().skip(older).map(|version| (subject, version)));
        }
        let mut list = String::from("[");
        for (subject, version) in call.page(all)? {
            list += if list.len() > 1 { "," } else { "" };
            list += &version_json(call, view, subject, &version)?.to_string();
            if list.len() > LIST_BYTES_MAX {
                return Err(Error::new(
                    422,
                    format!("the list exceeds {LIST_BYTES_MAX} bytes: use offset and limit"),
                ));
            }
        }
        Ok(list + "]")
    });
    reading.await
}
