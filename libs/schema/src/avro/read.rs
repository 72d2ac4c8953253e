//! Reads Avro's binary encoding.

use super::{Avro, Encoding, TypeId};
use crate::binary::{Budget, Reader};
use crate::{Allowance, Invalid, Scalar};

/// What the next value is within the record, array, map or union that contains it.
#[derive(Debug, Clone, Copy)]
pub enum Step<'a> {
    /// The field with this name.
    Field(&'a str),
    /// An item of an array.
    Item,
    /// The value for this key.
    Key(&'a str),
    /// The branch at this position.
    Branch(usize),
}

/// Receives the values of a payload in order.
pub trait Visitor {
    /// Whether it keeps the values, so that their memory must be bounded.
    const KEEPS_VALUES: bool = false;
    /// Whether an `int` may have 64 bits, and a block may state a wrong size.
    const IS_TOLERANT: bool = false;

    /// A value without parts.
    fn scalar(&mut self, _id: TypeId, _value: Scalar<'_>) {}
    /// The start of a record, an array, a map or a union.
    fn open(&mut self, _id: TypeId) {}
    /// Precedes each part of the type `id`.
    fn step(&mut self, _id: TypeId, _step: Step<'_>) {}
    /// The end of what was opened last.
    fn close(&mut self, _id: TypeId) {}
}

/// Only validates.
impl Visitor for () {}

impl Avro {
    /// Reads a whole payload. It allocates only to report an error.
    pub fn read<V: Visitor>(&self, payload: &[u8], visitor: &mut V) -> Result<(), Invalid> {
        if self.is_raw() {
            visitor.scalar(self.root, Scalar::Bytes(payload));
            return Ok(());
        }
        self.read_type(self.root, payload, visitor)
    }

    pub(crate) fn validate(&self, payload: &[u8], allowance: &Allowance) -> Result<(), Invalid> {
        if self.is_raw() {
            return Ok(());
        }
        let budget = Budget::of_work(payload.len());
        let mut walk = Walk { schema: self, reader: Reader::new(payload), budget, visitor: &mut () };
        walk.budget.limit_to(allowance);

        let outcome = walk.payload(self.root);
        walk.budget.settle(allowance).and(outcome)
    }

    pub(super) fn read_type<V: Visitor>(
        &self,
        id: TypeId,
        payload: &[u8],
        visitor: &mut V,
    ) -> Result<(), Invalid> {
        let budget =
            if V::KEEPS_VALUES { Budget::of_memory(payload.len()) } else { Budget::of_work(payload.len()) };
        Walk { schema: self, reader: Reader::new(payload), budget, visitor }.payload(id)
    }
}

struct Walk<'a, V> {
    schema: &'a Avro,
    reader: Reader<'a>,
    budget: Budget,
    visitor: &'a mut V,
}

impl<'a, V: Visitor> Walk<'a, V> {
    fn payload(&mut self, id: TypeId) -> Result<(), Invalid> {
        self.value(id, 0)?;
        if self.reader.rest.is_empty() { Ok(()) } else { Err(self.reader.malformed("extra bytes")) }
    }

    fn value(&mut self, id: TypeId, depth: usize) -> Result<(), Invalid> {
        self.budget.value(depth)?;
        match &self.schema.types[id].encoding {
            Encoding::Record(fields) => {
                self.visitor.open(id);
                for field in fields {
                    self.keep(&field.name)?;
                    self.visitor.step(id, Step::Field(&field.name));
                    self.value(field.type_id, depth + 1).map_err(|error| error.in_field(&field.name))?;
                }
            }
            Encoding::Union(branches) => {
                let at = self.choose(branches.len(), "an unknown union branch")?;
                if V::KEEPS_VALUES {
                    self.keep(self.schema.types[branches[at]].short_name())?;
                }
                self.visitor.open(id);
                self.visitor.step(id, Step::Branch(at));
                self.value(branches[at], depth + 1)?;
            }
            Encoding::Array(item) => self.blocks(id, *item, false, depth + 1)?,
            Encoding::Map(item) => self.blocks(id, *item, true, depth + 1)?,
            encoding => return self.scalar(encoding).map(|value| self.visitor.scalar(id, value)),
        }
        self.visitor.close(id);
        Ok(())
    }

    #[inline]
    fn scalar(&mut self, encoding: &'a Encoding) -> Result<Scalar<'a>, Invalid> {
        Ok(match encoding {
            Encoding::Boolean => match self.reader.array()? {
                [byte @ (0 | 1)] => Scalar::Bool(byte == 1),
                _ => return Err(self.reader.malformed("an invalid boolean")),
            },
            Encoding::Int => match self.reader.zigzag()? {
                number if V::IS_TOLERANT || i32::try_from(number).is_ok() => Scalar::Long(number),
                _ => return Err(self.reader.malformed("an int of more than 32 bits")),
            },
            Encoding::Long => Scalar::Long(self.reader.zigzag()?),
            Encoding::Float => Scalar::Float(f32::from_le_bytes(self.reader.array()?)),
            Encoding::Double => Scalar::Double(f64::from_le_bytes(self.reader.array()?)),
            Encoding::Bytes => Scalar::Bytes(self.sized()?.rest),
            Encoding::String => Scalar::Text(self.sized()?.text()?),
            Encoding::Fixed(size) => Scalar::Bytes(self.reader.take(*size)?.rest),
            Encoding::Enum { symbols, .. } => {
                let symbol = &symbols[self.choose(symbols.len(), "an unknown enum symbol")?];
                self.keep(symbol)?;
                Scalar::Text(symbol)
            }
            _ => Scalar::Null,
        })
    }

    /// The items of an array or a map. Nothing is reserved for the count that a block claims.
    fn blocks(&mut self, id: TypeId, item: TypeId, has_keys: bool, depth: usize) -> Result<(), Invalid> {
        self.visitor.open(id);
        let mut index = 0;
        loop {
            let count = self.reader.zigzag()?;
            let size = match count {
                0 => return Ok(()),
                ..0 => Some(self.reader.zigzag()?),
                1.. => None,
            };
            let before = self.reader.rest.len();
            for _ in 0..count.unsigned_abs() {
                if has_keys {
                    let key = self.sized()?.text()?;
                    self.visitor.step(id, Step::Key(key));
                    self.value(item, depth).map_err(|error| error.in_field(key))?;
                } else {
                    self.visitor.step(id, Step::Item);
                    self.value(item, depth).map_err(|error| error.in_item(index))?;
                }
                index += 1;
            }
            // A reader that skips the field relies on the size.
            if !V::IS_TOLERANT && size.is_some_and(|size| size != (before - self.reader.rest.len()) as i64) {
                return Err(self.reader.malformed("a block of the wrong size"));
            }
        }
    }

    fn keep(&mut self, name: &str) -> Result<(), Invalid> {
        if V::KEEPS_VALUES { self.budget.spend(name.len()) } else { Ok(()) }
    }

    #[inline]
    fn sized(&mut self) -> Result<Reader<'a>, Invalid> {
        let length = self.reader.zigzag()?;
        self.reader.take(length)
    }

    fn choose(&mut self, choices: usize, problem: &'static str) -> Result<usize, Invalid> {
        let chosen = usize::try_from(self.reader.zigzag()?).ok().filter(|at| *at < choices);
        chosen.ok_or_else(|| self.reader.malformed(problem))
    }
}
