//! Tools that upgrade a cluster, control its balancer and inspect its brokers.

use std::time::Duration;

use caudal_client::{BalancerChange, BalancerMode, Error, ErrorKind, Isolation, PinScope, Problem, Removal};

#[tokio::test]
async fn the_balancer_is_configured_and_partitions_are_pinned() -> Result<(), Error> {
    let setup = super::setup().await?;
    let (admin, hour) = (setup.client.admin(), Duration::from_secs(3600));
    let mut change = BalancerChange::default();
    (change.mode, change.paused) = (Some(BalancerMode::Repair), Some(true));
    (change.dead_after, change.bytes_per_second) = (Some(hour), Some(1 << 20));
    let _activates_level: bool = admin.configure_balancer(&change, false).await?;
    admin.hold_balancer().await?;
    let status = admin.balancer_status().await?;
    assert_eq!((status.mode.name(), status.paused), ("repair", true));
    assert_eq!((status.dead_after, status.bytes_per_second), (hour, 1 << 20));

    let pin = async || admin.partition_placements(Some("input"), false).await.unwrap().remove(0).pin;
    for scope in [PinScope::All, PinScope::Topic("input"), PinScope::Partition("input", 0)] {
        let _activates_level: bool = admin.pin_partitions(scope, false).await?;
        assert_eq!(pin().await.as_deref(), Some("replicas"));
        admin.unpin_partitions(scope).await?;
        assert_eq!(pin().await, None);
    }
    Ok(())
}

#[tokio::test]
async fn a_cluster_is_inspected_and_upgraded() -> Result<(), Error> {
    let setup = super::setup().await?;
    let admin = setup.client.admin();
    let before = admin.upgrade_cluster(false).await?;
    assert!(before.supported >= 4);
    assert_eq!(admin.format_level().await?.unwrap().supported, before.supported);
    let node = admin.node_details().await?.remove(0);
    assert_eq!((node.is_controller, node.name.as_deref(), node.replaced_by), (true, Some("broker-a"), None));
    assert!(!admin.node_releases().await?[&1].is_empty());
    let _warnings: Vec<Problem> = admin.warnings().await?;
    let removal: Result<Removal, Error> = admin.remove_node_with_upgrade(99, true).await;
    assert_eq!(removal.unwrap_err().kind(), ErrorKind::NotFound);
    let cancelled: Result<bool, Error> = admin.cancel_removal(1, true).await;
    assert_eq!(cancelled.unwrap_err().kind(), ErrorKind::Invalid, "the broker is not being removed");
    let (partition, count) = admin.count_records("input", &[(0, 1)], Isolation::Committed).await?.remove(0);
    assert_eq!((partition, count?), (0, 2_u64));
    Ok(())
}
