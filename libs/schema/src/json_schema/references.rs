//! Resolves `$ref` among a schema and its registered references. A URI is only ever a name.

use std::collections::BTreeMap;

use super::document::{Document, Kind, Value};
use super::limits::{RESOURCES_MAX, URI_BYTES_MAX};
use super::{Fault, excerpt};

/// The drafts, as far as they give the same keywords different meanings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Draft {
    Four,
    /// Also draft 6.
    Seven,
    /// 2019-09, 2020-12, and schemas that declare no draft.
    Current,
}

/// A document, or a subschema with a URI of its own.
struct Resource<'a> {
    document: usize,
    root: Value<'a>,
    uri: String,
    draft: Draft,
}

/// A value, and the resource that contains it.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    pub(super) value: Value<'a>,
    resource: usize,
}

/// A document, and the index of a value in it.
pub(super) type Address = (usize, usize);

#[derive(Default)]
pub(super) struct Resolver<'a> {
    resources: Vec<Resource<'a>>,
    by_uri: BTreeMap<String, usize>,
    by_address: BTreeMap<Address, usize>,
    anchors: BTreeMap<(usize, &'a str), Value<'a>>,
    /// The children of the values that pointers have passed through, so that many references take linear time.
    children: BTreeMap<Address, BTreeMap<String, Value<'a>>>,
}

