//! Names the restored or activated queues whose owners cannot act in their new cluster.

use caudal_client::Admin;

pub(crate) async fn warnings(admin: &Admin, queues: &[String]) -> Vec<String> {
    if queues.is_empty() {
        return Vec::new();
    }
    let owners = match admin.list_queue_owners().await {
        Ok(owners) => owners,
        Err(error) => return vec![format!("cannot check the owners of the queues: {error}")],
    };
    let warning = |name: &String| Some(format!("queue {name:?}: {}", owners.get(name)?.problem.as_ref()?));
    queues.iter().filter_map(warning).collect()
}
