//! Names the restored or activated queues whose owners cannot act in their new cluster.

use std::collections::BTreeMap;

use caudal_client::Admin;

pub(crate) async fn warnings(admin: &Admin, queues: &[String]) -> Vec<String> {
    if queues.is_empty() {
        return Vec::new();
    }
    let listed =
        admin.list_queues(false).await.and_then(|mut list| list.errors.pop().map_or(Ok(list.queues), Err));
    let listed = match listed {
        Ok(listed) => listed,
        Err(error) => return vec![format!("cannot check the owners of the queues: {error}")],
    };
    let owners: BTreeMap<_, _> =
        listed.into_iter().filter_map(|it| Some((it.queue.name, it.owner?))).collect();
    let warning = |name: &String| Some(format!("queue {name:?}: {}", owners.get(name)?.problem.as_ref()?));
    queues.iter().filter_map(warning).collect()
}
