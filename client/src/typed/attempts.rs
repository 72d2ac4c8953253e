//! Finds the forms that a type accepts if it does not ask for any.
//!
//! For `flatten` and for tagged and untagged enums, `serde` buffers values before it knows their types. The first attempt offers
//! the forms of JSON. If the type rejects them, further attempts offer other forms of the same values.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use caudal_schema::value::Value;
use caudal_schema::{Format, Invalid};
use serde::de::{self, DeserializeOwned};

use super::deserializer::ValueDeserializer;

/// A departure from the first attempt. It applies to the whole record, and earlier ones are tried first. None may
/// withhold a field: a value that does not fit its type would then be read as absent.
#[derive(Clone, Copy)]
pub(super) enum Choice {
    /// Such as the count of a timestamp.
    SecondForms,
    DecimalsAsText,
    DecimalsAsDoubles,
    /// For a type that is named like a decimal, but takes no text.
    DecimalTypesAsDoubles,
    FallbackSymbols,
    SymbolsAsNumbers,
    BareUnions,
    Aliases,
}

pub(super) struct Attempt {
    pub(super) format: Format,
    pub(super) is_pinned: bool,
    /// One bit for each [`Choice`].
    chosen: u8,
    /// The choices that have mattered in any attempt.
    relevant: Cell<u8>,
    /// Names that resolution has added, and that the type rejects. Their addresses tell the fields of different records apart.
    omitted: RefCell<BTreeSet<usize>>,
    /// Names that resolution has added without knowing whether the type has them.
    offered: RefCell<BTreeMap<usize, String>>,
    /// The type has both names of a renamed field, so it must receive only one.
    pub(super) rejects_repeats: Cell<bool>,
}

impl Attempt {
    pub(super) fn chooses(&self, choice: Choice) -> bool {
        let bit = 1 << choice as u8;
        self.relevant.set(self.relevant.get() | bit);
        self.chosen & bit != 0
    }

    pub(super) fn omit(&self, name: &str) {
        self.omitted.borrow_mut().insert(name.as_ptr().addr());
    }

    pub(super) fn omits(&self, name: &str) -> bool {
        self.omitted.borrow().contains(&name.as_ptr().addr())
    }

    /// Whether to offer a name. If the type denies it as unknown, the next attempt does not.
    pub(super) fn offers(&self, name: &str) -> bool {
        self.offered.borrow_mut().insert(name.as_ptr().addr(), name.to_owned());
        !self.omits(name)
    }

    /// Repeats until no further name is omitted. Those names come from the schemas, so a record cannot prolong this.
    fn run<T: DeserializeOwned>(&self, value: &Value<'_>) -> Result<T, Invalid> {
        loop {
            let omitted = self.omitted.borrow().len();
            let error = match T::deserialize(ValueDeserializer::new(value, self)) {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            // A struct with a flattened field does not call `Error::unknown_field`, so only the message identifies the error.
            let message = error.cause.problem().to_string();
            if message.starts_with("duplicate field") && !self.rejects_repeats.replace(true) {
                continue;
            }
            for (address, name) in self.offered.borrow().iter() {
                // A duplicate that is no repeat is a default for a field that the type already has under an alias.
                if ["unknown", "duplicate"]
                    .iter()
                    .any(|kind| message.starts_with(&format!("{kind} field `{name}`")))
                {
                    self.omitted.borrow_mut().insert(*address);
                }
            }
            if self.omitted.borrow().len() == omitted {
                return Err(error.cause);
            }
        }
    }
}

/// If no attempt succeeds, the error is that of the first.
pub(super) fn deserialize<T: DeserializeOwned>(
    value: &Value<'_>,
    format: Format,
    is_pinned: bool,
) -> Result<T, Invalid> {
    let mut attempt = Attempt {
        format,
        is_pinned,
        chosen: 0,
        relevant: Cell::new(0),
        omitted: RefCell::default(),
        offered: RefCell::default(),
        rejects_repeats: Cell::new(false),
    };
    let error = match attempt.run(value) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    // An attempt that gets further can make more choices relevant.
    let mut tried = BTreeSet::new();
    while let Some(chosen) =
        (1..=u8::MAX).find(|set| set & !attempt.relevant.get() == 0 && tried.insert(*set))
    {
        attempt.chosen = chosen;
        if let Ok(value) = attempt.run(value) {
            return Ok(value);
        }
    }
    Err(error)
}

/// Why an attempt has failed.
#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub(super) struct Mismatch {
    cause: Invalid,
}

impl Mismatch {
    pub(super) fn in_field(self, name: &str) -> Mismatch {
        Mismatch { cause: self.cause.in_field(name) }
    }

    pub(super) fn in_item(self, index: usize) -> Mismatch {
        Mismatch { cause: self.cause.in_item(index) }
    }
}

impl de::Error for Mismatch {
    fn custom<T: Display>(message: T) -> Mismatch {
        Mismatch { cause: Invalid::mismatch(message) }
    }

    /// Says "null" instead of "unit value".
    fn invalid_type(found: de::Unexpected<'_>, expected: &dyn de::Expected) -> Mismatch {
        Mismatch::custom(serde_json::Error::invalid_type(found, expected))
    }
}
