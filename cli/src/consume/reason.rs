//! Finds the error of a failed `--exec` command in the end of its stderr.
//!
//! The error is usually the last line, but many runtimes follow it with a stack trace or a footer.

/// The longest error that is joined from several lines. With the exit code, it fits into the 512 bytes that a broker keeps.
const JOINED_BYTES_MAX: usize = 480;

/// If more lines follow a Python traceback, the program has probably handled that exception and continued.
const PYTHON_MESSAGE_LINES_MAX: usize = 20;

/// The error as one line; `None` if stderr is blank.
pub(super) fn find_error(stderr: &str) -> Option<String> {
    let lines: Vec<&str> = stderr.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
    for find in [node_exception, python_exception, go_panic, rust_panic] {
        if let Some(message) = find(&lines).filter(|message| !message.is_empty()) {
            return Some(join(message));
        }
    }
    let line = line_before_trace(&lines).or_else(|| last_line(&lines))?;
    Some(line.trim_start().to_owned())
}

/// Node.js prints the source line, a caret below it, the error, the stack and its own version.
fn node_exception<'a>(lines: &'a [&'a str]) -> Option<&'a [&'a str]> {
    let (footer, lines) = lines.split_last()?;
    if !footer.starts_with("Node.js v") {
        return None;
    }
    let caret = lines.iter().rposition(|line| line.trim_start().bytes().all(|byte| byte == b'^'))?;
    Some(until(&lines[caret + 1..], |line| is_frame(line) || line.starts_with("(Use `node ")))
}

/// Python prints the exception after the indented frames. Its message may have several lines.
fn python_exception<'a>(lines: &'a [&'a str]) -> Option<&'a [&'a str]> {
    let heading = lines.iter().rposition(|line| line.ends_with("Traceback (most recent call last):"))?;
    let rest = &lines[heading + 1..];
    if rest.last()?.trim_start().starts_with("+---") {
        // An exception group draws a frame around its members. The last one stands for all.
        let member = rest.iter().rposition(|line| line.trim_start().starts_with("| "))?;
        return Some(&rest[member..=member]);
    }
    let start = rest.iter().position(|line| !is_indented(line))?;
    Some(&rest[start..]).filter(|message| message.len() <= PYTHON_MESSAGE_LINES_MAX)
}

/// Go prints the message, and then the stacks of its goroutines.
fn go_panic<'a>(lines: &'a [&'a str]) -> Option<&'a [&'a str]> {
    let start =
        lines.iter().rposition(|line| line.starts_with("panic: ") || line.starts_with("fatal error: "))?;
    let length = lines[start..].iter().position(|line| line.starts_with("goroutine "))?;
    Some(&lines[start..start + length])
}

/// Rust prints the place, the message, and a note or a backtrace.
fn rust_panic<'a>(lines: &'a [&'a str]) -> Option<&'a [&'a str]> {
    let is_footer = |line: &str| line.starts_with("note: ") && line.contains("RUST_BACKTRACE");
    if !is_footer(lines.last()?) {
        return None;
    }
    let start =
        lines.iter().rposition(|line| line.starts_with("thread '") && line.contains(" panicked at "))?;
    Some(until(&lines[start..], |line| is_footer(line) || line == "stack backtrace:"))
}

/// Java, .NET, Ruby, Perl and JavaScript's `console.error` print the error, and then indented frames.
fn line_before_trace<'a>(lines: &[&'a str]) -> Option<&'a str> {
    // JavaScript prints the properties of an error in braces after the frames.
    let is_in_trace = |line: &str| is_indented(line) || line == "}" || line.starts_with("Node.js v");
    let error = lines.iter().rposition(|line| !is_in_trace(line))?;
    lines[error + 1..].iter().any(|line| is_frame(line)).then_some(lines[error])
}

/// Prefers a line that is not a command which `set -x` has printed.
fn last_line<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let is_traced = |line: &str| line.starts_with('+') && line.trim_start_matches('+').starts_with(' ');
    lines.iter().rfind(|line| !is_traced(line)).or(lines.last()).copied()
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

fn is_frame(line: &str) -> bool {
    let text = line.trim_start();
    is_indented(line)
        && (text.starts_with("at ") || text.starts_with("from ") || text.contains(" called at "))
}

/// The lines before the first that ends the message.
fn until<'a>(lines: &'a [&'a str], ends: impl Fn(&str) -> bool) -> &'a [&'a str] {
    &lines[..lines.iter().position(|line| ends(line)).unwrap_or(lines.len())]
}

/// A long message loses its middle: it begins with the type of the error, and may end with the program's own last words.
fn join(lines: &[&str]) -> String {
    let lines: Vec<&str> = lines.iter().map(|line| line.trim_start_matches([' ', '\t', '|'])).collect();
    let text = lines.join(" ");
    if text.len() <= JOINED_BYTES_MAX {
        return text;
    }
    let head_end = text.floor_char_boundary(JOINED_BYTES_MAX * 2 / 3);
    let tail_start = text.ceil_char_boundary(text.len() - JOINED_BYTES_MAX / 3);
    format!("{} ... {}", &text[..head_end], &text[tail_start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_finds(lines: &[&str], error: &str) {
        assert_eq!(find_error(&(lines.join("\n") + "\n")).as_deref(), Some(error));
    }

    #[test]
    fn the_error_of_node_is_found_above_its_stack_and_its_version() {
        let source = ["starting", "/app/job.js:1", "throw e", "      ^", ""];
        let stack = ["    at f (/app/job.js:1:23)", "    at node:internal/main:28:49 {", "  code: 5", "}"];
        let footer = ["", "Node.js v20.20.2"];
        let message = ["Error: no such user", "id: 7"];
        assert_finds(&[&source[..], &message, &stack, &footer].concat(), "Error: no such user id: 7");
        let thrown = ["boom", "(Use `node --trace-uncaught ...` to show where the exception was thrown)"];
        assert_finds(&[&source[..], &thrown, &footer].concat(), "boom");
        // Minified code gets no caret, and `console.error` prints no footer either.
        assert_finds(&[&["TypeError: x"][..], &stack, &footer].concat(), "TypeError: x");
        assert_finds(&[&["starting", "TypeError: x"][..], &stack].concat(), "TypeError: x");
    }

    #[test]
    fn the_last_exception_of_python_is_found_with_all_its_lines() {
        let trace =
            ["Traceback (most recent call last):", "  File \"job.py\", line 2, in <module>", "    ^^^^"];
        let first =
            ["KeyError: 1", "", "During handling of the above exception, another exception occurred:", ""];
        assert_finds(
            &[&trace[..], &first, &trace, &["ValueError: bad", "  more"]].concat(),
            "ValueError: bad more",
        );
        let handled = [&trace[..], &["KeyError: 1"], &["working"; 30], &["the disk is full"]].concat();
        assert_finds(&handled, "the disk is full");
        let group = [
            "  + Exception Group Traceback (most recent call last):",
            "  | ExceptionGroup: unhandled errors in a TaskGroup (1 sub-exception)",
            "  +-+---------------- 1 ----------------",
            "    | Traceback (most recent call last):",
            "    |   File \"job.py\", line 2, in f",
            "    | ValueError: bad",
            "    +------------------------------------",
        ];
        assert_finds(&group, "ValueError: bad");
        assert_finds(&[&group[..3], &group[5..]].concat(), "ValueError: bad");
    }

    #[test]
    fn the_error_is_found_above_the_traces_of_other_runtimes() {
        let go = [
            "panic: bad job",
            "",
            "goroutine 1 [running]:",
            "main.main()",
            "\t/a.go:3 +0x25",
            "exit status 2",
        ];
        assert_finds(&go, "panic: bad job");
        let note = "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace";
        let place = "thread 'main' (7) panicked at a.rs:1:13:";
        assert_finds(&[place, "bad job", note], &format!("{place} bad job"));
        let cause = "Caused by: java.io.IOException: inner";
        let java =
            ["java.lang.Error: outer", "\tat A.main(A.java:1)", cause, "\tat A.f(A.java:2)", "\t... 1 more"];
        assert_finds(&java, cause);
        assert_finds(
            &["bad at job.pl line 1.", "\tmain::f() called at job.pl line 2"],
            "bad at job.pl line 1.",
        );
        let ruby = "job.rb:1:in 'f': bad (RuntimeError)";
        assert_finds(&[ruby, "\tfrom job.rb:2:in '<main>'"], ruby);
    }

    #[test]
    fn otherwise_the_error_is_the_last_line() {
        assert_finds(&["first", "  no such user  ", " ", ""], "no such user");
        assert_finds(&["Error: retrying", "    at f (a.js:1:1)", "giving up"], "giving up");
        assert_finds(&["+ cp a b", "cp: cannot stat 'a'", "++ cleanup", "+ exit 1"], "cp: cannot stat 'a'");
        assert_finds(&["+ false"], "+ false");
        assert_finds(&["    at f (a.js:1:1)"], "at f (a.js:1:1)");
        assert_eq!(find_error(" \n\n"), None);
    }

    #[test]
    fn a_long_message_keeps_both_ends_and_fits_into_a_reason() {
        let stderr = format!(
            "Traceback (most recent call last):\n  File\nValueError: {}\ngiving up\n",
            "é".repeat(900)
        );
        let error = find_error(&stderr).unwrap();
        assert!(error.starts_with("ValueError: é") && error.ends_with("é giving up"), "{error}");
        assert!(format!("killed by signal 15: {error}").len() <= 512);
    }
}
