//! The decision about one right, among 1,000 users with 20 rules each.

mod settings;

use std::hint::black_box;

use caudal_broker::rights::{Operation, Right, UserId};
use caudal_broker::state::{Access, AccessChange, Rule};
use criterion::{Criterion, criterion_group, criterion_main};

fn users_and_rules() -> Access {
    let changes = (0..1000).flat_map(|id| {
        let (name, (salt_key, change)) = (format!("service-{id}"), Default::default());
        let rule = |at| Rule {
            prefixed: at % 2 == 0,
            ..Rule::allowing(&name, Right::topic(Operation::Write, &format!("orders-{at}")))
        };
        let rules = AccessChange::AlterRules { remove: Vec::new(), add: (0..20).map(rule).collect() };
        [AccessChange::CreateUser { name, id: UserId(id), salt_key, change }, rules]
    });
    changes.fold(Access::default(), |access, change| access.changed(change).expect("a valid change").0)
}

fn decide(criterion: &mut Criterion) {
    let access = users_and_rules();
    for (case, topic, is_allowed) in
        [("access/by a prefix", "orders-12-europe", true), ("access/no rule", "wages-of-march", false)]
    {
        criterion.bench_function(case, |bencher| {
            bencher.iter(|| {
                let user = access.user(black_box(UserId(500))).expect("one of the users");
                let right = Right::topic(Operation::Write, black_box(topic));
                assert_eq!(access.decide(user, None, right).allows(), is_allowed);
            });
        });
    }
}

criterion_group! { name = benches; config = settings::short(); targets = decide }
criterion_main!(benches);
