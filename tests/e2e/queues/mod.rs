//! Queues through `QueueService`, without the SDK's receiver.

mod compaction;
mod dead_letter_count;
mod dead_letters;
mod defaults;
mod delays;
mod delivery;
mod filters;
mod forwarding;
mod last_attempts;

use caudal_proto::v1::{self, Outcome, SettleError};
use caudal_tests::queues::*;
