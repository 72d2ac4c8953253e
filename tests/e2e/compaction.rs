//! Compacted topics with real processes, as clients and operators see them.

mod clients;
