//! The topic of the schema registry, and the floor of its ids.

use super::*;

#[test]
fn the_floor_of_schema_ids_never_falls_and_a_rebuild_raises_it() {
    let mut control = Control::with_brokers(1);
    control.ask(Request::UseLevel(LEVEL));
    control.ask(Request::RaiseSchemaIdFloor(500_000));
    control.ask(Request::RaiseSchemaIdFloor(7));
    control.catalog.rebuild(FIRST_NODE, &BTreeMap::new(), 0);
    assert_eq!(control.catalog.schema_id_floor(), 600_000);
}

#[test]
fn the_topic_of_schemas_fits_on_brokers_that_are_full() {
    let mut control = Control::with_brokers(3);
    control.create("t");
    let mut takers = control.catalog.takers(|_| true);
    takers.limit.most = control.catalog.replicas / 3;
    let user_topic = create(vec![control.new_topic("u")]);
    let fits =
        |request| matches!(control.catalog.plan(request, &control.defaults, &takers), Plan::Propose { .. });
    assert_eq!([user_topic, Request::CreateSchemasTopic].map(fits), [false, true]);
}
