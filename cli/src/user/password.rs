//! Gets a new password. It is never an argument, which the shell's history and the list of processes would show.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use caudal_proto::secret::Secret;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::failure::Failure;

/// The random bytes of a drawn password: far too many to guess, even with a copy of the brokers' data.
const DRAWN_BYTES: usize = 24;

/// How much input is read: more than the longest password that brokers accept, in UTF-16.
const INPUT_BYTES_MAX: u64 = 4096;

/// Letters and digits only, so that no file format and no shell needs quotes.
pub(super) fn draw() -> Result<Secret, Failure> {
    let mut bytes = [0; DRAWN_BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::refused(format!("cannot generate random numbers: {error}")))?;
    Ok(Secret::new(STANDARD_NO_PAD.encode(bytes).replace('+', "p").replace('/', "s")))
}

pub(super) fn from_file(path: &Path) -> Result<Secret, Failure> {
    File::open(path).map_err(unreadable).and_then(read).map_err(|failure| failure.about(path.display()))
}

/// At a terminal it asks twice, and does not show what is typed.
pub(super) async fn from_stdin() -> Result<Secret, Failure> {
    let hidden = io::stdin().is_terminal().then(Hidden::begin).transpose().map_err(unreadable)?;
    let get = if hidden.is_some() { ask_twice } else { || read(io::stdin()) };
    // On another thread, so that Ctrl-C ends the wait and the terminal is restored.
    tokio::task::spawn_blocking(get).await.map_err(|error| unreadable(error.into()))?
}

fn ask_twice() -> Result<Secret, Failure> {
    let ask = |question: &str| {
        let mut line = String::new();
        write!(io::stderr(), "{question}: ")
            .and_then(|()| io::stdin().read_line(&mut line))
            .map_err(unreadable)?;
        read(line.as_bytes())
    };
    let password = ask("new password")?;
    if password == ask("repeat the password")? {
        Ok(password)
    } else {
        Err(Failure::refused("the passwords do not match: nothing was changed"))
    }
}

fn read(input: impl Read) -> Result<Secret, Failure> {
    let mut bytes = Vec::new();
    input.take(INPUT_BYTES_MAX).read_to_end(&mut bytes).map_err(unreadable)?;
    let text = caudal_text::decode(&bytes)
        .map_err(|_| Failure::refused("the password is not valid UTF-8: save it as UTF-8"))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(Failure::refused("the password is empty")),
        text if text.contains(char::is_control) => {
            Err(Failure::refused("the password must be one line without control characters"))
        }
        text => Ok(Secret::new(text)),
    }
}

fn unreadable(error: io::Error) -> Failure {
    Failure::io("cannot read the password", error)
}

/// The terminal does not show what is typed, until this is dropped.
struct Hidden(Termios);

impl Hidden {
    fn begin() -> io::Result<Hidden> {
        let before = tcgetattr(io::stdin())?;
        let mut hidden = before.clone();
        hidden.local_modes = (hidden.local_modes - LocalModes::ECHO) | LocalModes::ECHONL;
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden)?;
        Ok(Hidden(before))
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line_however_it_was_saved() {
        for saved in [&b" a "[..], b" a \n", b"\xef\xbb\xbf a \r\n", b"\xff\xfe \0a\0 \0\r\0\n\0"] {
            assert_eq!(read(saved).unwrap().expose(), " a ");
        }
        for (saved, says) in [(&b"\n"[..], "empty"), (b"a\nb\n", "one line"), (b"r\xedo", "UTF-8")] {
            assert!(read(saved).unwrap_err().to_string().contains(says));
        }
    }
}
