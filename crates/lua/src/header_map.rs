//! Headers as a script sees them.

use portcullis_model::{HeaderName, HeaderValue};

use crate::ScriptError;
use crate::error::printable;
use crate::limits::{ENTRY_OVERHEAD_BYTES, MAX_WRITTEN_BYTES};

/// Header lines with lower-case names, including pseudo-headers such as `:path`.
///
/// The map records which names the script changes, so that the proxy has to copy only those back to the real message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeaderMap {
    lines: Vec<(String, Vec<u8>)>,
    changed: Vec<String>,
    /// The bytes that the script has added so far, including those that it has removed again.
    written_bytes: usize,
}

impl HeaderMap {
    /// The lines, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.lines.iter().map(|(name, value)| (name.as_str(), value.as_slice()))
    }

    /// The values of a lower-case name.
    pub fn values<'m>(&'m self, name: &'m str) -> impl Iterator<Item = &'m [u8]> {
        self.iter().filter(move |(other, _)| *other == name).map(|(_, value)| value)
    }

    /// The names that the script has added, replaced or removed.
    pub fn changed(&self) -> impl Iterator<Item = &str> {
        self.changed.iter().map(String::as_str)
    }

    /// Appends a line for a script. Fails if the name or the value is invalid, or the script has written too much.
    pub(crate) fn add(&mut self, name: &[u8], value: &[u8]) -> Result<(), ScriptError> {
        self.written_bytes += name.len() + value.len() + ENTRY_OVERHEAD_BYTES;
        if self.written_bytes > MAX_WRITTEN_BYTES {
            return Err(ScriptError::Runtime(format!(
                "the script set more than {MAX_WRITTEN_BYTES} bytes of headers"
            )));
        }

        let name = canonical_name(name);
        let invalid =
            |what| ScriptError::Runtime(format!("invalid header {what} {}", printable(name.as_bytes())));
        HeaderName::new(name.strip_prefix(':').unwrap_or(&name)).ok_or_else(|| invalid("name"))?;
        let value = HeaderValue::new(value).ok_or_else(|| invalid("value for"))?;

        self.mark_changed(&name);
        self.lines.push((name, value.as_bytes().to_vec()));
        Ok(())
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        let name = canonical_name(name);
        let count_before = self.lines.len();
        self.lines.retain(|(other, _)| *other != name);
        if self.lines.len() != count_before {
            self.mark_changed(&name);
        }
    }

    fn mark_changed(&mut self, name: &str) {
        if !self.changed().any(|other| other == name) {
            self.changed.push(name.to_owned());
        }
    }
}

impl<'h> FromIterator<(&'h [u8], &'h [u8])> for HeaderMap {
    fn from_iter<I: IntoIterator<Item = (&'h [u8], &'h [u8])>>(lines: I) -> HeaderMap {
        let lines = lines.into_iter().map(|(name, value)| (canonical_name(name), value.to_vec()));
        HeaderMap { lines: lines.collect(), ..HeaderMap::default() }
    }
}

/// A header's name in lower case. As in Envoy, `host` is another name for `:authority`.
pub(crate) fn canonical_name(name: &[u8]) -> String {
    if name.eq_ignore_ascii_case(b"host") {
        return ":authority".to_owned();
    }
    String::from_utf8_lossy(name).to_ascii_lowercase()
}
