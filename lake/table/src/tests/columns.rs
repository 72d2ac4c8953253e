//! The table's owner renames, describes and adds columns.

use caudal_lake_decode::Mode;
use serde_json::{Value, json};

use super::world::World;
use crate::columns::COLUMNS;

/// Commits a new schema, as `ALTER TABLE` does. The payload columns come first.
async fn alter(world: &World, change: impl FnOnce(&mut Vec<Value>)) {
    let mut schema = json!(world.version("t").await.metadata.current_schema());
    change(schema["fields"].as_array_mut().unwrap());
    let add = |metadata: &mut Value| {
        schema["schema-id"] = (schema["schema-id"].as_i64().unwrap() + 1).into();
        metadata["current-schema-id"] = schema["schema-id"].clone();
        metadata["last-column-id"] = (metadata["last-column-id"].as_i64().unwrap() + 1).into();
        metadata["schemas"].as_array_mut().unwrap().push(schema);
    };
    world.edit(add).await;
}

/// Tables with one row, in a directory and in a catalog, and as release 0.5.0 has left them: without a mapping.
async fn worlds(mode: Mode, declared: &[&str], row: &str) -> Vec<World> {
    let mut worlds = Vec::new();
    for world in [World::new(mode), World::new(mode).in_catalog()] {
        let mut member = world.member(&[0]).await;
        member.declare(declared).await;
        member.put("first", row).await;
        let old = world.fork();
        old.edit(|metadata| drop(metadata["properties"].as_object_mut().unwrap().remove(COLUMNS).unwrap()))
            .await;
        worlds.extend([world, old]);
    }
    worlds
}

async fn comment(world: &World, column: &str) -> Option<String> {
    world.version("t").await.metadata.current_schema().field_by_name(column).unwrap().doc.clone()
}

