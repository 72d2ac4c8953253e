//! `/config` and `/mode`, for the registry or for one subject.

use caudal_broker_api::errors::{RegistryRefusal, shown};
use caudal_broker_api::schemas::View;
use caudal_proto::v1::{ConfigureSchemasRequest, Reason, SchemaSettings};
use caudal_schema::Compatibility;
use serde_json::{Map, Value, json};

use crate::call::Call;
use crate::error::{Error, Result};

/// Whether a member requests nothing, so that it need not be supported.
pub(crate) fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.values().all(is_unset),
        _ => value == "",
    }
}

fn requested(call: &Call, view: &View<'_>) -> Result<SchemaSettings> {
    Ok(match call.subject().is_empty() || call.flag("defaultToGlobal") {
        true => view.settings_in_effect(call.subject())?,
        false => view.own_settings(call.subject())?,
    })
}

fn not_set(call: &Call, code: u32, what: &str) -> Error {
    let message = format!("subject {:?} has no {what} of its own", shown(call.subject()));
    Error { code, message, reason: Reason::UnknownSubject }
}

/// `None` if neither member is set. Responses to `PUT` have another name for the level.
fn config_json(name: &str, level: &str, normalize: Option<bool>) -> Option<Value> {
    let level = (!level.is_empty()).then(|| (name, json!(level)));
    let members: Vec<_> = level.into_iter().chain(normalize.map(|it| ("normalize", json!(it)))).collect();
    (!members.is_empty()).then(|| Value::from_iter(members))
}

/// Returns the previous settings.
async fn configure(call: &Call, change: ConfigureSchemasRequest) -> Result<SchemaSettings> {
    let request =
        ConfigureSchemasRequest { subject: call.subject().to_owned(), force: call.flag("force"), ..change };
    Ok(call.context.configure_schemas(request).await?.previous.unwrap_or_default())
}

pub(crate) async fn config(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| {
        let SchemaSettings { compatibility, normalize, .. } = requested(call, view)?;
        config_json("compatibilityLevel", &compatibility, normalize)
            .ok_or_else(|| not_set(call, 40408, "compatibility level"))
    });
    reading.await
}

fn config_change(body: Map<String, Value>) -> Result<ConfigureSchemasRequest> {
    let mut change = ConfigureSchemasRequest::default();
    for (name, value) in body {
        match (name.as_str(), value) {
            ("normalize", Value::Bool(normalize)) => change.normalize = Some(normalize),
            (_, value) if is_unset(&value) => {}
            ("compatibility" | "compatibilityLevel", Value::String(level)) => {
                change.compatibility = Some(level)
            }
            _ => {
                let message = format!(
                    "unsupported setting {:?}: expected the string compatibility or the boolean normalize",
                    shown(&name)
                );
                return Err(Error::new(422, message));
            }
        }
    }
    Ok(change)
}

pub(crate) async fn set_config(mut call: Call) -> Result<String> {
    let change = call.parse_small(config_change).await?;
    let json = config_json("compatibility", &change.compatibility().to_ascii_uppercase(), change.normalize);
    let json = json.ok_or(RegistryRefusal::InvalidLevel { level: String::new() })?;
    configure(&call, change).await?;
    Ok(json.to_string())
}

pub(crate) async fn clear_config(call: Call) -> Result<String> {
    let old = configure(
        &call,
        ConfigureSchemasRequest { compatibility: Some(String::new()), ..Default::default() },
    )
    .await?;
    let is_default = call.subject().is_empty() && old.compatibility.is_empty();
    let level = if is_default { Compatibility::default().name() } else { &old.compatibility };
    let json = config_json("compatibilityLevel", level, old.normalize);
    Ok(json.ok_or_else(|| not_set(&call, 40401, "compatibility level"))?.to_string())
}

pub(crate) async fn mode(call: Call) -> Result<String> {
    let reading = call.read(None, |call, view| match requested(call, view)?.mode.as_str() {
        "" => Err(not_set(call, 40409, "mode")),
        mode => Ok(json!({"mode": mode})),
    });
    reading.await
}

pub(crate) async fn set_mode(mut call: Call) -> Result<String> {
    let mode = call
        .parse_small(|body: Value| Ok(body["mode"].as_str().unwrap_or_default().to_ascii_uppercase()))
        .await?;
    if mode.is_empty() {
        return Err(RegistryRefusal::InvalidMode { mode }.into());
    }
    configure(&call, ConfigureSchemasRequest { mode: Some(mode.clone()), ..Default::default() }).await?;
    Ok(json!({"mode": mode}).to_string())
}

pub(crate) async fn clear_mode(call: Call) -> Result<String> {
    let old =
        configure(&call, ConfigureSchemasRequest { mode: Some(String::new()), ..Default::default() }).await?;
    match old.mode.as_str() {
        "" if call.subject().is_empty() => mode(call).await,
        "" => Err(not_set(&call, 40401, "mode")),
        mode => Ok(json!({"mode": mode}).to_string()),
    }
}
