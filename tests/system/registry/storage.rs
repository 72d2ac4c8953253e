//! Imports of many schemas.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_large_import_is_checked_first_and_survives_a_restart() {
    let mut broker = Fixture::new().broker();
    let (registry, count) = (connect(&broker).await.schemas(), size(2_000, 10_000));
    let mut source = SchemaExport::default();
    for id in 2..count {
        let definition = SchemaDefinition { text: format!("{:1000}", schema(id as usize).text), ..schema(0) };
        source.schemas.push(RegisteredSchema { id, guid: Some((id as u128).to_be_bytes()), definition });
        let versions = vec![SchemaVersion { version: 1, id, deleted: id % 7 == 0, format: "JSON".into() }];
        source.subjects.push(SchemaSubject { name: format!("s{id:05}"), versions, ..Default::default() });
    }
    let last = &source.subjects.last().unwrap().name;
    registry.register(last, &schema(1)).await.unwrap();
    let before = registry.export().await.unwrap();
    assert_eq!(registry.import(&source).run().await.unwrap_err().reason(), Some(Reason::SchemaConflict));
    assert_eq!(registry.export().await.unwrap(), before);
    for added in [source.schemas.len() as u32, 0] {
        assert_eq!(
            registry.import(&source).overwrite(true).skip_ids(true).run().await.unwrap().schemas,
            added
        );
    }
    broker.kill().unwrap();
    broker.restart().unwrap();
    let registry = connect(&broker).await.schemas();
    let export = registry.export().await.unwrap();
    assert!(export.schemas == source.schemas && export.subjects == source.subjects);
    assert_eq!(registry.by_id(1).await.unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(registry.register("new", &schema(1)).await.unwrap().id, count + 100_000);
}