#[tokio::test]
async fn a_field_keeps_its_column_after_a_rename_a_comment_and_the_expiry_of_old_schemas() {
    for world in worlds(Mode::Append, &[], r#"{"n": 1, "order.net": 10, "o": [{"a": 1}]}"#).await {
        alter(&world, |columns| {
            columns[0]["name"] = "count".into();
            columns[1]["doc"] = "Without tax".into();
            columns[2]["type"]["element"]["fields"][0]["name"] = "b".into();
        })
        .await;
        let mut member = world.eager().member(&[0]).await;
        member.put("k", r#"{"n": 2, "order.net": 20, "o": [{"a": 2}]}"#).await;
        member.maintain().await.unwrap();
        assert!(world.has_catalog || world.version("t").await.metadata.schemas_iter().len() == 1);
        // The fractions give the columns new ids.
        world.member(&[0]).await.put("k", r#"{"n": 3.5, "order.net": 0.5}"#).await;
        world.member(&[0]).await.put("k", r#"{"n": 4, "order.net": 40, "o": [{"a": 4}]}"#).await;
        let expected = ["1.0 10.0 [{b: 1}] -", "2.0 20.0 [{b: 2}] -", "3.5 0.5 - -", "4.0 40.0 [{b: 4}] -"];
        assert_eq!(world.select("t", &["count", "order_net", "o", "_rest"]).await, expected);
        assert_eq!(comment(&world, "order_net").await.unwrap(), "Without tax");
    }
}

#[tokio::test]
async fn a_declaration_follows_its_column_and_can_be_changed_under_either_name() {
    for world in worlds(Mode::Append, &["n=long"], r#"{"n": 1}"#).await {
        let mut running = world.member(&[0]).await;
        alter(&world, |columns| {
            columns[0]["name"] = "count".into();
            columns[0]["doc"] = "Items. Never negative".into();
        })
        .await;
        running.writer.refresh().await.unwrap();
        running.put("k", r#"{"n": 2.5}"#).await;
        assert_eq!(world.select("t", &["count", "_rest"]).await, [r#"- {"n":2.5}"#, "1 -"]);
        for (declared, expected) in
            [("n=decimal(5,2)", ["1.00 -", "2.50 -"]), ("count=double", ["1.0 -", "2.5 -"])]
        {
            world.member(&[0]).await.declare(&[declared]).await;
            assert_eq!(world.select("t", &["count", "_rest"]).await, expected);
        }
        assert_eq!(comment(&world, "count").await.unwrap(), "Items. Never negative");
    }
}

#[tokio::test]
async fn a_declaration_that_changes_nothing_in_the_schema_is_stored() {
    for world in worlds(Mode::Append, &[], r#"{"n": 1}"#).await {
        alter(&world, |columns| columns[0]["doc"] = "Items".into()).await;
        world.member(&[0]).await.declare(&["n=long"]).await;
        world.member(&[0]).await.put("k", r#"{"n": 2.5}"#).await;
        assert_eq!(world.select("t", &["n"]).await, ["-", "1"]);
    }
}

#[tokio::test]
async fn producers_may_follow_a_rename_until_a_record_has_both_names() {
    for world in worlds(Mode::Append, &[], r#"{"n": 1}"#).await {
        alter(&world, |columns| columns[0]["name"] = "count".into()).await;
        let mut member = world.member(&[0]).await;
        for row in [r#"{"count": 2}"#, r#"{"n": 3}"#, r#"{"count": 9, "n": 4}"#] {
            member.put("k", row).await;
        }
        assert_eq!(
            world.select("t", &["count", "count_2", "_rest"]).await,
            ["1 - -", r#"2 - {"_src_names":{"n":"count"}}"#, "3 - -", "4 9 -"]
        );
    }
}

#[tokio::test]
async fn a_column_that_has_been_added_under_the_former_name_takes_the_field() {
    for world in worlds(Mode::Append, &[], r#"{"n": 1}"#).await {
        alter(&world, |columns| columns[0]["name"] = "old".into()).await;
        alter(&world, |columns| {
            columns.push(json!({"id": 11, "name": "n", "type": "long", "required": false}))
        })
        .await;
        for row in [r#"{"n": 2}"#, r#"{"n": 3}"#] {
            world.member(&[0]).await.put("k", row).await;
        }
        // The guide's way back.
        alter(&world, |columns| columns[0]["doc"] = r#"Source field "n""#.into()).await;
        assert_eq!(world.select("t", &["old", "n"]).await, ["- 2", "- 3", "1 -"]);
        world.member(&[0]).await.declare(&["n=long"]).await;
        assert_eq!(world.select("t", &["old", "n"]).await, ["1 -", "2 -", "3 -"]);
    }
}

#[tokio::test]
async fn unchanged_values_and_the_partitioning_follow_renamed_columns() {
    for mut world in worlds(Mode::Upsert, &[], r#"{"a": "A", "b": "B", "at": "2026-03-06T12:00:00Z"}"#).await
    {
        alter(&world, |columns| {
            for (column, name) in columns.iter_mut().zip(["b", "a", "created"]) {
                column["name"] = name.into();
            }
        })
        .await;
        world.partition_by = Some("month(at)");
        world.member(&[0]).await.put("first", r#"{"a": "__debezium_unavailable_value", "b": "new"}"#).await;
        assert_eq!(world.select("t", &["b", "a"]).await, ["A new"]);
        assert_eq!(world.version("t").await.partitioning()[1], "month(created)");
    }
}

#[tokio::test]
async fn lower_case_names_apply_to_existing_columns_and_to_writers_that_are_running() {
    for world in worlds(Mode::Append, &[], r#"{"Total": 1, "total": 2}"#).await {
        let mut running = world.member(&[0]).await;
        world.member(&[]).await.writer.use_lowercase_names().await.unwrap();
        running.put("k", r#"{"Total": 3.5, "total": 4, "É": [{"Id": 5, "ID": 6}]}"#).await;
        let rows = world.select("t", &["total", "total_2", "é", "_rest"]).await;
        assert_eq!(rows, ["1.0 2 - -", "3.5 4 [{id: 5, id_2: 6}] -"]);
    }
}
