//! Tiered storage on a directory, with minimal local retention.

mod bad_days;
mod reads;
