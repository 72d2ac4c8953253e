//! Changes of type across commits and writers, and the counts of values that are only in `_rest`.

use caudal_lake_decode::Mode;
use serde_json::{Value, json};

use super::world::{World, record};
use crate::Outcome;

async fn unfit(world: &World) -> Value {
    json!(world.version("t").await.unfit())
}

#[tokio::test]
async fn empty_strings_do_not_decide_a_type_across_restarts() {
    let world = World::new(Mode::Append);
    for row in
        [r#"{"title":"","price":""}"#, r#"{"title":"Harbour","price":5}"#, r#"{"title":1984,"price":19.99}"#]
    {
        world.member(&[0]).await.put("k", row).await;
    }
    assert_eq!(
        world.select("t", &["title", "price", "_rest"]).await,
        [r#" - {"price":""}"#, "1984 19.99 -", "Harbour 5.0 -"]
    );
    assert_eq!(unfit(&world).await, json!({"price": 1}));
}

#[tokio::test]
async fn writers_with_outdated_schemas_agree_on_the_columns() {
    let world = World::new(Mode::Append);
    world.member(&[0]).await.put("k", r#"{"s":"","n":1}"#).await;
    let (mut first, mut second) = (world.member(&[0]).await, world.member(&[1]).await);
    first.push(&first.next(&[("k", Some(r#"{"s":"x","n":"a"}"#))])).await.unwrap();
    second.load(&[record(1, 0, "k", Some(r#"{"s":5,"n":"b"}"#))]).await.unwrap();
    assert_eq!(first.writer.commit().await.unwrap(), Outcome::Committed);
    assert_eq!(world.select("t", &["s", "n", "n_2", "_rest"]).await, [" 1 - -", "5 - b -", "x - a -"]);
}

#[tokio::test]
async fn a_later_declaration_converts_old_rows_and_binds_every_writer() {
    let world = World::new(Mode::Upsert);
    let mut old = world.member(&[0]).await;
    old.put("a", r#"{"total":19.99,"at":1000,"o":{"x":[1]}}"#).await;
    for (key, total) in [("b", "\"replaced\""), ("b", "\"n/a\""), ("c", "12345678901234567.89")] {
        old.put(key, &format!(r#"{{"total":{total}}}"#)).await;
    }
    let late = old.next(&[("d", Some(r#"{"total":"5","at":2000,"o":"x"}"#))]);
    old.push(&late).await.unwrap();
    world.member(&[1]).await.declare(&["total=decimal(20,2)", "at=epoch_ms", "o=json"]).await;
    old.load(&late).await.unwrap();
    let expected = [
        r#"- - - {"total":"n/a"}"#,
        "12345678901234567.89 - - -",
        r#"19.99 1970-01-01T00:00:01Z {"x":[1]} -"#,
        r#"5.00 1970-01-01T00:00:02Z "x" -"#,
    ];
    assert_eq!(world.select("t", &["total", "at", "o", "_rest"]).await, expected);
    assert_eq!(unfit(&world).await, json!({"total": 1}));

    // A wrong declaration loses nothing, and a repeated one changes nothing.
    for declared in ["total=date", "total=decimal(20,2)", "total=DECIMAL(20, 2)"] {
        world.member(&[1]).await.declare(&[declared]).await;
    }
    assert_eq!(world.select("t", &["total", "at", "o", "_rest"]).await, expected);
    assert_eq!(world.version("t").await.progress().unwrap().rewrites, 3);
}

#[tokio::test]
async fn the_counts_follow_the_rows_of_all_writers() {
    for (mode, expected) in
        [(Mode::Append, json!({"n": 10, "l.n": 10})), (Mode::Upsert, json!({"n": 1, "l.n": 1}))]
    {
        let world = World::new(mode);
        let (mut member, mut other) = (world.member(&[0]).await, world.member(&[1]).await);
        let good = r#"{"n":1,"l":[{"n":1}],"none":[],"at":"2026-03-06T12:00:00.000000001Z"}"#;
        let bad =
            r#"{"n":"","l":[{"n":""},{"n":2},{"n":""}],"none":[],"at":"2026-03-06T12:00:00.000000001Z"}"#;
        member.put("k", good).await;
        assert_eq!(unfit(&world).await, json!({}));
        other.push(&[record(1, 0, "k", Some(bad))]).await.unwrap();
        for _ in 0..8 {
            member.put("k", bad).await;
        }
        assert_eq!(other.writer.commit().await.unwrap(), Outcome::Committed);
        member.load(&member.next(&[("k", Some(bad)), ("k", Some(good))])).await.unwrap();
        member.maintain().await.unwrap();
        assert_eq!(unfit(&world).await, expected);
    }
}

#[tokio::test]
async fn the_counts_name_a_limited_number_of_fields() {
    let world = World::new(Mode::Upsert);
    let mut member = world.member(&[0]).await;
    let row: Value = (0..105).map(|n| (format!("{n:x<256}"), n)).collect();
    member.put("k", &row.to_string()).await;
    assert_eq!(unfit(&world).await["(other fields)"], 5);
    member.put("k", "{}").await;
    assert_eq!(unfit(&world).await, json!({}));
}

#[tokio::test]
async fn json_text_is_not_quoted_again_when_its_declaration_is_first_stored() {
    let world = World::new(Mode::Append);
    world.member(&[0]).await.put("k", r#"{"a":"[1]","o":{"a":"[2]","n":1}}"#).await;
    world.member(&[0]).await.declare(&["a=json", "o.a=json", "o.n=decimal(2,1)"]).await;
    assert_eq!(world.select("t", &["a", "o"]).await, ["[1] {a: [2], n: 1.0}"]);
}

#[tokio::test]
async fn a_mistaken_declaration_of_a_time_is_corrected_if_nothing_was_lost() {
    let world = World::new(Mode::Append);
    world.member(&[0]).await.put("k", r#"{"at":1772798400000,"day":"2026-03-01"}"#).await;
    world.member(&[0]).await.declare(&["at=epoch_s", "day=timestamptz"]).await;
    world.member(&[0]).await.declare(&["at=epoch_ms", "day=date"]).await;
    assert_eq!(world.select("t", &["at", "day", "_rest"]).await, ["2026-03-06T12:00:00Z 2026-03-01 -"]);
}
