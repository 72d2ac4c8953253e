//! What a program gets from this release's `.proto` files; `tests/build.rs` compiles the copies in this directory.
#![allow(missing_docs, unreachable_pub, unused_qualifications, dead_code, reason = "generated")]
#![allow(clippy::all, clippy::too_many_lines, reason = "generated")]

include!(concat!(env!("OUT_DIR"), "/a7338467/caudal.v1.rs"));
