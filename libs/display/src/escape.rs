//! Makes text from other users safe to print: it cannot move the cursor, change colours, or imitate other lines.

/// The text, with an escape in place of every character that would control the terminal or be invisible.
pub fn escaped(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if is_plain(c) {
            shown.push(c);
        } else {
            shown.extend(c.escape_default());
        }
    }
    shown
}

/// Output for a terminal: lines and tabs are kept, and invalid UTF-8 becomes `\xNN`. The other escapes are those of JSON, so a
/// JSON document keeps its meaning.
pub fn for_terminal(bytes: &[u8]) -> String {
    let mut shown = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            if is_plain(c) || matches!(c, '\n' | '\t') {
                shown.push(c);
            } else {
                shown.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
            }
        }
        shown.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    shown
}

/// Whether a character is visible in its place and has no other effect.
pub fn is_plain(c: char) -> bool {
    // A combining mark is plain if it follows a letter, so it is tested after one.
    c == ' ' || c.is_ascii_graphic() || (!c.is_ascii() && format!("a{c}").escape_debug().nth(2).is_none())
}

/// The text as one word of a shell's command line.
pub fn shell_word(text: &str) -> String {
    let is_bare =
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.,:/@".contains(c));
    if is_bare { text.to_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_would_carry_out_is_shown() {
        assert_eq!(escaped("\u{1b}[2Jm-1\r\nforged\tline"), "\\u{1b}[2Jm-1\\r\\nforged\\tline");
        assert_eq!(escaped("abc\u{202e}gpj.exe\u{200b}"), "abc\\u{202e}gpj.exe\\u{200b}");
        assert_eq!(escaped("\u{9b}31m\u{7f}"), "\\u{9b}31m\\u{7f}");
    }

    #[test]
    fn names_of_all_languages_stay_as_they_are() {
        for name in ["orders-7 \"x\" \\ 'y'", "Größe", "cafe\u{301}", "注文", "заказы", "طلبات", "🚚"]
        {
            assert_eq!(escaped(name), name);
        }
    }
}
