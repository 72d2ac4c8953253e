//! The `caudal` binary.

fn main() -> std::process::ExitCode {
    if cfg!(target_feature = "crt-static") {
        caudal_nss::use_builtin_services();
    }
    caudal_cli::main(caudal_stamp::stamp!())
}
