//! Format strings: text with Envoy's command operators, such as `%DURATION%`, which are replaced by values of the
//! request.

use std::sync::Arc;

use super::operator::Operator;

/// Text with Envoy's command operators: `%NAME%`, `%NAME(ARGUMENT)%`, `%NAME(ARGUMENT):LENGTH%`, and `%%` for `%`.
///
/// Source: Envoy's documentation, "Access log format strings".
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FormatString {
    text: Arc<str>,
    parts: Arc<[Part]>,
}

/// A part of a format string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Literal text.
    Literal(Arc<str>),
    /// A substitution.
    Operator {
        /// The value to substitute.
        operator: Operator,
        /// The maximum length, in bytes.
        length: Option<usize>,
    },
}

/// Why a format string is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// A `%` does not start a valid operator.
    #[error(
        "{0:?} is not a command operator: expected %NAME%, %NAME(ARGUMENT)% or %NAME(ARGUMENT):LENGTH%, and %% is a percent sign"
    )]
    Malformed(String),
    /// There is no such operator.
    #[error("%{0}% is not a command operator")]
    Unknown(String),
    /// A required argument is missing.
    #[error("%{0}% needs an argument in parentheses")]
    Lacking(&'static str),
    /// The operator takes no argument.
    #[error("%{0}% takes no argument")]
    Excess(&'static str),
    /// The argument is invalid.
    #[error("%{0}% cannot take {1:?}")]
    Argument(&'static str, String),
    /// The text has more than [`FormatString::MAX_OPERATORS`] operators.
    #[error("the text has more than {} command operators", FormatString::MAX_OPERATORS)]
    TooManyOperators,
}

impl FormatString {
    /// The most operators in one format string. Each operator may copy a whole header, and Envoy does not limit the
    /// size of the result. The default log format has about 25 operators.
    pub const MAX_OPERATORS: usize = 256;

    /// The bytes that operators may add to one log line, span, response or set of header changes. It is twice the
    /// default limit of a request head.
    pub const MAX_EXPANSION_BYTES: usize = 128 << 10;

    /// Values are truncated once `MAX_EXPANSION_BYTES` is used up, but never to fewer bytes than this. Otherwise a client
    /// could use up the whole allowance with one long header, and so erase all later values from the log line.
    pub const MIN_VALUE_BYTES: usize = 256;

    /// Parses a format string.
    ///
    /// # Errors
    /// When an operator is unknown or incomplete, or there are too many.
    pub fn new(text: &str) -> Result<FormatString, FormatError> {
        FormatString::parse(text, FormatString::MAX_OPERATORS)
    }

    /// Parses a format string that a controller has accepted and sent. The number of operators is not limited,
    /// because controllers of earlier releases had no such limit.
    pub(crate) fn decode(text: &str) -> Result<FormatString, FormatError> {
        FormatString::parse(text, usize::MAX)
    }

    fn parse(text: &str, max_operators: usize) -> Result<FormatString, FormatError> {
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        let mut operator_count = 0;

        while let Some((before, after_percent)) = rest.split_once('%') {
            literal.push_str(before);
            if let Some(after_escape) = after_percent.strip_prefix('%') {
                literal.push('%');
                rest = after_escape;
                continue;
            }

            let Some((command, after)) = Command::read(after_percent) else {
                // The error quotes only the start of the remaining text, which is enough to find the place.
                let excerpt: String = after_percent.chars().take(24).collect();
                return Err(FormatError::Malformed(format!("%{excerpt}")));
            };
            if !literal.is_empty() {
                parts.push(Part::Literal(std::mem::take(&mut literal).into()));
            }

            operator_count += 1;
            if operator_count > max_operators {
                return Err(FormatError::TooManyOperators);
            }
            let operator = Operator::new(command.name, command.argument)?;
            parts.push(Part::Operator { operator, length: command.length });
            rest = after;
        }

        literal.push_str(rest);
        if !literal.is_empty() {
            parts.push(Part::Literal(literal.into()));
        }
        Ok(FormatString { text: text.into(), parts: parts.into() })
    }

    /// The text as written.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The literals and operators, in the order of the text.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.parts
    }

    /// Rewrites some operators in the text. `replacement` is called for each operator, and returns its new text, or
    /// `None` to keep it. Everything else stays as it was written.
    pub fn replace_operators(&self, replacement: impl Fn(&Part) -> Option<String>) -> String {
        // A parsed operator does not remember how it was spelled, so the original text is scanned again. The scan finds
        // the operators in the same order as `parse` did, so each one that it finds is the next item of `operators`.
        let mut operators = self.parts.iter().filter(|part| matches!(part, Part::Operator { .. }));
        let mut result = String::new();
        let mut rest = self.as_str();

        while let Some((before, after_percent)) = rest.split_once('%') {
            let (replaced, after_command) = match Command::read(after_percent) {
                Some((_, after_command)) => (operators.next().and_then(&replacement), after_command),
                // In a valid format string, whatever is not a command is the escape `%%`.
                None => (None, after_percent.strip_prefix('%').unwrap_or(after_percent)),
            };
            let as_written = rest.get(before.len()..rest.len() - after_command.len()).unwrap_or_default();

            result.push_str(before);
            result.push_str(replaced.as_deref().unwrap_or(as_written));
            rest = after_command;
        }
        result + rest
    }
}

/// The text between an operator's percent signs, split into `NAME(ARGUMENT):LENGTH`. The name is not yet checked.
struct Command<'t> {
    name: &'t str,
    argument: Option<&'t str>,
    length: Option<usize>,
}

