//! The replicas of a partition.

use serde_json::Value;

/// The id of the first replica on a broker, in a document of `cluster partitions`.
pub fn replica_on(document: &str, node: &str) -> String {
    let document: Value = serde_json::from_str(document).unwrap();
    let node: i64 = node.parse().unwrap();
    let partitions = document["partitions"].as_array().unwrap();
    let mut replicas = partitions.iter().flat_map(|partition| partition["replicas"].as_array().unwrap());
    let replica = replicas.find(|replica| replica["node_id"] == node);
    replica.unwrap_or_else(|| panic!("node {node} has no replica: {document}"))["replica_id"].to_string()
}
