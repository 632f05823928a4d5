//! Derives two things from a path match, for the search for routes that take traffic from each other:
//!
//! - An example of a path that the match accepts, which can be tried on another match.
//! - The match's *stem*: the text that all of its paths start with. It narrows down which matches need to be compared.

use std::fmt::Write;

use portcullis_model::{CallMatch, PathMatch, Pattern, ValueMatch};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassBytes, Hir, HirKind, Repetition};

use crate::paths::PathKey;

/// The length in bytes at which the example of a regular expression is cut off.
const MAX_EXAMPLE_BYTES: usize = 1024;
/// The placeholder for a part of an example that may be any text.
pub(super) const ANY: &str = "x";

/// An example path and the stem of a path match.
pub(super) struct Example {
    /// A path that the match accepts. A regular expression with assertions, such as `\b`, may reject its example.
    pub(super) path: String,
    /// The text that all of the match's paths start with. Two matches can share a path only if the stem of one starts
    /// with the stem of the other, ignoring case.
    ///
    /// The stem of a prefix or an exact path treats each path as if `/` and a NUL followed it. So the prefix `/app` has
    /// the stem `/app/`, although it also matches the path `/app`.
    pub(super) stem: Vec<u8>,
}

impl Example {
    pub(super) fn new(path: &PathMatch) -> Example {
        match PathKey::new(path) {
            PathKey::Exact(path) => Example::exact(path.into_owned()),
            PathKey::Prefix(prefix) => {
                // A prefix matches whole segments. The `/` keeps `/application` from counting as below `/app`.
                let stem = format!("{prefix}/").into_bytes();
                let path = if prefix.is_empty() { "/".to_owned() } else { prefix.into_owned() };
                Example { path, stem }
            }
            PathKey::Pattern(pattern) => {
                let shortest = Shortest::new(pattern);
                let text = shortest.printable();
                let path = if text.starts_with('/') { text } else { format!("/{text}") };
                Example { path, stem: shortest.into_literal_start() }
            }
            PathKey::Call(call) => Example::call(call),
        }
    }

    /// The example of an exact path. The stem of `/a` is `/a/` and a NUL.
    ///
    /// The `/` makes it start with the stem of the prefix `/a`, which shares that path. The NUL keeps the stems of longer
    /// paths, such as `/a/b`, from starting with it.
    fn exact(path: String) -> Example {
        Example { stem: format!("{path}/\0").into_bytes(), path }
    }

    /// The example of a gRPC match, whose paths are `/service/method`.
    fn call(CallMatch { service, method }: &CallMatch) -> Example {
        let path = format!("/{}/{}", example_name(service.as_ref()), example_name(method.as_ref()));
        match (service, method) {
            (Some(ValueMatch::Exact(_)), Some(ValueMatch::Exact(_))) => Example::exact(path),
            (Some(ValueMatch::Exact(service)), _) => {
                Example { path, stem: format!("/{service}/").into_bytes() }
            }
            _ => Example { path, stem: b"/".to_vec() },
        }
    }
}

/// A gRPC service or method name that meets a condition.
fn example_name(condition: Option<&ValueMatch>) -> String {
    match condition {
        None => ANY.to_owned(),
        Some(ValueMatch::Exact(name)) => name.as_ref().to_owned(),
        Some(ValueMatch::Regex(pattern)) => {
            let text = Shortest::new(pattern).printable();
            if text.is_empty() { ANY.to_owned() } else { text }
        }
    }
}

/// A short text that a regular expression matches. It takes each first alternative, and the fewest repetitions.
#[derive(Default)]
struct Shortest {
    text: Vec<u8>,
    /// The first position at which the expression allows different texts. All matching texts agree before it.
    first_choice: Option<usize>,
}

