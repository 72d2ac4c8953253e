//! What a program gets from this release's `.proto` files; `tests/build.rs` compiles the copies that lie here.
#![allow(missing_docs, unreachable_pub, unused_qualifications, dead_code, reason = "generated")]
#![allow(clippy::all, clippy::too_many_lines, reason = "generated")]

include!(concat!(env!("OUT_DIR"), "/64686283/caudal.v1.rs"));
