//! Scenes for the rules of `docs/internals/tiered-storage.md`, and for the topic settings.

mod moves;
mod recovery;
mod repairs;
mod retention;
mod uploads;

use caudal_broker::ids::Offset;
use caudal_broker::node::TierWork;
use caudal_broker::shard::uploads::Stage;

use super::scene::{EAGER, Scene, partition};
