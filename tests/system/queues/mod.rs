//! Queues through `QueueService`, in a cluster.

mod dead_letter_expiry;
mod moved_partition;
mod retention;
mod scattered_reads;
mod slow_leader;

use caudal_harness::wait;
use caudal_proto::v1::queue_service_client::QueueServiceClient;
use caudal_proto::v1::{self};
use caudal_tests::queues::*;
use tonic::transport::Channel;
