//! The errors and the URLs of object stores.

use caudal_lake_decode::Mode;
use caudal_store::Settings;
use object_store::memory::InMemory;
use object_store::path::Path;

use super::mock_catalog::serve;
use super::model::{fill, finish};
use super::world::World;
use crate::Lake;
use crate::limits::STORE_TIMEOUT;
use crate::store::Store;
use crate::store::open::open_url;

const ABFSS: &str = "abfss://container@account.dfs.core.windows.net/prefix";

fn open(url: &str, endpoint: &str) -> Store {
    let variables = [
        ("AWS_ENDPOINT", endpoint),
        ("AWS_ALLOW_HTTP", "yes"),
        ("AWS_ACCESS_KEY_ID", "test"),
        ("AWS_SECRET_ACCESS_KEY", "test"),
        ("AZURE_STORAGE_ENDPOINT", endpoint),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "dGVzdA=="),
    ];
    let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
    open_url(url, None, Settings::new(variables, STORE_TIMEOUT)).unwrap()
}

#[tokio::test]
async fn the_responses_of_a_bucket_keep_their_meaning() {
    let responding = |status, code: &'static str| {
        let endpoint = serve(move |_| std::future::ready((status, format!("<Code>{code}</Code>").into())));
        open("s3a://bucket/t", &endpoint)
    };
    let file = "s3://bucket/t/file";
    assert!(!responding(412, "PreconditionFailed").create(file, "".into()).await.unwrap());
    assert_eq!(responding(404, "NoSuchKey").size(file).await.unwrap(), None);
    assert!(!responding(404, "").list().await.err().unwrap().is_not_found());
    assert!(!responding(403, "AccessDenied").get(file).await.unwrap_err().is_retriable());
    assert!(responding(400, "ExpiredToken").get(file).await.unwrap_err().is_retriable());
}

#[test]
fn new_tables_in_azure_have_the_urls_that_engines_know() {
    let store = open("az://container/prefix/", "http://127.0.0.1:1");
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
