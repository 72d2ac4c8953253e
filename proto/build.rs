//! Compiles the `.proto` files without `protoc`, and generates a constant for each method.

use std::path::PathBuf;

use prost_types::FileDescriptorSet;

const FILES: [&str; 16] = [
    "access",
    "cluster",
    "error",
    "fetch",
    "group",
    "metadata",
    "produce",
    "queue",
    "read",
    "record",
    "schema",
    "statistics",
    "stream",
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
    let mut bare = descriptors.clone();
    bare.file.iter_mut().for_each(|file| file.source_code_info = None);
    std::fs::write(out.join("bare_descriptors.bin"), prost::Message::encode_to_vec(&bare))?;
    std::fs::write(out.join("methods.rs"), methods(&descriptors))?;
    tonic_prost_build::configure().bytes(".").compile_fds(descriptors)?;
    let generated = out.join("caudal.v1.rs");
    std::fs::write(&generated, with_default_methods(&std::fs::read_to_string(&generated)?))?;
    // Compiled separately, because the messages between brokers are not part of the API.
    println!("cargo:rerun-if-changed={PEER}");
    // Rare and large: without the boxes they are half of every message, which is moved several times on its way.
    let rare = [
        "Message.snapshot",
        "Message.announce",
        "Message.usage",
        "Message.confirmation",
        "Message.cleaning",
        "Message.clean_range",
        "Message.transaction",
        "Message.repair",
        "Message.verification",
        "PartitionStatus.missing",
        "Beat.cleaning",
    ];
    let rare = rare.map(|field| format!(".caudal.peer.v1.{field}"));
    let peer =
        rare.into_iter().fold(tonic_prost_build::configure().bytes("."), |peer, field| peer.boxed(field));
    peer.compile_fds(protox::compile([PEER], ["."])?)?;
    Ok(())
}

/// Gives the methods of the server traits a default, so that a new method breaks no implementation. tonic's option for this
/// would remove the associated types of streams.
fn with_default_methods(source: &str) -> String {
    const DECLARATION: &str = "  async fn ";
    const BODY: &str = r#" { drop(request); Err(tonic::Status::unimplemented("")) }"#;
    let mut parts = source.split(DECLARATION);
    let head = parts.next().unwrap_or_default().to_owned();
    parts.fold(head, |source, method| source + DECLARATION + &method.replacen(';', BODY, 1))
}

/// The source of the module `methods`.
fn methods(descriptors: &FileDescriptorSet) -> String {
    let type_name = |name: &str, is_stream| {
        let name = name.replace(".caudal.v1.", "v1::");
        if is_stream { format!("tonic::Streaming<{name}>") } else { name }
    };
    let messages = descriptors.file.iter().flat_map(|file| &file.message_type);
    let dry_runs = messages.filter(|it| it.field.iter().any(|field| field.name() == "validate_only"));
    let dry_runs: Vec<_> = dry_runs.map(|message| format!("v1::{}", message.name())).collect();
    let (mut source, mut all) = (String::new(), String::new());
    for service in descriptors.file.iter().flat_map(|file| &file.service) {
        for method in &service.method {
            let path = format!("/caudal.v1.{}/{}", service.name(), method.name());
            let letters = method.name().chars().flat_map(|it| [it.is_uppercase().then_some('_'), Some(it)]);
            let name = letters.flatten().skip(1).collect::<String>().to_uppercase();
            let request = type_name(method.input_type(), method.client_streaming());
            let response = type_name(method.output_type(), method.server_streaming());
            let level = method.options.clone().unwrap_or_default().idempotency_level();
            let level = format!("{level:?}").replace("Idempotency", "");
            let dry_run = if dry_runs.contains(&request) { "|it| it.validate_only" } else { "|_| false" };
            source += &format!(
                "/// `{path}`\npub const {name}: Method<{request}, {response}> = \
                 Method::new({path:?}, Idempotency::{level}, {dry_run});\n"
            );
            all += &format!("{name}.info, ");
        }
    }
    source + &format!("/// Every method.\npub const ALL: &[MethodInfo] = &[{all}];\n")
}
