//! Tests of JSON Schema.
