//! Finds and parses the schemas of subjects and topics.

use std::str::FromStr;

use caudal_client::administration::schemas::ResolvedSchema;
use caudal_client::{Client, Error};
use caudal_schema::{Format, Layout, Reference, Schema};

/// `SUBJECT[@VERSION]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Selector {
    pub(crate) subject: String,
    pub(crate) version: Option<i32>,
}

impl FromStr for Selector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Selector, &'static str> {
        let versioned =
            text.rsplit_once('@').and_then(|(subject, it)| Some((subject, Some(it.parse().ok()?))));
        match versioned.unwrap_or((text, None)) {
            ("", _) | (_, Some(..1)) => {
                Err("expected a subject and an optional version from 1, such as orders-value@2")
            }
            (subject, version) => Ok(Selector { subject: subject.to_owned(), version }),
        }
    }
}

/// An import may have kept a schema that this release cannot parse.
pub(crate) fn parse(resolved: &ResolvedSchema) -> Result<Schema, String> {
    let definition = &resolved.schema.definition;
    let format = Format::from_name(&definition.format)
        .ok_or_else(|| format!("unknown schema type {}", definition.format))?;
    let references: Vec<_> =
        resolved.dependencies.iter().map(|(name, text)| Reference { name, text }).collect();
    Schema::parse(format, &definition.text, &references).map_err(|error| error.to_string())
}

/// The subject and the layout of a topic's values.
pub(crate) async fn of_topic(client: &Client, topic: &str) -> Result<(String, Layout), Error> {
    let described = client.admin().describe_topics(&[topic]).await?.pop().map(|(_, it)| it).transpose()?;
    let settings = described.map(|topic| topic.configs).unwrap_or_default();
    Ok(Layout::of_topic(topic, |key| settings.iter().find(|it| it.key == key).map(|it| it.value.as_str())))
}
