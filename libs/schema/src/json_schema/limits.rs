//! The limits on the time, stack and memory that a JSON schema or payload can use.

use super::Fault;
use crate::limits::DEPTH_MAX;

/// Nested subschemas during validation: a property, a union and a reference for each level of the payload.
pub(super) const VALIDATION_DEPTH_MAX: usize = 3 * DEPTH_MAX + 20;
/// Nested subschemas during a comparison, whose stack frames are larger.
pub(super) const COMPARISON_DEPTH_MAX: usize = 150;
/// The memory of a compiled schema, including expanded repetitions in patterns.
pub(super) const COMPILED_BYTES_MAX: usize = 16 << 20;
/// The length of a pattern. A Unicode class of five characters takes kilobytes while it is parsed.
pub(super) const PATTERN_BYTES_MAX: usize = 8192;
/// Nested groups, repetitions and alternatives in a pattern.
pub(super) const PATTERN_NESTING_MAX: u32 = 60;
/// The length of a resolved `$id`, which every relative `$id` inside it repeats.
pub(super) const URI_BYTES_MAX: usize = 1024;
/// Subschemas with a URI of their own.
pub(super) const RESOURCES_MAX: usize = 5000;
/// The length of a name or pattern in a message.
pub(super) const EXCERPT_CHARS_MAX: usize = 100;

/// Lets a union try a few hundred alternatives on each value.
const STEPS_PER_PAYLOAD_BYTE: usize = 256;
/// Keeps a single validation or comparison from occupying a thread for long.
const STEPS_MAX: usize = 30_000_000;

pub(super) fn too_large() -> Fault {
    Fault::new("the schema is too large with its references and patterns expanded; simplify it")
}

/// The work that is left. Once it runs out, every intermediate result is meaningless, so callers check
/// [`Budget::is_exhausted`] last.
pub(super) struct Budget(usize);

impl Budget {
    /// Linear in both sizes, so that a schema with exponentially many paths fails quickly.
    pub(super) fn for_payload(payload_bytes: usize, schema_bytes: usize) -> Self {
        Self(((payload_bytes + 1).saturating_mul(STEPS_PER_PAYLOAD_BYTE) + schema_bytes).min(STEPS_MAX))
    }

    pub(super) fn at_most(self, steps: usize) -> Self {
        Self(self.0.min(steps))
    }

    pub(super) fn left(&self) -> usize {
        self.0
    }

    pub(super) fn for_comparison() -> Self {
        Self(STEPS_MAX)
    }

    /// Returns whether work may continue.
    pub(super) fn spend(&mut self, steps: usize) -> bool {
        self.0 = self.0.saturating_sub(steps);
        self.0 > 0
    }

    pub(super) fn exhaust(&mut self) {
        self.0 = 0;
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0 == 0
    }
}
