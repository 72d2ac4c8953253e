//! Collects the usage of shared budgets, and warns about those that are nearly full.

use std::collections::BTreeMap;

use caudal_broker_base::usage::Usage;
use caudal_broker_node::ShardStats;
use parking_lot::Mutex;

use super::problems::ProblemKind;
use crate::views::Views;

type Source = Box<dyn Fn(&Views) -> Vec<Usage> + Send>;

/// The budgets outside the shards' state machines, which report theirs in [`ShardStats`].
#[derive(Default)]
pub struct UsageSources(Mutex<Vec<Source>>);

impl UsageSources {
    /// `source` is called for each scrape and health check. It must be quick, and must not own the [`Views`].
    pub fn register(&self, source: impl Fn(&Views) -> Vec<Usage> + Send + 'static) {
        self.0.lock().push(Box::new(source));
    }
}

/// Returns the fullest instance of each budget, and updates the warnings.
pub fn measure(views: &Views, stats: &[ShardStats]) -> Vec<Usage> {
    let mut all: Vec<Usage> = views.usage.0.lock().iter().flat_map(|source| source(views)).collect();
    all.extend(stats.iter().flat_map(|shard| &shard.usage));
    let mut fullest = BTreeMap::new();
    for usage in all {
        let known = fullest.entry(usage.budget.name).or_insert(usage);
        if usage.fraction() > known.fraction() {
            *known = usage;
        }
    }
    let rejecting = stats.iter().flat_map(|shard| &shard.rejecting).map(|Usage { budget, used, limit }| {
        let (unit, advice) = (budget.unit, budget.advice);
        (
            budget.name,
            format!("{used} of {limit} {unit} are in use, and a recent request did not fit: {advice}"),
        )
    });
    let nearly_full = fullest.values().filter_map(|usage| Some((usage.budget.name, usage.warning()?)));
    let texts: BTreeMap<_, _> = rejecting.chain(nearly_full).collect();
    let warnings = texts.into_iter().map(|(name, text)| (name.to_owned(), text));
    views.problems.replace(ProblemKind::BudgetNearlyFull, warnings.collect());
    views.problems.note(ProblemKind::OffsetsExpired, "", evictions_text(stats));
    fullest.into_values().collect()
}

fn evictions_text(stats: &[ShardStats]) -> Option<String> {
    let evictions = || stats.iter().flat_map(|shard| &shard.evictions);
    let count: u64 = evictions().map(|it| it.count).sum();
    let names: Vec<String> =
        evictions().flat_map(|it| &it.groups).map(|name| format!("{:?}", name.as_str())).collect();
    (count > 0).then(|| {
        format!(
            "groups that were unused for over a week have lost their offsets, to make space for others: {count}, including \
             {}. If their consumers return, set their positions with `caudal group seek`; to keep more, raise max_group_bytes",
            names.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::usage::SharedBudget;

    use super::*;

    #[test]
    fn the_fullest_instance_is_reported_and_warns_until_it_is_gone() {
        let budget = SharedBudget { name: "seats", unit: "seats", advice: "add some" };
        let views = Views::new(1);
        views.usage.register(move |_| vec![budget.usage(79, 100)]);
        let shard =
            ShardStats { usage: vec![budget.usage(8, 10), budget.usage(0, 0)], ..ShardStats::default() };
        let warning = || views.problems.text_of(ProblemKind::BudgetNearlyFull);
        assert!(measure(&views, &[shard]).contains(&budget.usage(8, 10)));
        assert_eq!(warning().as_deref(), Some("8 of 10 seats are in use (80%): add some"));
        assert!(measure(&views, &[]).contains(&budget.usage(79, 100)));
        assert_eq!(warning(), None);
    }
}
