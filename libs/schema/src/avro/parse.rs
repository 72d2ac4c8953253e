//! Parses Avro schemas, and writes their canonical form.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::logical::{Logical, integer};
use super::{Avro, Encoding, Field, Type, TypeId, full_name, split_name};
use crate::json::{self, Json, quoted};
use crate::limits::NAME_BYTES_MAX;
use crate::{Format, Invalid, Reference, SchemaError};

impl Avro {
    pub(crate) fn parse(text: &str, references: &[Reference<'_>]) -> Result<Avro, SchemaError> {
        Parser { is_strict: true, ..Parser::default() }.all(text, references)
    }

    /// Parses a schema that some registry has accepted. It tolerates faults that do not prevent reading, such as invalid names.
    /// The caller bounds the size of the texts.
    pub fn parse_registered(text: &str, references: &[Reference<'_>]) -> Result<Avro, SchemaError> {
        Parser::default().all(text, references)
    }
}

#[derive(Default)]
struct Parser {
    is_strict: bool,
    types: Vec<Type>,
    named: BTreeMap<Arc<str>, TypeId>,
    /// Those without attributes are shared.
    primitives: BTreeMap<Arc<str>, TypeId>,
    /// The first type of the current document, which may repeat the definitions of its references.
    first: TypeId,
    fields: usize,
    canonical: String,
}

impl Parser {
    fn all(mut self, text: &str, references: &[Reference<'_>]) -> Result<Avro, SchemaError> {
        for Reference { name, text } in references {
            let invalid =
                |error| SchemaError::invalid(Format::Avro, format!("in the reference {name:?}: {error}"));
            self.document(text).map_err(invalid)?;
        }
        let root = self.document(text).map_err(|error| SchemaError::invalid(Format::Avro, error))?;
        self.types.shrink_to_fit();
        Ok(Avro { types: self.types, root, fields: self.fields, canonical: self.canonical })
    }

    fn document(&mut self, text: &str) -> Result<TypeId, Invalid> {
        (self.first, self.canonical) = (self.types.len(), String::new());
        // Avro's parser for Java accepts comments. The canonical form has none, because other parsers do not.
        let text = json::blank_comments(text);
        self.schema(&json::parse_source(&text)?, "")
    }

    fn add(&mut self, name: &str, encoding: Encoding) -> TypeId {
        self.types.push(Type { name: name.into(), encoding, ..Type::default() });
        self.types.len() - 1
    }

    fn write(&mut self, parts: &[&str]) {
        self.canonical.extend(parts.iter().copied());
    }

    fn schema(&mut self, schema: &Json<'_>, namespace: &str) -> Result<TypeId, Invalid> {
        let attribute = |name| schema.get(name).ok_or_else(|| lacks(name));
        let kind: &str = match schema {
            Json::Array(branches) => return self.union(branches, namespace),
            Json::String(kind) => kind,
            _ => match attribute("type")? {
                Json::String(kind) => kind,
                inner => return self.schema(inner, namespace),
            },
        };
        match kind {
            "array" | "map" => {
                let key = if kind == "map" { "values" } else { "items" };
                self.write(&["{\"type\":\"", kind, "\",\"", key, "\":"]);
                let item = self.schema(attribute(key)?, namespace)?;
                self.write(&[&attributes(schema, &["type", key]), "}"]);
                Ok(self.add(kind, if kind == "map" { Encoding::Map(item) } else { Encoding::Array(item) }))
            }
            "record" | "error" | "enum" | "fixed" if schema.get("name").is_some() => {
                self.define(kind, schema, namespace)
            }
            _ => self.mention(kind, schema, namespace),
        }
    }

    /// A primitive type, or one that has been defined.
    fn mention(&mut self, kind: &str, schema: &Json<'_>, namespace: &str) -> Result<TypeId, Invalid> {
        let attributes = attributes(schema, &["type"]);
        let id = match (primitive(kind), self.primitives.get(kind).copied()) {
            (_, Some(id)) if attributes.is_empty() => id,
            (Some(encoding), _) => {
                let id = self.add(kind, encoding);
                self.annotate(id, schema, &attributes);
                self.primitives.extend(attributes.is_empty().then(|| (kind.into(), id)));
                id
            }
            (None, _) => match self.named.get(&*full_name(kind, namespace)).or(self.named.get(kind)) {
                Some(id) => *id,
                None if matches!(kind, "record" | "enum" | "fixed") => return Err(lacks("name")),
                None => {
                    let advice = "define it before its first use, or add a reference";
                    return Err(Invalid::mismatch(format_args!("undefined type {kind:?}; {advice}")));
                }
            },
        };
        let (space, short) = split_name(kind);
        let is_reserved = primitive(short).is_some() || matches!(short, "array" | "map");
        let name = quoted(if space == namespace && !space.is_empty() && !is_reserved { short } else { kind });
        if attributes.is_empty() {
            self.write(&[&name])
        } else {
            self.write(&["{\"type\":", &name, &attributes, "}"])
        }
        Ok(id)
    }

    fn annotate(&mut self, id: TypeId, schema: &Json<'_>, attributes: &str) {
        let annotated = &mut self.types[id];
        annotated.logical = Logical::of(schema, &annotated.encoding);
        annotated.attributes = attributes.strip_prefix(',').map(|members| format!("{{{members}}}").into());
    }

    fn define(&mut self, kind: &str, schema: &Json<'_>, outer: &str) -> Result<TypeId, Invalid> {
        let name = schema.text("name").ok_or_else(|| lacks("name"))?;
        let name = full_name(name, schema.text("namespace").unwrap_or(outer));
        let (namespace, short) = split_name(&name);
        self.check_name(short, name.len())?;
        // The name is defined before the fields, which can refer to it.
        let id = self.add(&name, Encoding::Record(Vec::new()));
        let previous = self.named.insert(self.types[id].name.clone(), id);
        if self.is_strict && (previous >= Some(self.first) || primitive(&name).is_some()) {
            return Err(Invalid::mismatch(format_args!("the type {name:?} is already defined")));
        }
        self.write(&[
            "{\"type\":\"",
            kind,
            "\",\"name\":",
            &quoted(if name.starts_with('.') { &name } else { short }),
        ]);
        if namespace != outer {
            self.write(&[",\"namespace\":", &quoted(namespace)]);
        }
        self.write(&[&member(schema, "doc")]);
        let (key, encoding) = match kind {
            "fixed" => {
                let size = integer(schema, "size").filter(|size| *size >= 0 || !self.is_strict);
                let size = size.ok_or_else(|| lacks("size"))?;
                self.write(&[",\"size\":", &size.to_string()]);
                ("size", Encoding::Fixed(size))
            }
            "enum" => ("symbols", self.symbols(id, schema)?),
            _ => ("fields", Encoding::Record(self.fields(id, schema, namespace)?)),
        };
        let attributes = attributes(schema, &["type", "name", "namespace", "doc", key]);
        self.write(&[&attributes, "}"]);
        self.types[id].encoding = encoding;
        self.types[id].aliases = self.aliases(schema)?;
        self.annotate(id, schema, &attributes);
        Ok(id)
    }

    fn symbols(&mut self, id: TypeId, schema: &Json<'_>) -> Result<Encoding, Invalid> {
        let symbols = schema.get("symbols").and_then(strings).ok_or_else(|| lacks("symbols"))?;
        for symbol in &symbols {
            self.check_name(symbol, symbol.len())?;
            self.declare(id, "symbol", symbol.clone())?;
        }
        let kind = &mut self.types[id];
        kind.default_symbol = schema.text("default").and_then(|name| kind.positions.get(name).copied());
        let has_default = kind.default_symbol.is_some();
        if let Some(default) = schema.get("default").filter(|_| self.is_strict && !has_default) {
            return Err(default.unexpected("one of the enum's symbols as its default"));
        }
        self.write(&[&member(schema, "symbols")]);
        Ok(Encoding::Enum { symbols, has_default })
    }

    fn fields(&mut self, id: TypeId, record: &Json<'_>, namespace: &str) -> Result<Vec<Field>, Invalid> {
        let Some(Json::Array(declared)) = record.get("fields") else { return Err(lacks("fields")) };
        let mut fields = Vec::new();
        self.write(&[",\"fields\":["]);
        for field in declared {
            let name: Arc<str> = field.text("name").ok_or_else(|| lacks("name"))?.into();
            self.check_name(&name, name.len())?;
            self.declare(id, "field", name.clone())?;
            self.write(&[
                if fields.is_empty() { "" } else { "," },
                "{\"name\":",
                &quoted(&name),
                ",\"type\":",
            ]);
            let kind = field.get("type").ok_or_else(|| lacks("type").in_field(&name))?;
            let type_id = self.schema(kind, namespace).map_err(|error| error.in_field(&name))?;
            let rest = attributes(field, &["name", "type", "doc", "default"]);
            self.write(&[&member(field, "doc"), &member(field, "default"), &rest, "}"]);
            let default = find(field, "default").map(|default| default.to_string().into());
            let aliases = self.aliases(field).map_err(|error| error.in_field(&name))?;
            fields.push(Field { name, aliases, type_id, default });
        }
        self.write(&["]"]);
        self.fields += fields.len();
        Ok(fields)
    }

    fn union(&mut self, branches: &[Json<'_>], namespace: &str) -> Result<TypeId, Invalid> {
        let (id, mut ids) = (self.add("union", Encoding::Null), Vec::new());
        self.write(&["["]);
        for branch in branches {
            self.write(&[if ids.is_empty() { "" } else { "," }]);
            let branch = self.schema(branch, namespace)?;
            if matches!(self.types[branch].encoding, Encoding::Union(_)) {
                return Err(Invalid::mismatch("a union within a union is not allowed"));
            }
            self.declare(id, "union branch", self.types[branch].name.clone())?;
            ids.push(branch);
        }
        self.write(&["]"]);
        self.types[id].encoding = Encoding::Union(ids);
        Ok(id)
    }

    /// Records the name of a type's next field, symbol or branch.
    fn declare(&mut self, id: TypeId, what: &str, name: Arc<str>) -> Result<(), Invalid> {
        let positions = &mut self.types[id].positions;
        if self.is_strict && positions.contains_key(&name) {
            return Err(Invalid::mismatch(format_args!("the {what} {name:?} occurs twice")));
        }
        positions.insert(name, positions.len());
        Ok(())
    }

    fn aliases(&self, schema: &Json<'_>) -> Result<Vec<Arc<str>>, Invalid> {
        let aliases = schema.get("aliases").map_or(Some(Vec::new()), strings);
        if !self.is_strict {
            return Ok(aliases.unwrap_or_default());
        }
        aliases
            .filter(|all| all.iter().all(|alias| alias.len() <= NAME_BYTES_MAX))
            .ok_or_else(|| lacks("aliases"))
    }

    /// Like Avro for Java, it accepts letters outside ASCII. Namespaces are not checked, because many contain hyphens.
    fn check_name(&self, name: &str, full_length: usize) -> Result<(), Invalid> {
        let rule = if !self.is_strict {
            return Ok(());
        } else if full_length > NAME_BYTES_MAX {
            format!("a full name of at most {NAME_BYTES_MAX} bytes")
        } else if name.starts_with(|c: char| !c.is_numeric())
            && name.chars().all(|c| c.is_alphanumeric() || c == '_')
        {
            return Ok(());
        } else {
            "a name of letters, digits and underscores that does not begin with a digit".to_owned()
        };
        Err(Json::String(name.into()).unexpected(&rule))
    }
}

fn primitive(name: &str) -> Option<Encoding> {
    Some(match name {
        "null" => Encoding::Null,
        "boolean" => Encoding::Boolean,
        "int" => Encoding::Int,
        "long" => Encoding::Long,
        "float" => Encoding::Float,
        "double" => Encoding::Double,
        "bytes" => Encoding::Bytes,
        "string" => Encoding::String,
        _ => return None,
    })
}

fn lacks(attribute: &str) -> Invalid {
    Invalid::mismatch(format_args!("the attribute `{attribute}` is missing or invalid"))
}

fn strings(list: &Json<'_>) -> Option<Vec<Arc<str>>> {
    let Json::Array(items) = list else { return None };
    items.iter().map(|item| item.as_str().map(Arc::from)).collect()
}

/// Unlike [`Json::get`], it also finds null.
fn find<'a>(object: &'a Json<'a>, name: &str) -> Option<&'a Json<'a>> {
    let Json::Object(members) = object else { return None };
    members.iter().rfind(|(key, _)| key == name).map(|(_, value)| value)
}

/// One member after a comma, or nothing.
fn member(object: &Json<'_>, name: &str) -> String {
    find(object, name).map_or_else(String::new, |value| format!(",\"{name}\":{value}"))
}

/// The other members in alphabetical order, each after a comma.
fn attributes(object: &Json<'_>, except: &[&str]) -> String {
    let Json::Object(members) = object else { return String::new() };
    let mut sorted = BTreeMap::new();
    sorted.extend(
        members.iter().map(|(name, value)| (&**name, value)).filter(|(name, _)| !except.contains(name)),
    );
    sorted.into_iter().map(|(name, value)| format!(",{}:{value}", quoted(name))).collect()
}
