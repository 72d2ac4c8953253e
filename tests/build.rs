//! Compiles the `.proto` files of each release, as the programs of its users have them.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

const RELEASES: &str = "compat/releases";

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    println!("cargo:rerun-if-changed={RELEASES}");
    for release in listed(Path::new(RELEASES))? {
        let protos = release.join("proto");
        let code = out.join(release.file_name().ok_or("a release has a name")?);
        fs::create_dir_all(&code)?;
        let files = protox::compile(listed(&protos.join("caudal/v1"))?, [protos])?;
        tonic_prost_build::configure().build_server(false).out_dir(code).compile_fds(files)?;
    }
    Ok(())
}

/// What lies in a folder, by name.
fn listed(folder: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        paths.push(entry?.path());
    }
    paths.sort();
    Ok(paths)
}
