//! Quoting for the commands that we print for users to paste into a shell.

/// A text as one word for a POSIX shell, in quotes if it needs them.
pub(crate) fn shell_word(text: &str) -> String {
    // `]` is safe, but `[` is left out on purpose, because it starts a glob pattern.
    let needs_no_quotes = text.chars().all(|c| c.is_ascii_alphanumeric() || "-._~/:]=%@,+".contains(c));
    if needs_no_quotes {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
