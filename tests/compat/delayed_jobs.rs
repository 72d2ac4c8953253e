//! A broker that was killed while a queue with delays had an immediate, a due and a waiting job, and a backup of it.

use std::path::Path;

use caudal_harness::wait;
use serde_json::Value;

use crate::compat::archives;
use crate::compat::backup::backup;
use crate::compat::contents::NEW_CLUSTER;
use crate::compat::site::{Site, assert_includes};

const ARCHIVE: &str = "delayed-jobs";

/// A waiting job is rewritten every few days.
const MOVING: &[&str] = &["records mailer.timer.waiting:", "progress mailer.timer mailer.timer.waiting:"];

/// Waits until exactly one job waits, and returns the list.
fn waiting(site: &Site) -> Value {
    wait::until("one job waits", || {
        let listed: Value = serde_json::from_str(&site.run("queue waiting mailer --json").success()?)?;
        wait::that(listed["jobs"].clone(), |jobs| jobs.as_array().unwrap().len() == 1)
    })
}

async fn write(directory: &Path) -> Value {
    let site = Site::start(&directory.join("1"), None);
    site.create_topic("emails");
    site.ok("queue create mailer --topic emails --delays");
    site.ok(("queue alter mailer --filter", ["NOT headers:skip"]));
    site.produce("emails", "a=immediate");
    site.produce("emails -H skip=yes", "b=filtered");
    site.produce("emails --deliver-at 2020-01-01T00:00:00Z", "c=due");
    site.produce("emails -H deliver_at=+36500d", "d=distant");
    site.wait_for("mailer.due", "0:c=due");

    let jobs = waiting(&site);
    backup(&site, directory, "create");
    jobs
}

fn assert_continues(site: &Site, saved: &Value) {
    assert_includes(&waiting(site), saved);
    site.produce("emails --deliver-at +1s", "e=new");

    let delivered = site.ok("consume --queue mailer -n 3");
    let mut delivered: Vec<&str> = delivered.lines().collect();
    delivered.sort_unstable();
    assert_eq!(delivered, ["due", "immediate", "new"]);
    assert_includes(&waiting(site), saved);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_with_delays_keeps_its_jobs_and_its_filter() {
    archives::record(ARCHIVE, write).await;
    for fixture in archives::fixtures(ARCHIVE) {
        let site = Site::start(&fixture.path.join("1"), None);
        fixture.compare("broker", &site, MOVING).await;
        assert_continues(&site, &fixture.saved);

        let restored = Site::start(&fixture.path.join("restored"), None);
        backup(&restored, &fixture.path, "restore");
        fixture.compare("restored", &restored, &[MOVING, NEW_CLUSTER].concat()).await;
        assert_continues(&restored, &fixture.saved);
    }
}
