//! The pages of records that are only in the remote store.

use caudal_harness::wait;
use caudal_tests::batches::WHEN;
use caudal_tests::console::{Client, Response};
use caudal_tests::tiered::{COLD, Tiered, until_cold};

fn offsets(pages: &[Response]) -> Vec<i64> {
    pages.iter().flat_map(Response::places).map(|(_, offset)| offset).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_paged_searched_and_downloaded_across_the_store_and_the_disk() {
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", 1, COLD).await;
    setup.write_cold("t", 0..40).await;
    setup.write_cold("t", 40..80).await;
    setup.ok("topic alter t --set remote.log.copy.disable=true --set local.retention.ms=-2");
    setup.write("t", 80..120).await;
    let client = Client::of(&setup);

    let newest = client.pages("/ui/topics/t");
    assert_eq!(offsets(&newest), Vec::from_iter((0..120).rev()));
    assert_eq!(
        offsets(&client.pages(&format!("/ui/topics/t?from=time&time={}", WHEN + 30))),
        Vec::from_iter(30..120)
    );
    assert_eq!(offsets(&client.pages("/ui/topics/t?match=regex&q=-%5B38%5D5")), [85, 35]);
    client.get("/ui/topics/t/record?partition=0&offset=7").assert(200, "value-7");

    assert_eq!(client.get(&newest[0].link("Download").unwrap()).downloaded_places(), newest[0].places());
    assert_eq!(client.get(&newest[0].link("Download all").unwrap()).body, setup.ok("consume t -e -f json"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reads_more_cold_partitions_than_a_fetch_downloads() {
    const PARTITIONS: i32 = 40;
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", PARTITIONS, COLD).await;
    let lines: String = (0..PARTITIONS).map(|partition| format!("{partition} key value\n")).collect();
    setup.input(lines).ok(["produce", "t", "-f", "%p %k %v\n"]);
    for partition in 0..PARTITIONS {
        until_cold(&setup, "t", partition).await;
    }

    let client = Client::of(&setup);
    let pages = client.pages("/ui/topics/t");
    assert_eq!(offsets(&pages), [0; PARTITIONS as usize]);
    assert!(pages.iter().all(|page| !page.body.contains("incomplete")), "{pages:?}");
    client.get("/ui/topics/t/key?key=key").assert(200, "The current record is");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_in_an_unavailable_store_are_not_reported_as_absent() {
    let setup = Tiered::start(&[]).await;
    setup.stage.api.create("t", 1, COLD).await;
    setup.write_cold("t", 0..3).await;
    let away = setup.scratch.path().join("away");
    std::fs::rename(&setup.store, &away).unwrap();

    let client = Client::of(&setup);
    let by_time = format!("from=time&time={}", WHEN + 1);
    let pages = ["q=value-1", &by_time].map(|query| client.get(&format!("/ui/topics/t?{query}")));
    for page in &pages {
        page.assert(200, "<h2>The result is incomplete</h2>");
    }
    for path in ["record?partition=0&offset=1", "download", "key?key=a"] {
        let page = client.get(&format!("/ui/topics/t/{path}"));
        assert!(page.status >= 500, "{path}: {page:?}");
    }

    std::fs::rename(&away, &setup.store).unwrap();
    for (page, expected) in pages.iter().zip([&[1][..], &[1, 2]]) {
        let next = page.link("Continue search").unwrap();
        wait::until("the search continues", || wait::equal(offsets(&[client.get(&next)]), expected));
    }
}
