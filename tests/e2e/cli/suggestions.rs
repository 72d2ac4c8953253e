//! An error suggests a name only if it is near the mistyped one.

use caudal_harness::{Cli, Fixture};

#[test]
fn a_mistyped_key_of_a_file_gets_the_files_own_key() {
    for (file, says) in [
        (
            "[[topic]]\nname = 't'\npartition = 2",
            "stdin:3: topic t: partition is unknown; did you mean \"partitions\"?",
        ),
        ("[[topic]]\nname = 't'\nreplicationFactor = 1", "did you mean \"replicas\"?"),
        ("[[topic]]\nname = 't'\nnum_partitions = 1", "did you mean \"partitions\"?"),
        ("[[queue]]\nname = 'q'\ntopic = 't'", "did you mean \"topics\"?"),
        ("[[queue]]\nname = 'q'\nmax_attempts = 3", "did you mean \"max-attempts\"?"),
        ("[[queue]]\nname = 'q'\ncolour = 3", "colour is unknown: use one of name, topics"),
        ("[[acl]]\nuser = 'u'\ngroup = 'g'", "did you mean \"groups\"?"),
        ("[[queues]]\nname = 'q'", "[[queue]] and name"),
    ] {
        let error = Cli::offline().input(file).fails("topic apply -", 1);
        assert!(error.contains(says), "{file}: {error}");
    }
}

#[test]
fn a_setting_that_is_like_no_other_gets_no_suggestion() {
    let broker = Fixture::new().topic("t").broker();
    for (command, near, meant) in [
        ("topic create u -c", "retentionMs", "\"retention.ms\""),
        ("queue create q --topic t -c", "fitler", "filter"),
        ("serve --check --set", "gprc.listen", "\"grpc.listen\""),
    ] {
        let error = |key: &str| broker.without_key().fails(format!("{command} {key}=1"), 1);
        assert!(error(near).contains(&format!("did you mean {meant}?")), "{}", error(near));

        let far = error("colour");
        assert!(far.contains("unknown") && !far.contains("did you mean"), "{far}");
    }
}
