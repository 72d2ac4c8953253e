//! Stops the broker's build on other systems than Linux and macOS, before the compiler reports each missing system call.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux" && system != "macos") {
        println!(
            "cargo::error=the Caudal broker builds only on Linux and macOS, so on this system use the container image that \
             packages/Dockerfile builds (see docs/guides/containers.md)"
        );
    }
}
