//! The `caudal-lake` binary.

fn main() {}
