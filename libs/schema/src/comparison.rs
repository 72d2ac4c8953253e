//! Visits the pairs of a reader's and a writer's types once each, without recursion and within a limit.

use std::collections::BTreeSet;

use crate::Incompatibility;
use crate::limits::{COMPARISON_STEPS_MAX, DEPTH_MAX, INCOMPATIBILITIES_MAX};

struct Pair<'a> {
    types: (usize, usize),
    /// The pair that required this one, and the field that leads from there to here.
    parent: Option<usize>,
    step: &'a str,
}

#[derive(Default)]
pub(crate) struct Comparison<'a> {
    pairs: Vec<Pair<'a>>,
    seen: BTreeSet<(usize, usize)>,
    current: Option<usize>,
    steps: usize,
    found: Vec<Incompatibility>,
}

impl<'a> Comparison<'a> {
    /// Adds a pair to be compared.
    pub(crate) fn require(&mut self, step: &'a str, read: usize, written: usize) {
        self.steps += 1;
        if self.seen.insert((read, written)) {
            self.pairs.push(Pair { types: (read, written), parent: self.current, step });
        }
    }

    pub(crate) fn next_pair(&mut self) -> Option<(usize, usize)> {
        let at = *self.current.insert(self.current.map_or(0, |at| at + 1));
        let continues = self.steps <= COMPARISON_STEPS_MAX && self.found.len() < INCOMPATIBILITIES_MAX;
        self.pairs.get(at).filter(|_| continues).map(|pair| pair.types)
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.steps > COMPARISON_STEPS_MAX
    }

    pub(crate) fn spend(&mut self, steps: usize) {
        self.steps += steps;
    }

    /// Reports a problem in a field of the current pair, or in the pair itself if `field` is empty.
    pub(crate) fn report(&mut self, rule: &'static str, field: &str, problem: &str) {
        if self.found.len() < INCOMPATIBILITIES_MAX {
            let outer = std::iter::successors(self.current, |at| self.pairs[*at].parent)
                .map(|at| self.pairs[at].step);
            let mut steps: Vec<_> =
                [field].into_iter().chain(outer).filter(|step| !step.is_empty()).take(DEPTH_MAX).collect();
            steps.reverse();
            self.found.push(Incompatibility::new(rule, &steps.join(".").replace(".[", "["), problem));
        }
    }

    pub(crate) fn finish(mut self) -> Vec<Incompatibility> {
        self.found.extend((self.steps > COMPARISON_STEPS_MAX).then(Incompatibility::too_complex));
        self.found
    }
}
