//! A small limit on the work of several calls together, for callers that must not be kept busy.

use std::cell::Cell;

use crate::limits::{
    BRIEF_BYTES_MAX, BRIEF_WORK_BASE, BRIEF_WORK_MAX, BRIEF_WORK_PER_BYTE, WORK_PER_INPUT_BYTE,
    WORK_PER_PAYLOAD,
};
use crate::{Invalid, Problem};

/// The work that is left, in addition to the limits of each call. An Avro value costs 40.
///
/// Until it is exhausted, every call has the result that it has without a limit. Afterwards, every call fails with a meaningless
/// error, so callers check [`Allowance::is_exhausted`] last, and then repeat the work without a limit.
#[derive(Debug)]
pub struct Allowance(Option<Cell<usize>>);

impl Allowance {
    /// It is never exhausted.
    pub fn unlimited() -> Allowance {
        Allowance(None)
    }

    /// Enough for ordinary records with this many bytes in all. `None` if that is too much to be brief.
    pub fn brief(bytes: usize) -> Option<Allowance> {
        let work = || (BRIEF_WORK_BASE + bytes * BRIEF_WORK_PER_BYTE).min(BRIEF_WORK_MAX);
        (bytes <= BRIEF_BYTES_MAX).then(|| Allowance(Some(Cell::new(work()))))
    }

    /// Whether it can be exhausted.
    pub fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the results of the calls must be discarded.
    pub fn is_exhausted(&self) -> bool {
        self.left() == 0
    }

    /// Gives up before work that cannot be counted.
    pub fn exhaust(&self) {
        self.0.iter().for_each(|left| left.set(0));
    }

    pub(crate) fn left(&self) -> usize {
        self.0.as_ref().map_or(usize::MAX, Cell::get)
    }

    #[inline]
    pub(crate) fn spend(&self, work: usize) -> Result<(), Invalid> {
        let Some(left) = &self.0 else { return Ok(()) };
        left.set(left.get().saturating_sub(work));
        if left.get() == 0 { Err(Problem::Expansion { limit: BRIEF_WORK_MAX }.into()) } else { Ok(()) }
    }

    /// Pays for the steps that take linear time, such as parsing.
    pub(crate) fn begin(&self, input: &[u8]) -> Result<(), Invalid> {
        self.spend(WORK_PER_PAYLOAD + input.len().saturating_mul(WORK_PER_INPUT_BYTE))
    }
}
