//! Tests of the decisions, on a log in memory.
