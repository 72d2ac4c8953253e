//! Tiered storage on a directory, with minimal local retention.

mod reads;
