//! Compiles the messages of `pubsub.proto`. `src/dispatch.rs` takes the place of generated servers.

use std::path::PathBuf;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=pubsub.proto");
    let mut descriptors = protox::compile(["pubsub.proto"], ["."])?;
    descriptors.file.iter_mut().for_each(|file| file.source_code_info = None);
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    std::fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&descriptors))?;
    let messages = tonic_prost_build::configure().build_client(false).build_server(false);
    Ok(messages.bytes(".").btree_map(".").compile_fds(descriptors)?)
}
