//! Words of the commands that users paste into a shell.

/// Quoted for a POSIX shell, where that is needed.
pub(crate) fn shell_word(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-._~/:[]=%@,+".contains(c);
    if text.chars().all(plain) && !text.contains('[') {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
