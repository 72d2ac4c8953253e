//! Turns keywords into rules. As the specification requires, keywords that no draft defines are annotations.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::document::{Document, Kind, Value};
use super::limits::{COMPILED_BYTES_MAX, too_large};
use super::number::Number;
use super::pattern::Pattern;
use super::references::{Address, Draft, Located, Resolver, draft_at};
use super::rules::{ANYTHING, Check, Graph, Id, NOTHING, Rule, Types};
use super::{Fault, excerpt};

/// Compiles the first document, and returns its root.
pub(super) fn compile(documents: &[(&str, Document<'_>)]) -> Result<(Graph, Id), Fault> {
    let (resolver, at) = Resolver::new(documents)?;
    let nothing = Rule { check: Check::Type { types: Types::NONE, draft4: false }, schemas: [].into() };
    let graph = Graph { nodes: vec![[].into(), [nothing].into()], has_unevaluated: false, bytes: 0 };
    let (ids, patterns, pending, rules) = Default::default();
    let mut compiler = Compiler { resolver, graph, ids, patterns, pending, at, rules };
    let root = compiler.schedule(at)?;
    while let Some((id, at)) = compiler.pending.pop() {
        compiler.at = at;
        compiler.keywords()?;
        compiler.graph.nodes[id] = compiler.rules.drain(..).collect();
        if compiler.graph.bytes > COMPILED_BYTES_MAX {
            return Err(too_large());
        }
    }
    if has_loop(&compiler.graph) {
        return Err(Fault::new("a $ref leads back to itself without entering a property or an item"));
    }
    Ok((compiler.graph, root))
}

/// Whether a topological sort of the subschemas that apply in place leaves any behind.
fn has_loop(graph: &Graph) -> bool {
    let targets = |id: Id| {
        graph.nodes[id].iter().filter(|rule| rule.check.is_in_place()).flat_map(|rule| &rule.schemas)
    };
    let mut incoming = vec![0_usize; graph.nodes.len()];
    (0..graph.nodes.len()).flat_map(targets).for_each(|target| incoming[*target] += 1);
    let mut free: Vec<_> = (0..graph.nodes.len()).filter(|id| incoming[*id] == 0).collect();
    while let Some(id) = free.pop() {
        for &target in targets(id) {
            incoming[target] -= 1;
            free.extend((incoming[target] == 0).then_some(target));
        }
    }
    incoming.iter().any(|count| *count > 0)
}

struct Compiler<'a> {
    resolver: Resolver<'a>,
    graph: Graph,
    ids: BTreeMap<Address, Id>,
    patterns: BTreeMap<&'a str, Arc<Pattern>>,
    /// A work list, because chains of references can be longer than the stack allows.
    pending: Vec<(Id, Located<'a>)>,
    /// The current subschema, and its rules so far.
    at: Located<'a>,
    rules: Vec<Rule>,
}

fn expected(value: Value<'_>, what: &str) -> Fault {
    Fault::at(value, format!("expected {what}"))
}

fn typed(value: Value<'_>, kind: Kind) -> Result<Value<'_>, Fault> {
    if value.kind() == kind {
        return Ok(value);
    }
    Err(expected(value, &format!("{}, found {}", Types::of_kind(kind), Types::of(value, false))))
}

fn count(value: Value<'_>) -> Result<usize, Fault> {
    value
        .as_number()
        .and_then(|number| number.as_count())
        .ok_or_else(|| expected(value, "a non-negative integer"))
}

fn types(value: Value<'_>) -> Result<Types, Fault> {
    let one = |name: Value<'_>| {
        let types = name.as_str().and_then(Types::named);
        types.ok_or_else(|| {
            expected(name, r#""object", "array", "string", "number", "integer", "boolean" or "null""#)
        })
    };
    if value.kind() != Kind::Array || value.length() == 0 {
        return one(value);
    }
    value.children().try_fold(Types::NONE, |all, name| Ok(all.union(one(name)?)))
}

impl<'a> Compiler<'a> {
    fn node(&mut self, rules: Box<[Rule]>) -> Id {
        self.graph.bytes += 32 + size_of_val(&*rules);
        self.graph.nodes.push(rules);
        self.graph.nodes.len() - 1
    }

    /// An explicit `true` is not [`ANYTHING`], because it marks a property or an item as evaluated.
    fn schedule(&mut self, at: Located<'a>) -> Result<Id, Fault> {
        let address = self.resolver.address(at);
        match (self.ids.get(&address), at.value.as_bool()) {
            (Some(id), _) => Ok(*id),
            (_, Some(false)) => Ok(NOTHING),
            (_, None) if at.value.kind() != Kind::Object => {
                Err(expected(at.value, "a schema (an object or a boolean)"))
            }
            _ => {
                let id = self.node([].into());
                self.ids.insert(address, id);
                self.pending.push((id, at));
                Ok(id)
            }
        }
    }

    fn schema(&mut self, value: Value<'a>) -> Result<Id, Fault> {
        self.schedule(self.resolver.inside(self.at, value))
    }

    fn schemas(&mut self, list: Value<'a>) -> Result<Vec<Id>, Fault> {
        typed(list, Kind::Array)?.children().map(|value| self.schema(value)).collect()
    }

    fn optional(&mut self, keyword: &str) -> Result<Id, Fault> {
        self.at.value.get(keyword).map_or(Ok(ANYTHING), |value| self.schema(value))
    }

    fn members(&self, keyword: &str) -> Result<Vec<(&'a str, Value<'a>)>, Fault> {
        self.at
            .value
            .get(keyword)
            .map_or(Ok(Vec::new()), |value| Ok(typed(value, Kind::Object)?.sorted_members()))
    }

    fn add(&mut self, check: Check, schemas: Vec<Id>) {
        self.graph.bytes += size_of::<Rule>() + size_of_val(&*schemas);
        self.rules.push(Rule { check, schemas: schemas.into() });
    }

    fn text(&mut self, text: &str) -> Box<str> {
        self.graph.bytes += 32 + text.len();
        text.into()
    }

    fn pattern(&mut self, value: Value<'a>) -> Result<Arc<Pattern>, Fault> {
        let source = typed(value, Kind::String)?.text();
        if !self.patterns.contains_key(source) {
            let pattern = Pattern::new(source, COMPILED_BYTES_MAX.saturating_sub(self.graph.bytes)).map_err(
                |reason| Fault::at(value, format!("cannot use the pattern {}: {reason}", excerpt(source))),
            )?;
            self.graph.bytes += pattern.bytes;
            self.patterns.insert(source, Arc::new(pattern));
        }
        Ok(Arc::clone(&self.patterns[source]))
    }

    fn reference(&mut self, value: Value<'a>) -> Result<(), Fault> {
        let reference = typed(value, Kind::String)?.text();
        match self.resolver.resolve(self.at, reference) {
            Some(target) => {
                let target = self.schedule(target)?;
                self.add(Check::AllOf, vec![target]);
            }
            // The value is itself a schema. Its keywords are checked only if the meta-schema is registered as a reference.
            None if draft_at(reference).is_some() => {
                let types = Types::of_kind(Kind::Object).union(Types::of_kind(Kind::Boolean));
                self.add(Check::Type { types, draft4: false }, Vec::new());
            }
            None => {
                let name = excerpt(reference);
                let problem =
                    format!("{name:?} is not in the schema or its references; files and URLs are never read");
                return Err(Fault::at(value, problem));
            }
        }
        Ok(())
    }

    fn keywords(&mut self) -> Result<(), Fault> {
        let (schema, draft) = (self.at.value, self.resolver.draft(self.at));
        // Unused definitions are checked too, because other schemas may refer to them.
        if self.resolver.address(self.at).0 == 0 {
            for (_, definition) in [self.members("definitions")?, self.members("$defs")?].concat() {
                self.schema(definition)?;
            }
        }
        if let Some(value) = schema.get("$ref") {
            self.reference(value)?;
            // Up to draft 7, a reference replaces the object that contains it.
            if draft != Draft::Current {
                return Ok(());
            }
        }
        if let Some(value) = schema.get("type") {
            self.add(Check::Type { types: types(value)?, draft4: draft == Draft::Four }, Vec::new());
        }
        self.properties()?;
        self.items()?;
        for (keyword, value) in schema.sorted_members() {
            match self.assertion(keyword, value)? {
                Some(check) => self.add(check, Vec::new()),
                None => self.applicator(keyword, value)?,
            }
        }
        self.unevaluated("unevaluatedItems", Kind::Array)?;
        self.unevaluated("unevaluatedProperties", Kind::Object)
    }

    /// Keywords without subschemas.
    fn assertion(&mut self, keyword: &str, value: Value<'a>) -> Result<Option<Check>, Fault> {
        let schema = self.at.value;
        let flag = |keyword| schema.get(keyword).and_then(Value::as_bool) == Some(true);
        let bound = |side, exclusive| {
            typed(value, Kind::Number).map(|limit| Check::Bound {
                limit: Number::new(limit.text()).into(),
                side,
                exclusive,
            })
        };
        Ok(Some(match keyword {
            "const" => Check::Enum([self.text(&value.canonical())].into()),
            "enum" => {
                let values: BTreeSet<_> =
                    typed(value, Kind::Array)?.children().map(Value::canonical).collect();
                Check::Enum(values.iter().map(|value| self.text(value)).collect())
            }
            "minimum" => bound(Ordering::Greater, flag("exclusiveMinimum"))?,
            "maximum" => bound(Ordering::Less, flag("exclusiveMaximum"))?,
            "exclusiveMinimum" if value.kind() != Kind::Boolean => bound(Ordering::Greater, true)?,
            "exclusiveMaximum" if value.kind() != Kind::Boolean => bound(Ordering::Less, true)?,
            "multipleOf" => match value.as_number().filter(Number::is_divisor) {
                Some(divisor) => Check::MultipleOf(divisor.into()),
                None => return Err(expected(value, "a positive number with at most 19 significant digits")),
            },
            "minLength" => Check::MinLength(Kind::String, count(value)?),
            "maxLength" => Check::MaxLength(Kind::String, count(value)?),
            "minItems" => Check::MinLength(Kind::Array, count(value)?),
            "maxItems" => Check::MaxLength(Kind::Array, count(value)?),
            "minProperties" => Check::MinLength(Kind::Object, count(value)?),
            "maxProperties" => Check::MaxLength(Kind::Object, count(value)?),
            "pattern" => Check::Pattern(self.pattern(value)?),
            "uniqueItems" if typed(value, Kind::Boolean)?.as_bool() == Some(true) => Check::Unique,
            "required" => {
                let properties = self.members("properties")?.into_iter();
                let defaults =
                    properties.filter(|(_, schema)| schema.get("default").is_some()).map(|(name, _)| name);
                self.required(value, &defaults.collect())?
            }
            "$dynamicRef" | "$recursiveRef" | "extends" | "disallow" | "divisibleBy" => {
                return Err(Fault::at(value, format!("the keyword {keyword} is not supported")));
            }
            _ => return Ok(None),
        }))
    }

    fn required(&mut self, list: Value<'a>, defaults: &BTreeSet<&str>) -> Result<Check, Fault> {
        let names =
            typed(list, Kind::Array)?.children().map(|name| typed(name, Kind::String).map(Value::text));
        let names = names.collect::<Result<BTreeSet<_>, _>>()?;
        Ok(Check::Required(
            names.into_iter().map(|name| (self.text(name), defaults.contains(name))).collect(),
        ))
    }

    /// Keywords with subschemas.
    fn applicator(&mut self, keyword: &str, value: Value<'a>) -> Result<(), Fault> {
        let (check, schemas) = match keyword {
            "allOf" => (Check::AllOf, self.schemas(value)?),
            "anyOf" => (Check::AnyOf, self.schemas(value)?),
            "oneOf" => (Check::OneOf, self.schemas(value)?),
            "not" => (Check::Not, vec![self.schema(value)?]),
            "if" => (
                Check::Conditional,
                vec![self.schema(value)?, self.optional("then")?, self.optional("else")?],
            ),
            "propertyNames" => (Check::PropertyNames, vec![self.schema(value)?]),
            "contains" => {
                let min = self.at.value.get("minContains").map_or(Ok(1), count)?;
                let max = self.at.value.get("maxContains").map_or(Ok(usize::MAX), count)?;
                (Check::Contains { min, max }, vec![self.schema(value)?])
            }
            "dependencies" | "dependentRequired" | "dependentSchemas" => return self.dependencies(keyword),
            _ => return Ok(()),
        };
        if schemas.is_empty() {
            return Err(expected(value, "at least one schema"));
        }
        self.add(check, schemas);
        Ok(())
    }

    fn dependencies(&mut self, keyword: &str) -> Result<(), Fault> {
        for (name, value) in self.members(keyword)? {
            let schema = if value.kind() == Kind::Array {
                let check = self.required(value, &BTreeSet::new())?;
                self.node([Rule { check, schemas: [].into() }].into())
            } else {
                self.schema(value)?
            };
            let name = self.text(name);
            self.add(Check::Dependent(name), vec![schema]);
        }
        Ok(())
    }

    fn properties(&mut self) -> Result<(), Fault> {
        let (named, matched) = (self.members("properties")?, self.members("patternProperties")?);
        let mut schemas = named
            .iter()
            .chain(&matched)
            .map(|(_, value)| self.schema(*value))
            .collect::<Result<Vec<_>, _>>()?;
        schemas.push(self.optional("additionalProperties")?);
        if schemas != [ANYTHING] {
            let names = named.iter().map(|(name, _)| self.text(name)).collect();
            let patterns =
                matched.iter().map(|(_, value)| self.pattern(value.key())).collect::<Result<_, _>>()?;
            self.add(Check::Properties { names, patterns }, schemas);
        }
        Ok(())
    }

    fn items(&mut self) -> Result<(), Fault> {
        let (mut schemas, rest) = match (self.at.value.get("prefixItems"), self.at.value.get("items")) {
            (Some(tuple), _) => (self.schemas(tuple)?, "items"),
            (None, Some(tuple)) if tuple.kind() == Kind::Array => (self.schemas(tuple)?, "additionalItems"),
            (None, Some(_)) => (Vec::new(), "items"),
            (None, None) => return Ok(()),
        };
        schemas.push(self.optional(rest)?);
        self.add(Check::Items, schemas);
        Ok(())
    }

    fn unevaluated(&mut self, keyword: &str, kind: Kind) -> Result<(), Fault> {
        let schema = self.optional(keyword)?;
        if schema == ANYTHING {
            return Ok(());
        }
        // Without other subschemas it means `additionalProperties`, whose changes can be compared.
        if kind == Kind::Object
            && !self.rules.iter().any(|rule| rule.check.is_in_place())
            && let Some(rule) =
                self.rules.iter_mut().find(|rule| matches!(rule.check, Check::Properties { .. }))
            && let Some(rest) = rule.schemas.last_mut().filter(|rest| **rest == ANYTHING)
        {
            *rest = schema;
        } else {
            self.graph.has_unevaluated = true;
            self.add(Check::Unevaluated(kind), vec![schema]);
        }
        Ok(())
    }
}
