//! Decodes records into rows.
