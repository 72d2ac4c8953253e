//! Avro's rules of schema resolution.

use std::mem::discriminant;

use super::logical::Logical;
use super::{Avro, Encoding, Field, Type, TypeId, full_name, split_name};
use crate::Incompatibility;
use crate::comparison::Comparison;
use crate::error::alternatives;

impl Avro {
    pub(crate) fn incompatibilities(&self, writer: &Avro) -> Vec<Incompatibility> {
        let mut resolution = Resolution { reader: self, writer, comparison: Comparison::default() };
        resolution.comparison.require("", self.root, writer.root);
        while let Some((read, written)) = resolution.comparison.next_pair() {
            resolution.compare(read, written);
        }
        resolution.comparison.finish()
    }
}

struct Resolution<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    comparison: Comparison<'a>,
}

impl<'a> Resolution<'a> {
    fn compare(&mut self, read_id: TypeId, written_id: TypeId) {
        let (read, written) = (&self.reader.types[read_id], &self.writer.types[written_id]);
        self.comparison.spend(read.aliases.len());
        if let Some(Logical::Decimal { scale, .. }) = read.logical
            && let Some(Logical::Decimal { scale: original, .. }) = written.logical
            && scale != original
        {
            let problem = format!("the scale is {scale} in the reader, but {original} in the writer");
            self.comparison.report("TYPE_MISMATCH", "", &problem);
        }
        if let Some(Logical::Temporal(_, unit)) = read.logical
            && let Some(Logical::Temporal(_, original)) = written.logical
            && unit != original
        {
            let problem =
                "the time has another unit in the reader than in the writer, so its values would change";
            self.comparison.report("TYPE_MISMATCH", "", problem);
        }
        match (&read.encoding, &written.encoding) {
            (_, Encoding::Union(branches)) => branches.iter().for_each(|id| self.require("", read_id, *id)),
            (Encoding::Union(branches), _) => match self.branch(read, branches, written) {
                Some(id) => self.require("", id, written_id),
                None => self.mismatch("MISSING_UNION_BRANCH", "", read_id, written_id),
            },
            _ if !is_readable(read, written) => self.mismatch("TYPE_MISMATCH", "", read_id, written_id),
            _ if !has_name(read, written) => {
                let problem = format!(
                    "the type is named {} in the reader, but {} in the writer; keep the name, or add an alias",
                    read.name, written.name
                );
                self.comparison.report("NAME_MISMATCH", "", &problem);
            }
            (Encoding::Array(read), Encoding::Array(written))
            | (Encoding::Map(read), Encoding::Map(written)) => {
                self.require("[]", *read, *written);
            }
            (Encoding::Fixed(read), Encoding::Fixed(written)) if read != written => {
                let problem = format!("the size is {read} in the reader, but {written} in the writer");
                self.comparison.report("FIXED_SIZE_MISMATCH", "", &problem);
            }
            (Encoding::Enum { has_default: false, .. }, Encoding::Enum { symbols, .. }) => {
                self.comparison.spend(symbols.len());
                let symbols = symbols.iter().map(|symbol| &**symbol);
                let missing =
                    alternatives(&mut symbols.filter(|symbol| !read.positions.contains_key(*symbol)));
                if !missing.is_empty() {
                    let problem = format!(
                        "the writer allows {missing}, but the reader has no such symbol and no default"
                    );
                    self.comparison.report("MISSING_ENUM_SYMBOLS", "", &problem);
                }
            }
            (Encoding::Record(fields), Encoding::Record(sources)) => self.fields(fields, written, sources),
            _ => {}
        }
    }

    fn fields(&mut self, fields: &'a [Field], written: &Type, sources: &[Field]) {
        for field in fields {
            self.comparison.spend(1 + field.aliases.len());
            match [&field.name].into_iter().chain(&field.aliases).find_map(|name| written.positions.get(name))
            {
                Some(at) => self.require(&field.name, field.type_id, sources[*at].type_id),
                None if field.default.is_some() => self.default(field),
                None => self.comparison.report(
                    "READER_FIELD_MISSING_DEFAULT_VALUE",
                    &field.name,
                    "it is missing from the writer and has no default in the reader",
                ),
            }
        }
    }

    /// The parser accepts a default of the wrong type, but no reader can use it.
    fn default(&mut self, field: &Field) {
        if self.comparison.is_exhausted() {
            return;
        }
        let (is_mismatch, steps) = self.reader.check_default(field);
        self.comparison.spend(steps);
        if is_mismatch {
            let expected = self.reader.describe(field.type_id);
            let problem = format!(
                "it is missing from the writer, and its default in the reader is not a valid {expected}"
            );
            self.comparison.report("READER_FIELD_MISSING_DEFAULT_VALUE", &field.name, &problem);
        }
    }

    /// A pair of types is compared only once, but every field whose type has changed is reported.
    fn require(&mut self, step: &'a str, read_id: TypeId, written_id: TypeId) {
        let (read, written) = (&self.reader.types[read_id], &self.writer.types[written_id]);
        if is_readable(read, written)
            || [read, written].iter().any(|one| matches!(one.encoding, Encoding::Union(_)))
        {
            self.comparison.require(step, read_id, written_id);
        } else {
            self.mismatch("TYPE_MISMATCH", step, read_id, written_id);
        }
    }

    /// The branch that a reader selects: the one with the same name, or else the first that matches.
    fn branch(&mut self, union: &Type, branches: &[TypeId], written: &Type) -> Option<TypeId> {
        let same = union.positions.get(&written.name).map(|at| &branches[*at]);
        same.into_iter().chain(branches).copied().find(|id| {
            let read = &self.reader.types[*id];
            self.comparison.spend(1 + read.aliases.len());
            is_readable(read, written) && has_name(read, written)
        })
    }

    fn mismatch(&mut self, rule: &'static str, step: &str, read: TypeId, written: TypeId) {
        let (read, written) = (self.reader.describe(read), self.writer.describe(written));
        self.comparison.report(
            rule,
            step,
            &format!("the writer allows {written}, which the reader cannot read as {read}"),
        );
    }
}

/// Whether the types are of the same kind, or the writer's can be promoted.
pub(super) fn is_readable(read: &Type, written: &Type) -> bool {
    use Encoding::{Bytes, Double, Float, Int, Long, String};
    discriminant(&read.encoding) == discriminant(&written.encoding)
        || matches!(
            (&read.encoding, &written.encoding),
            (Long, Int)
                | (Float, Int | Long)
                | (Double, Int | Long | Float)
                | (Bytes, String)
                | (String, Bytes)
        )
}

pub(super) fn has_name(read: &Type, written: &Type) -> bool {
    let is_alias =
        |alias: &str| full_name(alias, split_name(&read.name).0).trim_start_matches('.') == &*written.name;
    !read.is_named()
        || read.short_name() == written.short_name()
        || read.aliases.iter().any(|alias| is_alias(alias))
}
