//! Asks the user before something is destroyed.

use std::io::{self, BufRead, IsTerminal, Write};

use crate::escape::escaped;
use crate::failure::Failure;

/// Asks on the terminal. With `--yes` there is no question; without a terminal, the command fails.
///
/// `question` says what happens to which thing: `delete topic orders (3 partitions)`.
pub(crate) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !has_terminal() {
        return Err(Failure::usage(format!(
            "{question}: cannot ask for confirmation without a terminal; pass --yes"
        )));
    }
    if offer(question)? { Ok(()) } else { Err(Failure::refused("cancelled: nothing was changed")) }
}

/// As [`confirm`], for a question about state that can change while it waits. `current` looks that state up again after the answer.
pub(crate) async fn confirm_unchanged<T: PartialEq>(
    question: &str,
    shown: T,
    current: impl Future<Output = Result<T, Failure>>,
) -> Result<(), Failure> {
    confirm(question, false)?;
    if current.await? == shown { Ok(()) } else { Err(outdated("what the question described has changed")) }
}

/// The error for an answer that no longer covers what the command would do.
pub(crate) fn outdated(why: &str) -> Failure {
    Failure::refused(format!("nothing was changed, because {why}: run the command again"))
}

/// As [`confirm`], for a command that handles signals: those can end it while it waits for the answer.
pub(crate) async fn confirm_async(question: &str, yes: bool) -> Result<(), Failure> {
    let question = question.to_owned();
    let answer = tokio::task::spawn_blocking(move || confirm(&question, yes)).await;
    answer.map_err(|error| Failure::io("cannot read the confirmation", error.into()))?
}

/// Asks whether to do something optional. Without a terminal, the answer is no.
pub(crate) fn offer(question: &str) -> Result<bool, Failure> {
    if !has_terminal() {
        return Ok(false);
    }
    eprint!("{}? [y/N] ", escaped(question));
    let flushed = io::stderr().flush();
    flushed.map_err(|error| Failure::io("cannot write to stderr", error))?;
    let mut answer = String::new();
    io::stdin()
        .lock()
        .read_line(&mut answer)
        .map_err(|error| Failure::io("cannot read the confirmation", error))?;
    Ok(is_yes(&answer))
}

pub(crate) fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_yes_is_yes() {
        assert!(is_yes("y\n") && is_yes("YES\n"));
        assert!(!is_yes("\n") && !is_yes("") && !is_yes("yeah\n") && !is_yes("n\n"));
    }
}
