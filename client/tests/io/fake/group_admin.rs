//! The cluster's answers to admin requests about groups: there is one group, `billing`, with one member.

use caudal_proto::v1 as wire;
use tonic::{Code, Status};

use super::{Broker, meta::status, refusal};

/// The group's progress in a partition of `orders`. Every byte of the topic's id is 7.
fn orders(partition: i32) -> wire::PartitionLag {
    wire::PartitionLag {
        topic_id: vec![7; 16].into(),
        topic: "orders".to_owned(),
        partition,
        member_id: "m-1".to_owned(),
        committed_offset: Some(40),
        log_start: 10,
        high_watermark: 50,
        lag_records: Some(10),
        lag_ms: Some(2500),
        committed_ms: Some(1_795_593_600_000),
        metadata: "shelf 3".to_owned(),
        error: None,
        is_gap_expected: false,
        next_offset: Some(40),
    }
}

fn summary() -> wire::GroupSummary {
    wire::GroupSummary {
        group_id: "billing".to_owned(),
        kind: wire::GroupKind::Consumer as i32,
        state: wire::GroupState::Rebalancing as i32,
        members: 1,
        coordinator: 2,
    }
}

fn of_orders(partitions: Vec<i32>) -> Vec<wire::TopicPartitions> {
    vec![wire::TopicPartitions { topic_id: vec![7; 16].into(), topic: "orders".to_owned(), partitions }]
}

impl Broker {
    /// Records a request about a group. Refuses it if the script says so, or if the group does not exist.
    fn about(&self, name: &str, group: &str, request: &impl std::fmt::Debug) -> Result<(), Status> {
        self.cluster.lock().group_requests.push(format!("{request:?}"));
        self.call(name)?;
        if group == "billing" {
            return Ok(());
        }
        Err(status(Code::NotFound, wire::Reason::UnknownGroup, "no such group"))
    }

    pub(super) fn admin_list_groups(&self) -> Result<wire::ListGroupsResponse, Status> {
        self.call("list-groups")?;
        let errors = vec![refusal(wire::Reason::NotCoordinator, true)];
        Ok(wire::ListGroupsResponse { groups: vec![summary()], errors })
    }

    pub(super) fn admin_describe_group(
        &self,
        request: wire::DescribeGroupRequest,
    ) -> Result<wire::DescribeGroupResponse, Status> {
        self.about("describe-group", &request.group_id, &request)?;
        let member = wire::MemberDescription {
            member_id: "m-1".to_owned(),
            instance_id: String::new(),
            client_id: "biller".to_owned(),
            client_host: "10.0.0.9".to_owned(),
            rack_id: "b".to_owned(),
            member_epoch: 6,
            subscription: Some(wire::Subscription {
                topics: vec!["orders".to_owned()],
                pattern: String::new(),
            }),
            assigned: of_orders(vec![0, 1]),
            releasing: of_orders(vec![2]),
            silent_ms: 900,
            polled_ms_ago: Some(40_000),
        };
        let silent = wire::PartitionLag {
            member_id: String::new(),
            committed_offset: None,
            lag_records: None,
            lag_ms: None,
            committed_ms: None,
            error: Some(refusal(wire::Reason::LeaderNotReady, true)),
            ..orders(1)
        };
        Ok(wire::DescribeGroupResponse {
            group: Some(summary()),
            group_epoch: 7,
            assignor: "sticky".to_owned(),
            members: vec![member],
            partitions: vec![orders(0), silent],
            omits_topics: false,
        })
    }

    pub(super) fn admin_explain_group(
        &self,
        request: wire::ExplainGroupRequest,
    ) -> Result<wire::ExplainGroupResponse, Status> {
        self.about("explain-group", &request.group_id, &request)?;
        let text = "member m-1 has not polled for 40 s".to_owned();
        Ok(wire::ExplainGroupResponse { text, cause: "not_polling".to_owned() })
    }

    pub(super) fn admin_seek_group(
        &self,
        request: wire::SeekGroupRequest,
    ) -> Result<wire::SeekGroupResponse, Status> {
        self.about("seek-group", &request.group_id, &request)?;
        let partition = wire::SoughtPartition {
            topic_id: vec![7; 16].into(),
            topic: "orders".to_owned(),
            partition: 0,
            before: Some(40),
            after: 10,
        };
        Ok(wire::SeekGroupResponse { partitions: vec![partition] })
    }

    pub(super) fn admin_delete_groups(
        &self,
        request: wire::DeleteGroupsRequest,
    ) -> Result<wire::DeleteGroupsResponse, Status> {
        self.call("delete-groups")?;
        let groups = request.group_ids.into_iter().map(|group_id| {
            let known = group_id == "billing";
            let error = (!known).then(|| refusal(wire::Reason::UnknownGroup, false));
            wire::DeletedGroup { group_id, error, offsets: if known { 2 } else { 0 } }
        });
        Ok(wire::DeleteGroupsResponse { groups: groups.collect() })
    }

    pub(super) fn admin_delete_offsets(
        &self,
        request: wire::DeleteOffsetsRequest,
    ) -> Result<wire::DeleteOffsetsResponse, Status> {
        self.about("delete-offsets", &request.group_id, &request)?;
        let offset = wire::CommittedOffset {
            topic_id: vec![7; 16].into(),
            topic: "orders".to_owned(),
            partition: 0,
            offset: 40,
            leader_epoch: None,
            metadata: "shelf 3".to_owned(),
            committed_ms: 5,
        };
        Ok(wire::DeleteOffsetsResponse { offsets: vec![offset] })
    }
}
