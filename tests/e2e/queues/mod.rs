//! Queues through `QueueService`, without the SDK's receiver.

mod dead_letters;
mod delivery;

use caudal_proto::v1::{self, Outcome, SettleError};
use caudal_tests::queues::*;
