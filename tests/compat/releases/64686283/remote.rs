//! A tool that rehearses a recovery from tiered storage.

use std::collections::BTreeMap;

use caudal_client::{Admin, Error, ErrorKind, Recovery};

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_is_previewed_with_its_schemas() -> Result<(), Error> {
    let (_broker, client) = super::setup().await?;
    let topic = super::upload(&client).await?;
    let admin: Admin = client.admin();
    let preview = admin.preview_remote_partition(&topic.id, 0, &BTreeMap::new(), true).await?;
    assert_eq!((preview.contents.offsets.end, preview.contents.objects), (1, 1));
    assert_eq!((preview.retained_start, preview.problem), (0, None));
    let schemas = client.schemas().remote_export(&topic.store_id.unwrap()).await?;
    assert!(!schemas.lost);
    assert_eq!(schemas.export.unwrap().subjects[0].name, "events-value");
    let adopted: Result<Recovery, Error> = admin.adopt_remote_partition("events", 0, true).await;
    assert_eq!(adopted.unwrap_err().kind(), ErrorKind::Invalid, "nothing stops the uploads");
    Ok(())
}
