//! Maps resource names to topics and queues: `projects/shop/topics/orders` is the topic `shop.orders`.

use caudal_broker_api::errors::shown;
use caudal_proto::name::NAME_BYTES_MAX;
use caudal_proto::v1;
use tonic::Status;

use crate::status::invalid;

/// This project has no prefix, so it reaches every topic and queue.
const DEFAULT_PROJECT: &str = "default";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Topic,
    Subscription,
    Snapshot,
}

/// A valid resource name.
#[derive(Debug)]
pub(crate) struct Name<'a> {
    pub(crate) project: &'a str,
    /// The name of its topic or queue.
    pub(crate) local: String,
}

impl Kind {
    fn collection(self) -> &'static str {
        match self {
            Kind::Topic => "topics",
            Kind::Subscription => "subscriptions",
            Kind::Snapshot => "snapshots",
        }
    }

    /// No ID contains `#`, so a snapshot cannot be used as a subscription.
    pub(crate) fn suffix(self) -> &'static str {
        if self == Kind::Snapshot { caudal_broker_api_queues::PUBSUB_SNAPSHOT_SUFFIX } else { "" }
    }

    pub(crate) fn parse<'a>(self, field: &str, path: &'a str) -> Result<Name<'a>, Status> {
        let wrong =
            |why: &str| invalid(field, format!("{:?} is not a valid resource name: {why}", shown(path)));
        let (project, id) = match path.splitn(4, '/').collect::<Vec<_>>()[..] {
            ["projects", project, collection, id] if collection == self.collection() => (project, id),
            _ => {
                return Err(wrong(&format!("expected projects/PROJECT/{}/ID", self.collection())));
            }
        };
        check_project(project).and_then(|()| check_id(project, id)).map_err(wrong)?;
        let local = prefix(project) + id + self.suffix();
        if local.len() > NAME_BYTES_MAX {
            let max = NAME_BYTES_MAX - self.suffix().len();
            return Err(wrong(&format!("PROJECT.ID is limited to {max} characters")));
        }
        Ok(Name { project, local })
    }

    /// The resource name of a topic or queue, if it has one of this kind in the project.
    pub(crate) fn path_in(self, project: &str, local: &str) -> Option<String> {
        let id = local.strip_suffix(self.suffix())?;
        let id = if project == DEFAULT_PROJECT { id } else { id.strip_prefix(project)?.strip_prefix('.')? };
        check_project(project).and_then(|()| check_id(project, id)).ok()?;
        Some(format!("projects/{project}/{}/{id}", self.collection()))
    }

    /// The same in any project, preferably in the caller's.
    pub(crate) fn path(self, preferred: &str, local: &str) -> Option<String> {
        [preferred, split(local).0, DEFAULT_PROJECT]
            .into_iter()
            .find_map(|project| self.path_in(project, local))
    }
}

/// What the names of a project's topics and queues begin with.
pub(crate) fn prefix(project: &str) -> String {
    if project == DEFAULT_PROJECT { String::new() } else { format!("{project}.") }
}

/// A dot would make `PROJECT.ID` ambiguous, and let the ACL of one project cover another.
fn check_project(project: &str) -> Result<(), &'static str> {
    match consists_of(project, b"-_") {
        true => Ok(()),
        false => Err("a project ID must consist of ASCII letters, digits, '-' and '_'"),
    }
}

fn check_id(project: &str, id: &str) -> Result<(), &'static str> {
    if !consists_of(id, b"-_.") {
        return Err("an ID must consist of ASCII letters, digits, '-', '_' and '.'");
    }
    let conforms = id.len() >= 3 && id.as_bytes()[0].is_ascii_alphabetic() && !id.starts_with("goog");
    match conforms || project == DEFAULT_PROJECT {
        true => Ok(()),
        false => Err("an ID must have at least 3 characters, and start with a letter but not with \"goog\""),
    }
}

fn consists_of(text: &str, punctuation: &[u8]) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

/// The ID in `projects/ID`.
pub(crate) fn project(path: &str) -> Result<&str, Status> {
    let project = path.strip_prefix("projects/").ok_or("expected projects/PROJECT");
    let project = project.and_then(|project| check_project(project).map(|()| project));
    project.map_err(|why| invalid("project", format!("{:?} is not a valid project name: {why}", shown(path))))
}

/// The project and the ID of a topic or queue.
pub(crate) fn split(local: &str) -> (&str, &str) {
    let is_valid = |(project, id): &(&str, &str)| {
        let id = id.strip_suffix(Kind::Snapshot.suffix()).unwrap_or(id);
        *project != DEFAULT_PROJECT && check_project(project).and(check_id(project, id)).is_ok()
    };
    local.split_once('.').filter(is_valid).unwrap_or((DEFAULT_PROJECT, local))
}

pub(crate) fn subscription_path(queue: &str) -> String {
    let (project, id) = split(queue);
    format!("projects/{project}/subscriptions/{id}")
}

/// The topic of a subscription or snapshot. A queue that was created through another API may have more.
pub(crate) fn topic_of(queue: &v1::Queue) -> Option<&str> {
    let live = queue.topics.iter().filter(|topic| !topic.deleted);
    live.map(|topic| topic.topic.as_str()).find(|topic| !crate::message::has_copies(queue, topic))
}

/// Empty if the caller may not describe the topic.
pub(crate) fn topic_path(project: &str, queue: &v1::Queue) -> String {
    if queue.topics.is_empty() {
        return String::new();
    }
    topic_of(queue).and_then(|topic| Kind::Topic.path(project, topic)).unwrap_or("_deleted-topic_".to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn names_map_back_to_the_same_resource(
            project in "default|[ab]{1,2}|[a./é]{0,3}",
            id in "(default\\.)?[ab1.]{0,6}(|||#snapshot|/é)",
        ) {
            for kind in [Kind::Topic, Kind::Subscription, Kind::Snapshot] {
                let path = format!("projects/{project}/{}/{id}", kind.collection());
                let Ok(name) = kind.parse("name", &path) else { continue };
                prop_assert_eq!(kind.path_in(&project, &name.local), Some(path.clone()));
                prop_assert_eq!(Kind::Subscription.path(&project, &name.local).is_none(), kind == Kind::Snapshot);
                let elsewhere = kind.path("other", &name.local).unwrap();
                prop_assert!(project == DEFAULT_PROJECT || elsewhere == path);
                prop_assert_eq!(kind.parse("name", &elsewhere).unwrap().local, name.local);
            }
        }
    }
}
