//! Stops the broker's build on other systems than Linux, before the compiler reports each missing system call.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=the Caudal broker runs only on Linux, so on this system use the container image that \
             packages/Dockerfile builds (see docs/guides/containers.md)"
        );
    }
}