impl<'t> Command<'t> {
    /// Parses a command after its opening `%`. Also returns the remaining text. `None` if the syntax is wrong.
    fn read(text: &'t str) -> Option<(Command<'t>, &'t str)> {
        let name_end = text.find(|c: char| !(c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_'))?;
        let (name, rest) = text.split_at_checked(name_end)?;
        if name.is_empty() {
            return None;
        }
        let Some(inner) = rest.strip_prefix('(') else {
            let (length, rest) = parse_command_end(rest)?;
            return Some((Command { name, argument: None, length }, rest));
        };

        // An argument may itself contain `%` and `)`. So it ends at the first `)` that is followed by `%` or `:LENGTH%`.
        inner.match_indices(')').find_map(|(paren_index, _)| {
            let (length, rest) = parse_command_end(inner.get(paren_index + 1..)?)?;
            Some((Command { name, argument: inner.get(..paren_index), length }, rest))
        })
    }
}

/// Parses the optional `:LENGTH` and the closing `%`. Also returns the remaining text.
fn parse_command_end(text: &str) -> Option<(Option<usize>, &str)> {
    if let Some(rest) = text.strip_prefix('%') {
        return Some((None, rest));
    }

    let (digits, rest) = text.strip_prefix(':')?.split_once('%')?;
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let length = digits.parse().ok()?;
    Some((Some(length), rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access_log::{Field, StartTime};

    fn parts(text: &str) -> Vec<Part> {
        FormatString::new(text).unwrap().parts().to_vec()
    }

    #[test]
    fn a_format_has_at_most_256_operators() {
        let format = |operators| FormatString::new(&"%REQ(cookie)% 100%% ".repeat(operators));
        assert_eq!(format(256).unwrap().parts().len(), 512);
        assert_eq!(format(257).unwrap_err().to_string(), "the text has more than 256 command operators");
    }

    #[test]
    fn a_stored_format_may_have_more_operators() {
        let stored = serde_json::json!("%PROTOCOL%".repeat(300));
        assert_eq!(serde_json::from_value::<FormatString>(stored).unwrap().parts().len(), 300);
    }

    #[test]
    fn text_and_operators_alternate() {
        let operator = |operator| Part::Operator { operator, length: None };
        assert_eq!(
            parts("100%% %PROTOCOL%-%REQ(X-A?:PATH):7%"),
            [
                Part::Literal("100% ".into()),
                operator(Operator::Protocol),
                Part::Literal("-".into()),
                Part::Operator {
                    operator: Operator::Request(Field {
                        name: "x-a".into(),
                        otherwise: Some(":path".into())
                    }),
                    length: Some(7)
                },
            ]
        );
        assert_eq!(parts(""), []);
        assert_eq!(parts("plain\n"), [Part::Literal("plain\n".into())]);
    }

    #[test]
    fn replacing_operators_keeps_the_rest_as_written() {
        let format = FormatString::new("%%PROTOCOL%% %START_TIME(%Y)%%PROTOCOL:4%%REQ(A)% é").unwrap();
        let replaced = format.replace_operators(|part| {
            matches!(part, Part::Operator { operator: Operator::Protocol, .. }).then(|| "new".to_owned())
        });
        assert_eq!(replaced, "%%PROTOCOL%% %START_TIME(%Y)%new%REQ(A)% é");
    }

    /// The argument of START_TIME contains percent signs.
    #[test]
    fn an_argument_extends_to_the_parenthesis_that_ends_the_command() {
        let time = StartTime::new("%Y/%m/%d (%H)").unwrap();
        let expected = [Part::Operator { operator: Operator::StartTime(time), length: None }];
        assert_eq!(parts("%START_TIME(%Y/%m/%d (%H))%"), expected);
    }

    #[test]
    fn errors_name_the_invalid_operator() {
        let error = |text| FormatString::new(text).unwrap_err().to_string();
        assert_eq!(error("%NO_SUCH%"), "%NO_SUCH% is not a command operator");
        assert_eq!(error("%REQ%"), "%REQ% needs an argument in parentheses");
        assert_eq!(error("%DURATION(x)%"), "%DURATION% takes no argument");
        for text in ["50%", "%protocol%", "%REQ(a)", "%REQ(a):x%", "%REQ(a):%"] {
            assert!(matches!(FormatString::new(text), Err(FormatError::Malformed(_))), "{text}");
        }
    }
}
