//! Topics that are being restored or migrated.

use super::{Client, open, run};

#[test]
fn a_topic_is_marked_until_its_import_ends() {
    let (broker, _directory) = open(&[]);
    let client = Client::of(&broker);
    let shown = || {
        [
            ("/topics", "import mode"),
            ("/topics/copy", "is in import mode"),
            ("/topics/copy/partitions", "Produce record"),
        ]
        .map(|(path, text)| client.get(&format!("/ui{path}")).body.contains(text))
    };
    run(&broker, &["topic", "create", "copy", "-c", "import.source=elsewhere"]);
    assert_eq!(shown(), [true, true, false]);
    run(&broker, &["topic", "alter", "copy", "--unset", "import.source"]);
    assert_eq!(shown(), [false, false, true]);
}
