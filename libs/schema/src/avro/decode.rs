//! Converts Avro to JSON. It differs from Avro's JSON encoding in that logical types are readable and optional values are bare.

use super::logical::Logical;
use super::{Avro, Encoding, Step, Type, TypeId, Visitor};
use crate::decimal::Decimal;
use crate::frame::uuid_text;
use crate::output::Output;
use crate::{Invalid, Scalar};

impl Avro {
    pub(crate) fn to_json(&self, payload: &[u8], out: Output) -> Result<String, Invalid> {
        let mut printer = Printer { types: &self.types, out, closers: Vec::new() };
        self.read(payload, &mut printer)?;
        printer.out.finish()
    }
}

struct Printer<'a> {
    types: &'a [Type],
    out: Output,
    closers: Vec<&'static str>,
}

impl Printer<'_> {
    fn begin(&mut self, opener: &str, closer: &'static str) {
        self.out.raw(opener);
        self.closers.push(closer);
    }
}

impl Visitor for Printer<'_> {
    fn scalar(&mut self, id: TypeId, value: Scalar<'_>) {
        let out = &mut self.out;
        match (self.types[id].logical, value) {
            _ if out.is_full => {}
            (Some(Logical::Temporal(kind, unit)), Scalar::Long(count)) => {
                out.scalar(
                    kind.format(i128::from(count) * i128::from(unit)).as_deref().map_or(value, Scalar::Text),
                );
            }
            (Some(Logical::Decimal { precision, scale }), Scalar::Bytes(bytes)) => {
                match Decimal::from_bytes(bytes, scale).filter(|number| number.precision() <= precision) {
                    Some(number) => out.raw(&number.to_string()),
                    // A string could be mistaken for digits.
                    None => out.raw(&format!("{bytes:?}")),
                }
            }
            (Some(Logical::Uuid), Scalar::Bytes(bytes)) => {
                out.string(&uuid_text(bytes.try_into().expect("invariant: a UUID has 16 bytes")));
            }
            (_, Scalar::Bytes(bytes)) if !out.has_byte_arrays => {
                out.string(&bytes.iter().copied().map(char::from).collect::<String>())
            }
            _ => out.scalar(value),
        }
    }

    fn open(&mut self, id: TypeId) {
        match self.types[id].encoding {
            Encoding::Union(_) => {}
            Encoding::Array(_) => self.begin("[", "]"),
            _ => self.begin("{", "}"),
        }
    }

    fn step(&mut self, id: TypeId, step: Step<'_>) {
        let types = self.types;
        match (step, &types[id].encoding) {
            (Step::Field(name) | Step::Key(name), _) => self.out.key(name),
            (Step::Item, _) => self.out.item(),
            (Step::Branch(at), Encoding::Union(ids))
                if types[id].is_tagged() && !types[ids[at]].is_nullable() =>
            {
                self.begin("{", "}");
                self.out.key(&types[ids[at]].name);
            }
            (Step::Branch(_), _) => self.begin("", ""),
        }
    }

    fn close(&mut self, _id: TypeId) {
        self.out.raw(self.closers.pop().unwrap_or_default());
    }
}
