//! A tool that manages the owners of queues.

use caudal_client::{Admin, Error, QueueAlteration, QueueBuilder, QueueOwner};

#[tokio::test]
async fn a_queue_changes_its_owner() -> Result<(), Error> {
    let setup = super::setup().await?;
    let admin: Admin = setup.client.admin();
    admin.user("billing").admin(true).password("only for tests").create().await?;
    admin.new_topic("failed").create().await?;
    let builder: QueueBuilder = admin.new_queue("jobs").topic("input").owner("billing");
    builder.setting("errors.deadletterqueue.topic.name", "failed").create().await?;
    let (description, owner) = admin.describe_queue_with_owner("jobs", false).await?;
    assert_eq!((&*description.queue.name, &*owner.unwrap().name), ("jobs", "billing"));
    assert_eq!(admin.redrive_queue_unverified("jobs", false).await?.records, 0);

    let alteration: QueueAlteration = admin.alter_queue("jobs").owner(QueueOwner::NOBODY);
    let (queue, owner) = alteration.apply_with_owner().await?;
    assert_eq!((&*queue.name, owner.as_deref()), ("jobs", Some("(nobody)")));
    assert_eq!(admin.list_queue_owners().await?["jobs"].name, QueueOwner::NOBODY);
    assert_eq!(QueueOwner::ANONYMOUS, "(anonymous)");
    Ok(())
}
