//! The error that ends a command.

/// An error that stops the process, with an optional hint for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct FatalError {
    message: String,
    hint: Option<String>,
    is_usage: bool,
}

impl FatalError {
    /// A runtime failure.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: strip_os_error_codes(&message.into()), hint: None, is_usage: false }
    }

    /// An invalid or contradictory setting.
    pub fn usage(message: impl Into<String>) -> Self {
        Self { is_usage: true, ..Self::new(message) }
    }

    /// Adds a hint on how to fix the error.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// The text given to [`hint`](Self::hint).
    pub fn hint_text(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// Whether this error was created by [`usage`](Self::usage).
    pub fn is_usage(&self) -> bool {
        self.is_usage
    }
}

/// Removes suffixes such as `(os error 98)`, which mean nothing to users.
fn strip_os_error_codes(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let mut stripped = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if let Some((_code, rest)) = part.split_once(')') {
            stripped.push_str(rest);
        }
    }
    stripped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_omit_os_error_codes() {
        let message = |text: &str| FatalError::new(text).to_string();
        assert_eq!(
            message("cannot listen on a: Address already in use (os error 98)"),
            "cannot listen on a: Address already in use"
        );
        assert_eq!(message("one (os error 1), two (os error 2)!"), "one, two!");
        assert_eq!(message("plain"), "plain");
    }
}
