//! Compiles the `.proto` files without `protoc`.

use std::path::PathBuf;

const FILES: [&str; 13] = [
    "access",
    "cluster",
    "error",
    "fetch",
    "group",
    "metadata",
    "produce",
    "queue",
    "record",
    "statistics",
    "topic",
    "transaction",
    "transfer",
];

const PEER: &str = "caudal/peer/v1/peer.proto";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let files: Vec<String> = FILES.iter().map(|name| format!("caudal/v1/{name}.proto")).collect();
    for file in &files {
        println!("cargo:rerun-if-changed={file}");
    }
    let descriptors = protox::compile(&files, ["."])?;
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    std::fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&descriptors))?;
    tonic_prost_build::configure().bytes(".").compile_fds(descriptors)?;
    // Compiled separately, because the messages between brokers are not part of the API.
    println!("cargo:rerun-if-changed={PEER}");
    // Rare and large: without the boxes they are half of every message, which is moved several times on its way.
    let rare = [
        "Message.snapshot",
        "Message.announce",
        "Message.cleaning",
        "Message.clean_range",
        "Message.transaction",
        "Beat.cleaning",
    ];
    let rare = rare.map(|field| format!(".caudal.peer.v1.{field}"));
    let peer =
        rare.into_iter().fold(tonic_prost_build::configure().bytes("."), |peer, field| peer.boxed(field));
    peer.compile_fds(protox::compile([PEER], ["."])?)?;
    Ok(())
}
