//! The usage of budgets that users share, for the metrics and for health warnings.

use crate::limits::BUDGET_WARNING_PERCENT;

/// A limited resource that one user can exhaust for the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SharedBudget {
    /// The label of its metrics and the subject of its warning, such as `group_bytes`. Alerts rely on it.
    pub name: &'static str,
    /// What it counts, in the plural: "bytes for the groups of a coordinator".
    pub unit: &'static str,
    /// What happens at the limit, and what the operator can do.
    pub advice: &'static str,
}

impl SharedBudget {
    pub fn usage(self, used: u64, limit: u64) -> Usage {
        Usage { budget: self, used, limit }
    }
}

/// How much of one instance of a budget is in use. Each shard or coordinator may have its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub budget: SharedBudget,
    pub used: u64,
    pub limit: u64,
}

impl Usage {
    pub fn fraction(&self) -> f64 {
        self.used as f64 / self.limit.max(1) as f64
    }

    /// The text of the warning, if the budget is nearly full.
    pub fn warning(&self) -> Option<String> {
        let Usage { budget: SharedBudget { unit, advice, .. }, used, limit } = *self;
        let percent = used.saturating_mul(100).checked_div(limit)?;
        (percent >= BUDGET_WARNING_PERCENT)
            .then(|| format!("{used} of {limit} {unit} are in use ({percent}%): {advice}"))
    }
}
