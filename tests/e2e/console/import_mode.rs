//! Topics that are being restored or migrated.

use caudal_harness::Fixture;
use caudal_tests::console::Client;

#[test]
fn a_topic_is_marked_until_its_import_ends() {
    let broker = Fixture::new().broker();
    let client = Client::of(&broker);
    let shown = || {
        [
            ("/topics", "import mode"),
            ("/topics/copy", "is in import mode"),
            ("/topics/copy/partitions", "Produce record"),
        ]
        .map(|(path, text)| client.get(&format!("/ui{path}")).body.contains(text))
    };
    broker.ok("topic create copy -c import.source=elsewhere");
    assert_eq!(shown(), [true, true, false]);
    broker.ok("topic alter --yes copy --unset import.source");
    assert_eq!(shown(), [false, false, true]);
}
