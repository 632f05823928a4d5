//! A path that a match accepts, and the text that all of its paths start with.

use std::fmt::Write;

use portcullis_model::{CallMatch, PathMatch, Pattern, ValueMatch};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, ClassBytes, Hir, HirKind};

use crate::paths::PathKey;

/// The length in bytes at which the example of a regular expression ends.
const MAX_EXAMPLE_BYTES: usize = 1024;
/// Stands for any text.
pub(super) const ANY: &str = "x";

pub(super) struct Example {
    /// For a regular expression with assertions, such as `\b`, it may not match.
    pub(super) path: String,
    /// Two matches share a path only if the stem of one starts with that of the other, in any case.
    pub(super) stem: Vec<u8>,
}

impl Example {
    pub(super) fn of(path: &PathMatch) -> Example {
        match PathKey::new(path) {
            PathKey::Exact(path) => Example::exact(path.into_owned()),
            PathKey::Prefix(prefix) => {
                let stem = format!("{prefix}/").into_bytes();
                Example { path: if prefix.is_empty() { "/".to_owned() } else { prefix.into_owned() }, stem }
            }
            PathKey::Pattern(pattern) => {
                let shortest = Shortest::of(pattern);
                let text = shortest.printable();
                let path = if text.starts_with('/') { text } else { format!("/{text}") };
                Example { path, stem: shortest.into_literal_start() }
            }
            PathKey::Call(call) => Example::call(call),
        }
    }

    /// The stem starts with that of the same prefix, and no other stem starts with it.
    fn exact(path: String) -> Example {
        Example { stem: format!("{path}/\0").into_bytes(), path }
    }

    fn call(CallMatch { service, method }: &CallMatch) -> Example {
        let name = |condition: &Option<ValueMatch>| match condition {
            None => ANY.to_owned(),
            Some(ValueMatch::Exact(name)) => name.as_ref().to_owned(),
            Some(ValueMatch::Regex(pattern)) => {
                let text = Shortest::of(pattern).printable();
                if text.is_empty() { ANY.to_owned() } else { text }
            }
        };
        let path = format!("/{}/{}", name(service), name(method));
        match (service, method) {
            (Some(ValueMatch::Exact(_)), Some(ValueMatch::Exact(_))) => Example::exact(path),
            (Some(ValueMatch::Exact(service)), _) => {
                Example { path, stem: format!("/{service}/").into_bytes() }
            }
            _ => Example { path, stem: b"/".to_vec() },
        }
    }
}

/// The text of a regular expression's first alternatives with the fewest repetitions.
#[derive(Default)]
struct Shortest {
    text: Vec<u8>,
    /// Where the first choice was made.
    first_choice: Option<usize>,
}

impl Shortest {
    fn of(pattern: &Pattern) -> Shortest {
        let mut shortest = Shortest::default();
        // The syntax that the pattern was compiled with.
        if let Ok(hir) = ParserBuilder::new().unicode(false).utf8(false).build().parse(pattern.as_str()) {
            shortest.push(&hir);
        }
        shortest.text.truncate(MAX_EXAMPLE_BYTES);
        shortest
    }

    /// The parser limits the depth of the recursion.
    fn push(&mut self, hir: &Hir) {
        match hir.kind() {
            HirKind::Empty | HirKind::Look(_) => {}
            HirKind::Literal(literal) => self.text.extend(&literal.0),
            HirKind::Class(Class::Bytes(class)) => self.push_class(class),
            HirKind::Class(Class::Unicode(class)) => {
                self.push_class(&class.to_byte_class().unwrap_or_else(ClassBytes::empty));
            }
            HirKind::Capture(capture) => self.push(&capture.sub),
            HirKind::Concat(parts) => parts.iter().for_each(|part| self.push(part)),
            HirKind::Alternation(alternatives) => {
                self.choose();
                alternatives.iter().take(1).for_each(|first| self.push(first));
            }
            HirKind::Repetition(repetition) => {
                self.choose();
                let start = self.text.len();
                if repetition.min > 0 {
                    self.push(&repetition.sub);
                }
                let once = self.text.split_off(start);
                let length = once.len().saturating_mul(repetition.min as usize);
                self.text
                    .extend(once.iter().cycle().take(length.min(MAX_EXAMPLE_BYTES.saturating_sub(start))));
            }
        }
    }

    fn push_class(&mut self, class: &ClassBytes) {
        let members = || class.iter().flat_map(|range| range.start()..=range.end());
        let readable =
            members().find(u8::is_ascii_lowercase).or_else(|| members().find(u8::is_ascii_graphic));
        let chosen = readable.or_else(|| members().next());
        // After `(?i)`, a letter is a class of its two cases.
        if !chosen.is_some_and(|chosen| members().all(|other| other.eq_ignore_ascii_case(&chosen))) {
            self.choose();
        }
        self.text.extend(chosen);
    }

    fn choose(&mut self) {
        self.first_choice.get_or_insert(self.text.len());
    }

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
            let example = Example::of(&PathMatch::Regex(Pattern::new(pattern).unwrap()));
            assert_eq!(
                (example.path.as_str(), example.stem.as_slice()),
                (path, stem.as_bytes()),
                "{pattern}"
            );
        }
    }
}
