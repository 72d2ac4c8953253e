//! Tools that copy topics and users, and that inspect compaction and replicas.

use std::collections::BTreeMap;

use aws_lc_rs::rsa::{KeyPair, KeySize};
use aws_lc_rs::signature::KeyPair as _;
use caudal_client::{
    Admin, Client, Error, ErrorKind, IMPORT_SOURCE, NewOffset, NewRecord, Reason, RecoveryDetails, Secret,
    Start, TopicExport, TopicImport, UserBuilder, UserKey,
};

#[tokio::test]
async fn a_topic_is_copied_with_its_offsets() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let admin: Admin = setup.client.admin();
    let id = admin.topic_details(&["input"]).await?.remove(0).1?.description.id;
    let export: TopicExport = admin.export_from("input", id);
    let exported = export.read(0, 0, 1 << 20).await?;
    assert_eq!((exported.next_offset, exported.high_watermark), (3, 3));
    admin.new_topic("copy").config(IMPORT_SOURCE, "tool").create().await?;
    let import: TopicImport = admin.import_into("copy", "tool").await?;
    assert_eq!(import.bounds(0).await?.end, 0);
    assert_eq!(import.append(0, 0, &exported.batches).await?.end, 3);
    assert_eq!(import.advance(0, 3, 10).await?.end, 10);
    assert_eq!(import.trim(0, 10, 1).await?.log_start, 1);
    let offsets = ["copy", "input"].map(|topic| NewOffset::new(topic, 0, 2));
    let rejected = admin.import_offsets("billing", offsets.into()).await?;
    assert_eq!((rejected.len(), &*rejected[0].topic), (1, "input"));
    admin.finish_import(&["copy"]).await?;
    assert_eq!(import.advance(0, 10, 11).await.unwrap_err().reason(), Some(Reason::NotImporting));
    let annotations = BTreeMap::from([("owner".to_owned(), "shop".to_owned())]);
    admin.annotate_topic("copy", &annotations).await?;
    assert_eq!(admin.topic_annotations().await?["copy"]["owner"], "shop");
    Ok(())
}

#[tokio::test]
async fn a_user_is_recreated_with_its_password_and_keys() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let (admin, password) = (setup.client.admin(), Secret::new("only for tests"));
    admin.user("billing").password(password.expose()).create().await?;
    let pair = KeyPair::generate(KeySize::Rsa2048).unwrap();
    let pubsub = admin.add_pubsub_key("billing", pair.public_key().as_ref()).await?;
    let (kinesis, secret): (UserKey, Secret) = admin.create_kinesis_key("billing").await?;
    assert!(!secret.expose().is_empty());
    admin.revoke_user_key("billing", &kinesis.id).await?;
    let credentials = admin.export_credentials().await?;
    admin.delete_user("billing").await?;

    credentials.iter().fold(admin.user("billing"), UserBuilder::credential).admin(true).create().await?;
    admin.restore_user_key(&pubsub).await?;
    assert_eq!(admin.list_user_keys().await?, [pubsub]);
    let authority = admin.describe_security(None).await?.authorities.remove(0);
    let billing =
        Client::builder(setup.broker.address()).authority(authority).password("billing", password.expose());
    assert_eq!(billing.connect().await?.admin().describe_security(None).await?.caller.unwrap(), "billing");
    Ok(())
}

#[tokio::test]
async fn a_compacted_topic_is_written_and_inspected() -> Result<(), Error> {
    let setup = crate::setup().await?;
    let (client, admin) = (&setup.client, setup.client.admin());
    admin.new_topic("prices").config("cleanup.policy", "compact").create().await?;
    let (producer, tombstone) = (client.producer().build().await?, NewRecord::tombstone("prices", "apple"));
    assert!(tombstone.is_tombstone());
    producer.send(tombstone).await?.await?;
    let mut consumer = client.consumer().build().await?;
    consumer.assign_until("prices", 0, Start::Start, 1).await?;
    assert!(consumer.next().await?.unwrap().is_tombstone());
    assert_eq!(admin.topic_details(&["prices"]).await?.remove(0).1?.compaction[&0].clean_end, 0);
    assert!(admin.partition_usage(None).await?.iter().any(|usage| usage.state.topic == "prices"));
    assert!(
        admin.move_partition_at_rate("prices", 0, &[99], 1 << 20).await.is_err(),
        "there is no such broker"
    );
    let details: Result<RecoveryDetails, Error> = admin.recovery_details("prices", 0).await;
    assert_eq!(details.unwrap_err().kind(), ErrorKind::Invalid, "a healthy partition needs no recovery");
    let skipped: Result<Vec<(i64, i64)>, Error> = admin.skip_lost_offsets("nowhere", 0, true).await;
    assert_eq!(skipped.unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(admin.add_partitions_from("prices", 1, 2).await?, 3);
    Ok(())
}
