//! The values that users type: durations, sizes, times, offsets, rates, pairs, and the text of files.
//!
//! Each file has one type and its parser. The error of a parser is one line that lists the valid forms.

mod address;
mod offset;
mod path;
mod rate;

pub(crate) use address::with_port;
pub(crate) use caudal_broker::api::access::SubjectName;
pub(crate) use caudal_broker::api::topics::TOPIC_KEYS;
pub(crate) use caudal_broker::config::{UserRules, not_toml, read_text};
pub(crate) use caudal_broker::nearest::nearest;
pub(crate) use caudal_broker::queues;
pub(crate) use caudal_broker::refusal::Refusal;
pub(crate) use caudal_broker::state::AUDIT_TOPIC;
pub(crate) use caudal_display::duration::show_duration;
pub(crate) use caudal_display::pair::{Pair, config_pair};
pub(crate) use caudal_display::size::show_size;
pub(crate) use caudal_display::time::{Time, show_time};
pub(crate) use caudal_display::units::{parse_duration, parse_size};
pub(crate) use offset::{Begin, OffsetRange, Until};
pub(crate) use path::require_local;
pub(crate) use rate::Rate;
