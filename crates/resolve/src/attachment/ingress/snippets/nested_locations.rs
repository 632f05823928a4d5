//! `location` inside a path's snippet.
//!
//! Such a location does not inherit `proxy_pass`, so its requests never reach the backend. That makes it a condition whose
//! block ends in a response.

use std::cmp::Reverse;

use portcullis_api::ingress::snippet::Directive as Source;
use portcullis_model::{Directive, Template, TemplatePart};

use super::rewrite_module::{self, Expression};
use super::words;
use crate::attachment::ingress::paths::escaped;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};

/// The order in which nginx tries locations. Regular expressions keep the order in which they are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::attachment::ingress) enum Precedence {
    Exact,
    /// `^~`, the longest first.
    PrefixBeforeExpressions(Reverse<usize>),
    Expression,
    Prefix(Reverse<usize>),
}

/// The directives of a location's block without `deny all`, and the status for a request that passes them: 403 if the block
/// has `deny all`, and else 404. `None` if a directive would send the request on.
pub(super) fn content(block: &[Source]) -> Option<(Vec<Source>, u16)> {
    if has_break(block) {
        return None;
    }
    let rest: Vec<Source> =
        block.iter().filter(|directive| words(directive) != ["deny", "all"]).cloned().collect();
    let denies_all = rest.len() < block.len();
    Some((rest, if denies_all { 403 } else { 404 }))
}

/// Whether a block, or one inside it, has a `rewrite` with the flag `break`.
fn has_break(block: &[Source]) -> bool {
    block.iter().any(|directive| {
        matches!(*words(directive), ["rewrite", .., "break"])
            || directive.block.as_deref().is_some_and(has_break)
    })
}

/// The directive that runs `block` for the paths that the `arguments` of a `location` match, and its precedence. `None` if
/// the arguments are not supported.
pub(super) fn conditional(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    arguments: &[&str],
    block: Vec<Directive>,
) -> Option<(Precedence, Directive)> {
    let (precedence, pattern) = match *arguments {
        ["=", path] => (Precedence::Exact, format!("^{}$", escaped(path))),
        ["^~", path] => {
            (Precedence::PrefixBeforeExpressions(Reverse(path.len())), format!("^{}", escaped(path)))
        }
        ["~" | "~*", text] => (Precedence::Expression, text.to_owned()),
        [path] if path.starts_with('/') => {
            (Precedence::Prefix(Reverse(path.len())), format!("^{}", escaped(path)))
        }
        _ => return None,
    };

    let path = Template(vec![TemplatePart::Path]);
    let expression = Expression { text: &pattern, ignores_case: arguments.first() == Some(&"~*") };
    let directive = rewrite_module::if_matches(reader, at, &path, expression, block)?;
    Some((precedence, directive))
}
