//! The replicas of a partition.

/// The id of the replica on a broker, in a document of partitions.
pub fn replica_on(document: &str, node: &str) -> String {
    let at = document.find(&format!("\"node_id\":{node},\"replica_id\":")).expect("it has a replica");
    let rest = &document[at..];
    let from = rest.find("replica_id\":").expect("it is there") + "replica_id\":".len();
    rest[from..].chars().take_while(char::is_ascii_digit).collect()
}
