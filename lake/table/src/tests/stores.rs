//! The timeouts and the URLs of object stores.

use std::time::Duration;

use caudal_lake_decode::Mode;
use object_store::ClientOptions;
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::memory::InMemory;
use object_store::path::Path;
use serde_json::Value;

use super::mock_catalog::serve;
use super::model::{fill, finish};
use super::world::World;
use crate::Lake;
use crate::store::Store;
use crate::store::open::{azure, s3};

const ABFSS: &str = "abfss://container@account.dfs.core.windows.net/prefix";

#[tokio::test]
async fn an_upload_may_take_longer_than_the_timeout_of_small_requests() {
    let timeout = Duration::from_millis(10);
    let endpoint = serve(move |_| async move {
        tokio::time::sleep(10 * timeout).await;
        (200, Value::Null)
    });
    let builder = AmazonS3Builder::new()
        .with_client_options(ClientOptions::new().with_timeout(timeout).with_allow_http(true))
        .with_endpoint(endpoint)
        .with_access_key_id("test")
        .with_secret_access_key("test");
    let store = s3(builder, &"s3://bucket".parse().unwrap()).unwrap().child("t");
    store.put(&store.file("large"), vec![0u8; 1 << 20]).await.unwrap();
}

#[test]
fn new_tables_in_azure_have_the_urls_that_engines_know() {
    let builder = MicrosoftAzureBuilder::new()
        .with_endpoint("http://127.0.0.1:1".to_owned())
        .with_account("account")
        .with_access_key("dGVzdA==");
    let store = azure(builder, &"az://container/prefix/".parse().unwrap()).unwrap();
    assert_eq!(store.url(), ABFSS);
    assert!(!store.is_at(&ABFSS.replace("account", "other")) && !store.contains("az://container2/prefix/a"));
}

#[tokio::test]
async fn a_table_with_az_urls_continues_with_them() {
    let world = fill(World::at("az://container/prefix", InMemory::new(), Mode::Upsert), 2).await;
    let connection = world.connect().1;
    let lake = Lake::at(Store::new(std::sync::Arc::new(connection.clone()), Path::default(), ABFSS));
    finish(&world, &mut world.member_of(&lake, connection, &[0, 1]).await).await;
    assert!(world.referenced("t").await.iter().all(|url| url.starts_with("az://")));
}