impl Shortest {
    fn new(pattern: &Pattern) -> Shortest {
        let mut shortest = Shortest::default();
        // Parse with the options that the pattern was compiled with, so that it means the same here.
        if let Ok(hir) = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern.as_str()) {
            shortest.push(&hir);
        }
        shortest.text.truncate(MAX_EXAMPLE_BYTES);
        shortest
    }

    /// Appends the text for one node of the expression. The parser limits the depth of the recursion.
    fn push(&mut self, hir: &Hir) {
        match hir.kind() {
            HirKind::Empty | HirKind::Look(_) => {}
            HirKind::Literal(literal) => self.text.extend(&literal.0),
            HirKind::Class(Class::Bytes(class)) => self.push_class(class),
            HirKind::Class(Class::Unicode(class)) => {
                self.push_class(&class.to_byte_class().unwrap_or_else(ClassBytes::empty));
            }
            HirKind::Capture(capture) => self.push(&capture.sub),
            HirKind::Concat(parts) => {
                for part in parts {
                    self.push(part);
                }
            }
            HirKind::Alternation(alternatives) => {
                self.mark_choice();
                if let Some(first) = alternatives.first() {
                    self.push(first);
                }
            }
            HirKind::Repetition(repetition) => self.push_repetition(repetition),
        }
    }

    /// Appends the fewest repetitions that are allowed, up to the maximum length of an example.
    fn push_repetition(&mut self, repetition: &Repetition) {
        self.mark_choice();

        // Generate the text of one repetition at the end of `text`, then split it off and append copies of it.
        let start = self.text.len();
        if repetition.min > 0 {
            self.push(&repetition.sub);
        }
        let once = self.text.split_off(start);

        let full_length = once.len().saturating_mul(repetition.min as usize);
        let room = MAX_EXAMPLE_BYTES.saturating_sub(start);
        self.text.extend(once.iter().cycle().take(full_length.min(room)));
    }

    /// Appends the most readable member of a character class: a lower-case letter, or else a visible character.
    fn push_class(&mut self, class: &ClassBytes) {
        let members = || class.iter().flat_map(|range| range.start()..=range.end());
        let chosen = members()
            .find(u8::is_ascii_lowercase)
            .or_else(|| members().find(u8::is_ascii_graphic))
            .or_else(|| members().next());

        // After `(?i)`, a letter is parsed as a class of its two cases. Stems are compared without case, so such a class
        // does not end the stem.
        let is_one_character =
            chosen.is_some_and(|chosen| members().all(|other| other.eq_ignore_ascii_case(&chosen)));
        if !is_one_character {
            self.mark_choice();
        }
        self.text.extend(chosen);
    }

    /// Notes that the expression allows different texts from here on.
    fn mark_choice(&mut self) {
        self.first_choice.get_or_insert(self.text.len());
    }

    /// The text, with bytes that are not visible ASCII percent-encoded.
    fn printable(&self) -> String {
        let mut text = String::with_capacity(self.text.len());
        for byte in &self.text {
            if byte.is_ascii_graphic() {
                text.push(char::from(*byte));
            } else {
                let _ = write!(text, "%{byte:02X}");
            }
        }
        text
    }

    /// The part of the text that every matching text starts with.
    fn into_literal_start(mut self) -> Vec<u8> {
        self.text.truncate(self.first_choice.unwrap_or(usize::MAX));
        self.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_has_its_shortest_path_and_its_literal_start() {
        for (pattern, path, stem) in [
            ("/api/.*", "/api/", "/api/"),
            ("^/users/[0-9]{3}/edit$", "/users/000/edit", "/users/"),
            ("(?i)(?:/App(/|$)(.*)).*", "/app/", "/app"),
            (r"/.*\.js", "/.js", "/"),
            ("/(cart|shop)s?", "/cart", "/"),
            (".*", "/", ""),
            (r"/a\n", "/a%0A", "/a\n"),
        ] {
            let example = Example::new(&PathMatch::Regex(Pattern::new(pattern).unwrap()));
            assert_eq!(
                (example.path.as_str(), example.stem.as_slice()),
                (path, stem.as_bytes()),
                "{pattern}"
            );
        }
    }
}
