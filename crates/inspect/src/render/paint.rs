//! Colours for terminal output.
//!
//! Text from manifests is untrusted, and could contain escape sequences that manipulate the terminal. So everything
//! that is coloured here also has its control characters escaped.

use std::fmt::{self, Display};
use std::io::IsTerminal;

use anstyle::{AnsiColor, Style};
use portcullis_telemetry::escape;

/// Colours for one stream: none unless it is a terminal, `TERM` is not `dumb`, and `NO_COLOR` is unset or empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Paint {
    coloured: bool,
}

impl Paint {
    /// No colours.
    pub const PLAIN: Self = Self { coloured: false };

    /// The colours for standard output.
    pub fn stdout() -> Self {
        Self::for_stream(std::io::stdout().is_terminal())
    }

    /// The colours for standard error.
    pub fn stderr() -> Self {
        Self::for_stream(std::io::stderr().is_terminal())
    }

    fn for_stream(is_terminal: bool) -> Self {
        let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_dumb_terminal = std::env::var_os("TERM").is_some_and(|value| value == "dumb");
        Self { coloured: is_terminal && !no_color && !is_dumb_terminal }
    }

    /// Bold red.
    pub fn error<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(AnsiColor::Red.on_default().bold(), text)
    }

    pub(crate) fn warning<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(AnsiColor::Yellow.on_default().bold(), text)
    }

    pub(crate) fn info<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(AnsiColor::Blue.on_default().bold(), text)
    }

    pub(crate) fn good<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(AnsiColor::Green.on_default(), text)
    }

    /// Cyan.
    pub fn hint<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(AnsiColor::Cyan.on_default(), text)
    }

    pub(crate) fn strong<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(Style::new().bold(), text)
    }

    pub(crate) fn faint<T: Display>(self, text: T) -> StyledText<T> {
        self.paint(Style::new().dimmed(), text)
    }

    /// Escapes all control characters except line breaks and, if colours are on, colour sequences.
    pub fn sanitize(self, text: &str) -> String {
        let mut clean = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(control_index) = rest.find(['\n', ESC]) {
            let (plain, from_control) = rest.split_at(control_index);
            clean.push_str(&escape::line(plain));

            let kept_len = self.allowed_control_len(from_control);
            let (control, tail) = from_control.split_at(kept_len.unwrap_or(1));
            if kept_len.is_some() {
                clean.push_str(control);
            } else {
                clean.push_str(&escape::line(control));
            }
            rest = tail;
        }
        clean + &escape::line(rest)
    }

    /// The length in bytes of the line break or colour sequence that a text starts with. `None` if it must be escaped.
    fn allowed_control_len(self, text: &str) -> Option<usize> {
        if text.starts_with('\n') {
            return Some(1);
        }
        if self.coloured { colour_len(text) } else { None }
    }

    fn paint<T>(self, style: Style, text: T) -> StyledText<T> {
        StyledText { style: if self.coloured { style } else { Style::new() }, text }
    }
}

const ESC: char = '\u{1b}';

/// The length in bytes of the colour sequence (SGR) that a text starts with, if it does.
fn colour_len(text: &str) -> Option<usize> {
    let digits = text.strip_prefix(ESC)?.strip_prefix('[')?;
    let rest = digits.trim_start_matches(|char: char| char.is_ascii_digit()).strip_prefix('m')?;
    Some(text.len() - rest.len())
}

/// A text in its colour, with its control characters escaped. Width and alignment apply to the text alone.
pub struct StyledText<T> {
    style: Style,
    text: T,
}

impl<T: Display> Display for StyledText<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.style)?;
        f.pad(&escape::line(&self.text.to_string()))?;
        write!(f, "{:#}", self.style)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_line_breaks_and_wanted_colours_are_left_raw() {
        let (coloured, text) =
            (Paint { coloured: true }, "\u{1b}[31ma\u{1b}[0m\n\u{1b}]0;b\u{7}\u{1b}[2J\r\n");
        assert_eq!(coloured.sanitize(text), "\u{1b}[31ma\u{1b}[0m\n\\u{1b}]0;b\\u{7}\\u{1b}[2J\\r\n");
        assert_eq!(Paint::PLAIN.sanitize("\u{1b}[31ma\n"), "\\u{1b}[31ma\n");
        assert_eq!(coloured.good("\u{1b}[8m\n").to_string(), "\u{1b}[32m\\u{1b}[8m\\n\u{1b}[0m");
        let error = coloured.error("a").to_string();
        assert_eq!(coloured.sanitize(&error), error);
    }

    #[test]
    fn colours_appear_only_when_enabled_and_add_no_width() {
        assert_eq!(format!("[{:<6}]", Paint::PLAIN.error("bad")), "[bad   ]");
        assert_eq!(format!("[{:<6}]", Paint { coloured: true }.good("ok")), "[\u{1b}[32mok    \u{1b}[0m]");
    }
}
