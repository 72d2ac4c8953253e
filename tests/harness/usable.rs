//! Finds out whether brokers are usable.
//!
//! A broker is ready as soon as it accepts requests. Elections and the controller's first report follow, and until then a
//! client that does not retry gets errors.

use caudal_kafka::messages::describe_quorum;
use caudal_kafka::{ErrorCode, Output, read_response};
use caudal_net::authority::Role;
use caudal_proto::v1::cluster_service_client::ClusterServiceClient;
use caudal_proto::v1::fetch_service_client::FetchServiceClient;
use caudal_proto::v1::{self, list_offsets_item, topic_ref};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::transport::Channel;

use crate::broker_bin::Broker;
use crate::cluster_key;
use crate::wait::{self, Seen};

/// Waits until these brokers, which must be running, are usable.
pub(crate) fn wait_for(brokers: &[&Broker]) {
    let waiting = async || {
        let channels: Vec<Channel> = brokers.iter().map(|broker| broker.channel()).collect();
        wait::until_async("the brokers are usable", async || {
            let mut agreed = None;
            for (broker, channel) in brokers.iter().zip(&channels) {
                let leaders = leaders(broker, channel, brokers).await?;
                wait::equal(&leaders, agreed.get_or_insert_with(|| leaders.clone()))?;
                if brokers.len() > 1 {
                    has_controller_status(broker).await?;
                }
            }
            Ok(())
        })
        .await;
    };
    // The caller may be on a runtime, where blocking on a future is not allowed.
    let on_own_runtime = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime can be created").block_on(waiting());
    };
    if let Err(panic) = std::thread::scope(|scope| scope.spawn(on_own_runtime).join()) {
        std::panic::resume_unwind(panic);
    }
}

/// The leader of every partition according to `broker`, once it knows all `running` brokers and serves what it leads.
async fn leaders(broker: &Broker, channel: &Channel, running: &[&Broker]) -> Result<Vec<i32>, Seen> {
    let mut service = ClusterServiceClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    let cluster = service.describe_cluster(v1::DescribeClusterRequest {}).await?.into_inner();
    let is_running = |node: i32| running.iter().any(|broker| broker.node() == node);
    wait::that(cluster, |cluster| {
        let known = cluster.nodes.iter().filter(|node| node.up && !node.address.is_empty());
        cluster.control_leader.is_some_and(is_running)
            && known.filter(|node| is_running(node.node_id)).count() == running.len()
    })?;

    let request = v1::ListPartitionsRequest { topic: String::new(), internal: true };
    let (mut leaders, mut items) = (Vec::new(), Vec::new());
    for partition in service.list_partitions(request).await?.into_inner().partitions {
        let partition = wait::that(partition, |partition| partition.leader_node.is_some_and(is_running))?;
        leaders.push(partition.leader_node());
        if partition.leader_node() == broker.node() && !partition.topic.starts_with("__") {
            items.push(v1::ListOffsetsItem {
                topic: Some(v1::TopicRef { topic: Some(topic_ref::Topic::Name(partition.topic)) }),
                partition: Some(partition.partition),
                at: Some(list_offsets_item::At::Anchor(v1::OffsetAnchor::End.into())),
            });
        }
    }

    // A new leader reports its end offset only after its first commit, which is also when it accepts writes.
    for items in items.chunks(1000) {
        let request = v1::ListOffsetsRequest { items: items.to_vec() };
        let response = FetchServiceClient::new(channel.clone()).list_offsets(request).await?.into_inner();
        wait::equal(response.results.into_iter().find_map(|result| result.error), None)?;
    }
    Ok(leaders)
}

/// Whether the controller's first status report has arrived. Only Kafka's `DescribeQuorum` depends on it.
async fn has_controller_status(broker: &Broker) -> Result<(), Seen> {
    let Some(address) = broker.ready("kafka") else { return Ok(()) };
    match broker.try_key() {
        Some(key) => describes_quorum(cluster_key::connect(address, key.client(Role::Operator)).await?).await,
        None => describes_quorum(TcpStream::connect(address).await?).await,
    }
}

async fn describes_quorum(mut connection: impl AsyncRead + AsyncWrite + Unpin) -> Result<(), Seen> {
    let partitions = vec![describe_quorum::Partition::default()];
    let topics = vec![describe_quorum::Topic { topic_name: "__cluster_metadata".into(), partitions }];
    let mut request = Output::default();
    request.request(0, 1, "fixture", &describe_quorum::Request { topics });
    connection.write_all(&request.take().concat()).await?;
    let mut frame = vec![0; connection.read_u32().await? as usize];
    connection.read_exact(&mut frame).await?;
    let (_, response) = read_response::<describe_quorum::Response>(0, frame.into())?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    wait::equal(partition.map(|partition| partition.error_code), Some(ErrorCode::NONE))
}
