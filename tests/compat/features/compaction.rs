//! A compacted topic with a clean file, a removed and a retained tombstone, and records that are not cleaned yet.

use serde_json::{Value, json};

use crate::compat::site::{FOREVER_MS, Site, assert_includes};

pub(super) async fn write(site: &Site, stage: &str) -> Value {
    let topic = &format!("prices-{stage}");
    let eager = "-c segment.ms=100 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0";
    site.create_topic(&format!("{topic} -c cleanup.policy=compact {eager}"));
    site.produce(&format!("{topic} -z zstd -H shop=7"), "apple=1 pear=2 apple=3 pear= plum=4 fig=5");
    site.wait_for(topic, "2:apple=3 4:plum=4 5:fig=5");
    site.ok(format!("topic alter {topic} --set delete.retention.ms={FOREVER_MS}"));
    site.produce(topic, "plum= kiwi=6");
    site.wait_for(topic, "2:apple=3 5:fig=5 6:plum=null 7:kiwi=6");
    site.ok(format!("topic alter {topic} --set min.compaction.lag.ms={FOREVER_MS}"));
    site.produce(topic, "kiwi=7 kiwi=8");
    state(site, topic).await
}

async fn state(site: &Site, topic: &str) -> Value {
    let (records, admin) = (site.records(topic), site.client().await.admin());
    let described = admin.describe_topics(&[topic]).await.unwrap().remove(0).1.unwrap();
    let exported = admin.export_from(topic, described.id).read(0, 0, 1 << 20).await.unwrap();
    json!({"records": records, "tombstones_to": exported.tombstones_to})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compacted_topic_keeps_its_records_and_is_cleaned_further() {
    super::upgrade("compaction", async |site: &mut Site, stage: &str, saved: &Value| {
        let topic = &format!("prices-{stage}");
        assert_includes(&state(site, topic).await, saved);
        site.produce(topic, "apple=9");
        site.ok(format!("topic alter --yes {topic} --set min.compaction.lag.ms=0"));
        let cleaned = "5:fig=5 6:plum=null 9:kiwi=8 10:apple=9";
        site.wait_for(topic, cleaned);
        site.kill_and_restart();
        assert_eq!(site.consume(topic), cleaned);
    })
    .await;
}
