//! A `location` block inside the snippet of an Ingress's path.
//!
//! In nginx, such a location does not inherit `proxy_pass`, so its requests never reach the backend. We can therefore
//! translate it to an `if` on the request's path, whose block ends by responding.

use std::cmp::Reverse;

use portcullis_api::ingress::snippet::Directive as SnippetDirective;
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

/// Returns the directives of a location's block without any `deny all`, and the status to respond with if they do not
/// respond themselves. That status is 403 if the block has `deny all`, and otherwise 404.
///
/// `None` if the block has `rewrite … break`. That would leave the block before the response, and so send the request on
/// to the backend.
pub(super) fn content(block: &[SnippetDirective]) -> Option<(Vec<SnippetDirective>, u16)> {
    if has_break(block) {
        return None;
    }
    let rest: Vec<SnippetDirective> =
        block.iter().filter(|directive| words(directive) != ["deny", "all"]).cloned().collect();
    let denies_all = rest.len() < block.len();
    Some((rest, if denies_all { 403 } else { 404 }))
}

/// Whether a block, or one inside it, has a `rewrite` with the flag `break`.
fn has_break(block: &[SnippetDirective]) -> bool {
    block.iter().any(|directive| {
        matches!(*words(directive), ["rewrite", .., "break"])
            || directive.block.as_deref().is_some_and(has_break)
    })
}

/// The directive that runs `block` for the paths that the `arguments` of a `location` match, and its precedence. `None` if
/// the arguments are not supported.
pub(super) fn conditional(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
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
    let directive = rewrite_module::if_matches(reader, setting, &path, expression, block)?;
    Some((precedence, directive))
}
