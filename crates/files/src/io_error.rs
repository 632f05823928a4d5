//! Describes I/O errors, without Rust's `(os error 13)` suffix.

use portcullis_api::Diagnostic;
use std::io::Error;

/// The usual hint for an unreadable path is to fix its permissions. This replaces that hint if the process has run out
/// of file descriptors or memory instead.
pub(crate) fn with_hint_for(error: &Error, diagnostic: Diagnostic) -> Diagnostic {
    if portcullis_io::is_exhaustion(error) {
        diagnostic.with_hint("raise the limit of open files or of memory; while serving, the path is read again until that succeeds")
    } else {
        diagnostic
    }
}

/// An I/O error as part of a sentence, such as `permission denied`.
pub fn describe_io_error(error: &Error) -> String {
    without_os_error_code(&error.to_string())
}

/// Removes the OS error number and lowercases the first letter.
fn without_os_error_code(text: &str) -> String {
    let text = match text.split_once(" (os error ") {
        Some((message, _)) => message,
        None => text,
    };
    let mut characters = text.chars();
    match characters.next() {
        Some(first) => first.to_lowercase().chain(characters).collect(),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_os_error_number_is_omitted() {
        assert_eq!(describe_io_error(&Error::from_raw_os_error(13)), "permission denied");
        assert_eq!(describe_io_error(&Error::from_raw_os_error(21)), "is a directory");
        assert_eq!(describe_io_error(&Error::other("the disk sleeps")), "the disk sleeps");
    }
}
