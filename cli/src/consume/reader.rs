//! Watches the program that reads stdout: when it ends, this command ends too, even if it has nothing to write.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::time::Duration;

use tokio::io::Interest;
use tokio::net::unix::pipe;

use crate::failure::{Code, Failure};

/// Returns when the other end of stdout is closed, with a failure that is no error. This works only if stdout is a pipe.
pub(super) async fn gone() -> Failure {
    if let Ok(pipe) = watched()
        && pipe.ready(Interest::ERROR).await.is_ok()
    {
        return Failure::new(Code::NobodyReads, "");
    }
    std::future::pending().await
}

/// Whether that has happened already. One turn of the event loop would suffice to notice it.
pub(super) async fn is_gone() -> bool {
    tokio::time::timeout(Duration::from_millis(5), gone()).await.is_ok()
}

/// Stdout as a pipe that is only watched. It stays in blocking mode for the code that writes to it.
fn watched() -> io::Result<pipe::Sender> {
    let stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    match stdout.metadata()?.file_type().is_fifo() {
        true => pipe::Sender::from_file_unchecked(stdout),
        false => Err(io::Error::from(io::ErrorKind::Unsupported)),
    }
}
