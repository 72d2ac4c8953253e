//! Compiles the `.proto` files of each release, and turns its programs into a module of the system suite.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

const RELEASES: &str = "compat/releases";

fn main() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?);
    println!("cargo:rerun-if-changed={RELEASES}");
    let mut modules = String::new();
    for release in listed(Path::new(RELEASES))? {
        let protos = release.join("proto");
        let commit = release.file_name().and_then(|name| name.to_str()).ok_or("a release has a name")?;
        let code = out.join(commit);
        fs::create_dir_all(&code)?;
        let files = protox::compile(listed(&protos.join("caudal/v1"))?, [protos])?;
        tonic_prost_build::configure().build_server(false).out_dir(&code).compile_fds(files)?;
        copy_programs(&release, &code)?;
        modules += &format!("#[path = \"{commit}/main.rs\"]\nmod release_{commit};\n");
    }
    fs::write(out.join("programs.rs"), modules)?;
    Ok(())
}

/// The oldest programs were written as separate crates, and frozen files cannot be edited. Each file is a direct child of its
/// `main.rs`, so `super::` in the copy means what `crate::` means in the original.
fn copy_programs(release: &Path, target: &Path) -> Result<(), Box<dyn Error>> {
    for path in listed(release)? {
        if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path)?.replace("crate::", "super::");
            fs::write(target.join(path.strip_prefix(release)?), source)?;
        }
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