impl<'a> Resolver<'a> {
    /// Also returns the root of the first document.
    pub(super) fn new(documents: &'a [(&str, Document<'a>)]) -> Result<(Self, Located<'a>), Fault> {
        let mut resolver = Self::default();
        for (document, (name, parsed)) in documents.iter().enumerate() {
            let (root, uri) = (parsed.root(), name.split('#').next().unwrap_or_default().to_owned());
            resolver.add(Resource { document, root, uri, draft: draft(root, Draft::Current)? })?;
        }
        for (resource, (_, parsed)) in documents.iter().enumerate() {
            resolver.scan(parsed.root(), resource)?;
        }
        let root = resolver.root(0);
        Ok((resolver, root))
    }

    fn add(&mut self, resource: Resource<'a>) -> Result<usize, Fault> {
        let index = self.resources.len();
        if index == RESOURCES_MAX || resource.uri.len() > URI_BYTES_MAX {
            let message = format!("a schema can have {RESOURCES_MAX} URIs of up to {URI_BYTES_MAX} bytes");
            return Err(Fault::at(resource.root, message));
        }
        self.by_uri.entry(resource.uri.clone()).or_insert(index);
        self.by_address.insert((resource.document, resource.root.index), index);
        self.resources.push(resource);
        Ok(index)
    }

    /// Finds ids and anchors.
    fn scan(&mut self, value: Value<'a>, mut resource: usize) -> Result<(), Fault> {
        if value.kind() != Kind::Object {
            return value.children().try_for_each(|item| self.scan(item, resource));
        }
        let text = |keyword| value.get(keyword).and_then(Value::as_str);
        let outer = &self.resources[resource];
        // Jackson writes `id` without declaring draft 4.
        let old_id = text("id").filter(|id| outer.draft == Draft::Four || id.starts_with("urn:"));
        let has_siblings = outer.draft == Draft::Current || value.index == 0 || text("$ref").is_none();
        let id = text("$id").or(old_id).filter(|_| has_siblings).unwrap_or_default();
        let (uri, fragment) = id.split_once('#').unwrap_or((id, ""));
        if !uri.is_empty() && absolute(&outer.uri, uri) != outer.uri {
            let (uri, draft) = (absolute(&outer.uri, uri), draft(value, outer.draft)?);
            resource = self.add(Resource { document: outer.document, root: value, uri, draft })?;
        }
        for anchor in [Some(fragment), text("$anchor"), text("$dynamicAnchor")].into_iter().flatten() {
            self.anchors.entry((resource, anchor)).or_insert(value);
        }
        value.members().try_for_each(|(keyword, child)| match keyword {
            "const" | "enum" | "default" | "examples" => Ok(()),
            "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
            | "dependentSchemas" => child.children().try_for_each(|schema| self.scan(schema, resource)),
            _ => self.scan(child, resource),
        })
    }

    fn root(&self, resource: usize) -> Located<'a> {
        let value = self.resources[resource].root;
        self.inside(Located { value, resource }, value)
    }

    pub(super) fn address(&self, at: Located<'a>) -> Address {
        (self.resources[at.resource].document, at.value.index)
    }

    pub(super) fn draft(&self, at: Located<'a>) -> Draft {
        self.resources[at.resource].draft
    }

    /// Locates a subschema of `parent`.
    pub(super) fn inside(&self, parent: Located<'a>, value: Value<'a>) -> Located<'a> {
        let own = self.by_address.get(&self.address(Located { value, ..parent }));
        Located { value, resource: own.copied().unwrap_or(parent.resource) }
    }

    pub(super) fn resolve(&mut self, from: Located<'a>, reference: &str) -> Option<Located<'a>> {
        let (uri, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let mut at = self.root(if uri.is_empty() {
            from.resource
        } else {
            *self.by_uri.get(&absolute(&self.resources[from.resource].uri, uri)).or(self.by_uri.get(uri))?
        });
        let fragment = percent_encoding::percent_decode_str(fragment).decode_utf8().ok()?;
        if !fragment.is_empty() && !fragment.starts_with('/') {
            let anchors: &BTreeMap<(usize, &str), Value<'a>> = &self.anchors;
            return Some(Located { value: *anchors.get(&(at.resource, &*fragment))?, ..at });
        }
        for step in fragment.split('/').skip(1) {
            let (address, parent) = (self.address(at), at.value);
            let children = self.children.entry(address).or_insert_with(|| match parent.kind() {
                Kind::Object => parent.members().map(|(key, child)| (key.to_owned(), child)).collect(),
                _ => parent.children().enumerate().map(|(index, child)| (index.to_string(), child)).collect(),
            });
            let child = *children.get(&step.replace("~1", "/").replace("~0", "~"))?;
            at = self.inside(at, child);
        }
        Some(at)
    }
}

fn draft(schema: Value<'_>, inherited: Draft) -> Result<Draft, Fault> {
    let Some(declared) = schema.get("$schema") else { return Ok(inherited) };
    draft_at(declared.text()).ok_or_else(|| {
        let name = excerpt(declared.text());
        Fault::at(declared, format!("{name:?} is not supported; use draft 4, 6, 7, 2019-09 or 2020-12"))
    })
}

/// The draft whose meta-schema has this URI. The dialect of OpenAPI 3.1 adds only annotations to 2020-12.
pub(super) fn draft_at(uri: &str) -> Option<Draft> {
    let (_, address) = uri.trim_end_matches('#').split_once("://")?;
    match address.strip_prefix("json-schema.org/") {
        Some("draft-04/schema") => Some(Draft::Four),
        Some("draft-06/schema" | "draft-07/schema") => Some(Draft::Seven),
        Some("draft/2019-09/schema" | "draft/2020-12/schema" | "schema") => Some(Draft::Current),
        _ => address.starts_with("spec.openapis.org/oas/3.1/dialect/").then_some(Draft::Current),
    }
}

/// Resolves a URI reference against a base, which may itself be relative.
fn absolute(base: &str, reference: &str) -> String {
    if reference.split('/').next().is_some_and(|first| first.contains(':')) {
        return reference.to_owned();
    }
    let mut segments: Vec<_> = base.split('/').collect();
    let origin = if base.contains("://") { 3 } else { 0 };
    segments.truncate(if reference.starts_with('/') { origin } else { origin.max(segments.len() - 1) });
    for segment in reference.trim_start_matches('/').split('/') {
        match segment {
            "." => {}
            ".." if segments.len() > origin => segments.truncate(segments.len() - 1),
            _ => segments.push(segment),
        }
    }
    segments.join("/")
}
