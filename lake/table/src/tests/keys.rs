//! Keys that change their encoding, and the values that their rows keep.

use caudal_client::Record;
use caudal_lake_decode::{DecodeOptions, Decoder, Mode};

use super::world::{Member, World, record};
use crate::{KeyChange, Outcome};

pub(super) async fn admit(member: &mut Member, mode: Mode, record: &Record) -> Option<KeyChange> {
    let decoder = Decoder::new(DecodeOptions { mode, ..DecodeOptions::default() });
    let parsed = decoder.parse(std::slice::from_ref(record)).await;
    member.writer.admit_keys(record.partition, &parsed, false).await.unwrap()
}

#[tokio::test]
async fn an_ordered_pass_fences_other_writers_and_any_of_them_continues_it() {
    let world = World::new(Mode::Upsert);
    let (mut first, mut second) = (world.member(&[0, 1]).await, world.member(&[0]).await);
    let (old, new) = (r#"{"id":1}"#, r#"{"id": 1}"#);
    let topic = [record(0, 0, old, Some("1")), record(0, 1, old, Some("2")), record(1, 0, new, Some("3"))];
    assert_eq!(admit(&mut first, world.mode, &topic[0]).await, None);
    first.load(&topic[..1]).await.unwrap();
    second.load(&[]).await.unwrap();
    second.push(&topic).await.unwrap();
    assert_eq!(admit(&mut first, world.mode, &topic[2]).await, Some(KeyChange::Encoding));
    first.writer.begin_pass().await.unwrap();
    assert_eq!(second.writer.commit().await.unwrap(), Outcome::Stale);
    assert_eq!(admit(&mut second, world.mode, &topic[1]).await, Some(KeyChange::Encoding));

    first.load(&topic[..2]).await.unwrap();
    second.writer.refresh().await.unwrap();
    assert_eq!(second.writer.begin_pass().await.unwrap().offsets, [(0, 2)].into());
    second.writer.set_pass_offsets(None);
    second.load(&topic).await.unwrap();
    assert_eq!(world.select("t", &["_src_partition", "value"]).await, ["1 3"]);
    assert!(!world.member(&[]).await.writer.needs_pass());
}

#[tokio::test]
async fn an_unchanged_value_is_kept_in_whichever_column_has_it() {
    const SAME: &str = "__debezium_unavailable_value";
    let row = |kind: &str, value: &str| {
        let schema =
            format!(r#"{{"type":"struct","optional":true,"fields":[{{"field":"a","type":"{kind}"}}]}}"#);
        format!(r#"{{"schema":{schema},"payload":{{"a":"{value}"}}}}"#)
    };
    let long_name = |value: &str| format!(r#"{{"{}":"{value}"}}"#, "n".repeat(300));
    let world = World::new(Mode::Upsert);
    let mut member = world.member(&[0]).await;
    for (key, first, second) in [
        ("in the old column", row("bytes", "/w=="), row("string", SAME)),
        ("in the sibling", row("string", "text"), row("string", SAME)),
        ("in _rest", long_name("rest"), long_name(SAME)),
        ("renamed", r#"{"b":"text"}"#.to_owned(), row("string", SAME)),
    ] {
        member.put(key, &first).await;
        member.put(key, &second).await;
    }
    let expected =
        ["1 ff - -", "3 - text -", &format!("5 - - {}", long_name("rest")), &format!("7 - {SAME} -")];
    assert_eq!(world.select("t", &["_src_offset", "a", "a_2", "_rest"]).await, expected);
}
