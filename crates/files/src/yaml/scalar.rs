//! Decides whether a YAML scalar is a string, a number, a boolean or null. It follows the YAML 1.1 rules of go-yaml v2,
//! which kubectl uses.
//!
//! A *plain* (unquoted) `y`, `on` or `no` is a boolean, `~` is null, and `017` is octal for fifteen. Timestamps and
//! base-60 numbers such as `1:30` stay text. Quoted and block scalars are text unless a tag says otherwise.

use super::number::{self, Number};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use std::borrow::Cow;
use std::rc::Rc;

/// A scalar's resolved value and its original text.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Scalar {
    pub(crate) text: Rc<str>,
    pub(crate) value: ScalarValue,
}

/// The resolved value of a scalar.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ScalarValue {
    Null,
    Bool(bool),
    Number(Number),
    /// `.nan` or an infinity, which JSON, and so an API server, cannot hold.
    NotFinite,
    /// A string, whose value is the scalar's text.
    Text,
}

impl Scalar {
    /// A scalar that is a string.
    pub(crate) fn text(text: &str) -> Self {
        Self { text: text.into(), value: ScalarValue::Text }
    }

    /// The text, if the scalar is a string.
    pub(crate) fn as_str(&self) -> Option<&str> {
        matches!(self.value, ScalarValue::Text).then_some(&*self.text)
    }
}

/// A scalar's tag. `Core` is one of YAML's own, such as `!!int`, and has its short name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tag<'a> {
    Core(&'a str),
    Other,
}

/// Resolves a scalar according to its tag. `is_plain` means that it is neither quoted nor a block.
///
/// The error is a message, for a text that does not fit its tag.
pub(crate) fn resolve(text: Cow<'_, str>, tag: Option<Tag<'_>>, is_plain: bool) -> Result<Scalar, String> {
    let value = match tag {
        None if is_plain => resolve_untagged(&text),
        None | Some(Tag::Other | Tag::Core("str")) => ScalarValue::Text,
        Some(Tag::Core("binary")) => {
            let text = decode_binary(&text).ok_or("the value of a !!binary is not base64")?;
            return Ok(Scalar { text: text.into(), value: ScalarValue::Text });
        }
        Some(Tag::Core(name)) => resolve_tagged(&text, name)?,
    };
    Ok(Scalar { text: text.into(), value })
}

/// Resolves a scalar with the tag `!!name`. Fails if the text is not of that type.
fn resolve_tagged(text: &str, name: &str) -> Result<ScalarValue, String> {
    let value = resolve_untagged(text);
    let matches_tag = match (name, value) {
        ("bool", ScalarValue::Bool(_)) | ("null", ScalarValue::Null) => true,
        ("int", ScalarValue::Number(number)) => !matches!(number, Number::Float(_)),
        ("float", ScalarValue::Number(_) | ScalarValue::NotFinite) => true,
        ("bool" | "null" | "int" | "float", _) => false,
        _ => return Ok(ScalarValue::Text), // !!timestamp and undefined tags
    };
    if matches_tag { Ok(value) } else { Err(format!("{text:?} is not a !!{name}")) }
}

/// Resolves a plain scalar without a tag.
fn resolve_untagged(text: &str) -> ScalarValue {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => ScalarValue::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            ScalarValue::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            ScalarValue::Bool(false)
        }
        ".nan" | ".NaN" | ".NAN" | ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" | "-.inf"
        | "-.Inf" | "-.INF" => ScalarValue::NotFinite,
        _ if text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.')) => {
            number::parse(text).map_or(ScalarValue::Text, ScalarValue::Number)
        }
        _ => ScalarValue::Text,
    }
}

/// Decodes a `!!binary` value: standard base64, in which line breaks are ignored. Bytes that are not UTF-8 are replaced,
/// as Go's JSON does.
fn decode_binary(text: &str) -> Option<String> {
    let bytes = BASE64_STANDARD.decode(text.replace(['\r', '\n'], "")).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}
