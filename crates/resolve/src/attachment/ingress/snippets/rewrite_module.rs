//! The directives of nginx's rewrite module: `if`, `set`, `rewrite` and `return`.
//!
//! A parameter named `setting` is the annotation or ConfigMap key that holds the snippet. Problems are reported there. A
//! function that returns `None` without having reported why leaves it to its caller to report the directive as not
//! supported.

use std::sync::Arc;

use portcullis_model::{Directive, RewriteFlag, Substitution, Template, TemplatePart, ValueTest};

use crate::attachment::ingress::headers::read_template;
use crate::attachment::ingress::paths::capturing;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};
use crate::attachment::ingress::responses::is_url;
use crate::attachment::ingress::variables::{is_name_character, template};

/// The prefixes of variables that a snippet may not set. In ingress-nginx, such variables steer the proxy itself, which we
/// do not reproduce.
const RESERVED_PREFIXES: [&str; 5] = ["pass_", "proxy_", "limit_rate", "ssl_", "upstream_"];

/// A regular expression as nginx has it.
#[derive(Clone, Copy)]
pub(super) struct Expression<'t> {
    pub(super) text: &'t str,
    pub(super) ignores_case: bool,
}

/// The name in `$name`, if a snippet may set it.
pub(super) fn variable_name(word: &str) -> Option<Arc<str>> {
    let name = word.strip_prefix('$')?.to_ascii_lowercase();
    let is_well_formed =
        name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_name_character);

    // A variable is built in if it parses in a template for which no variables have been declared.
    let is_built_in = template(word, &[]).is_ok();
    let is_reserved = RESERVED_PREFIXES.iter().any(|start| name.starts_with(start));
    if !is_well_formed || is_built_in || is_reserved {
        return None;
    }
    Some(name.into())
}

/// Translates the `words` of a `set`, `return` or `rewrite`.
pub(super) fn directive(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    words: &[&str],
) -> Option<Directive> {
    let parse_status = |text: &str| text.parse().ok().filter(|status| (200..600).contains(status));
    match *words {
        ["set", name, value] => {
            Some(Directive::Set(variable_name(name)?, parse_with_groups(reader, setting, value)?))
        }
        ["return", url] if is_url(url) => {
            Some(Directive::Return(302, parse_with_groups(reader, setting, url)?))
        }
        ["return", code] => Some(Directive::Return(parse_status(code)?, Template::default())),
        ["return", code, text] => {
            let status = parse_status(code)?;
            // The parser of templates rejects line breaks. A body without variables bypasses the parser, and so may have them.
            let is_literal = !text.contains('$') && !Directive::REDIRECT_STATUSES.contains(&status);
            let text = if is_literal {
                Template(vec![TemplatePart::Text(text.into())])
            } else {
                parse_with_groups(reader, setting, text)?
            };
            Some(Directive::Return(status, text))
        }
        ["rewrite", pattern, target] => rewrite(reader, setting, pattern, target, ""),
        ["rewrite", pattern, target, flag] => rewrite(reader, setting, pattern, target, flag),
        _ => None,
    }
}

/// Translates `rewrite PATTERN TARGET FLAG`. `flag` is empty if the directive has none.
pub(in crate::attachment::ingress) fn rewrite(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    pattern: &str,
    target: &str,
    flag: &str,
) -> Option<Directive> {
    let flag = match flag {
        "permanent" => RewriteFlag::Redirect(301),
        // As in nginx, a target that is a URL redirects even without the flag.
        _ if flag == "redirect" || is_url(target) => RewriteFlag::Redirect(302),
        "" => RewriteFlag::Continue,
        "last" => RewriteFlag::Last,
        "break" => RewriteFlag::Break,
        _ => return None,
    };

    let path = Template(vec![TemplatePart::Path]);
    let target = parse_with_groups(reader, setting, target)?;
    let expression = Expression { text: pattern, ignores_case: false };
    with_pattern(reader, setting, &path, expression, |pattern| Directive::Rewrite { pattern, target, flag })
}

/// Translates an `if`. `words` are those between `if` and its block.
pub(super) fn conditional(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    words: &[&str],
    block: Vec<Directive>,
) -> Option<Directive> {
    let words = without_parentheses(words)?;
    let (subject, comparison) = words.split_first()?;
    if !subject.starts_with('$') {
        return None;
    }
    let value = parse_with_groups(reader, setting, subject)?;

    let invert = comparison.first().is_some_and(|operator| operator.starts_with('!'));
    let with_test = |test| Directive::If { value: value.clone(), test, invert, block };
    match *comparison {
        [] => Some(with_test(ValueTest::IsTrue)),
        ["=" | "!=", other] => {
            let other = encoded_for_comparison(&value, other)?;
            Some(with_test(ValueTest::Equals(parse_with_groups(reader, setting, &other)?)))
        }
        [operator @ ("~" | "~*" | "!~" | "!~*"), text] => {
            // `with_pattern` turns a negative look-ahead into a separate, outer condition. Only the inner test would be
            // inverted, which gives the wrong result, so this combination is not supported.
            if invert && text.contains("(?!") {
                return None;
            }
            let expression = Expression { text, ignores_case: operator.ends_with('*') };
            with_pattern(reader, setting, &value, expression, |pattern| {
                with_test(ValueTest::Matches(pattern))
            })
        }
        _ => None,
    }
}

/// The directive that runs `block` if `value` contains a match of `expression`.
pub(super) fn if_matches(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    value: &Template,
    expression: Expression<'_>,
    block: Vec<Directive>,
) -> Option<Directive> {
    with_pattern(reader, setting, value, expression, |pattern| Directive::If {
        value: value.clone(),
        test: ValueTest::Matches(pattern),
        invert: false,
        block,
    })
}

/// The words of a condition without the parentheses around it, which may be words of their own or parts of the first and
/// last. `None` if one is missing.
fn without_parentheses<'w>(words: &[&'w str]) -> Option<Vec<&'w str>> {
    let mut words = words.to_vec();
    let last = words.pop()?.strip_suffix(')')?;
    if !last.is_empty() {
        words.push(last);
    }

    let first_word = words.first_mut()?;
    *first_word = first_word.strip_prefix('(')?;
    if first_word.is_empty() {
        words.remove(0);
    }
    Some(words)
}

/// Converts the literal `text` to the form in which it can be compared with `value`.
///
/// nginx's `$uri` is the decoded path, but ours keeps some characters percent-encoded. So if `value` is just `$uri`, `text`
/// is encoded likewise. If `value` has `$uri` among other parts, we cannot tell which part of `text` to encode, so the
/// result is `None` if `text` would need encoding.
pub(in crate::attachment::ingress) fn encoded_for_comparison(value: &Template, text: &str) -> Option<String> {
    if value.0 != [TemplatePart::Path] {
        return is_comparable(value, text).then(|| text.to_owned());
    }

    let encode_byte = |byte: u8| {
        let is_encoded = !byte.is_ascii_graphic() || b"%?#".contains(&byte);
        if is_encoded { format!("%{byte:02X}") } else { char::from(byte).to_string() }
    };
    Some(text.bytes().map(encode_byte).collect())
}

/// Whether `text`, a literal or a regular expression, can be matched against `value` without encoding it. It cannot if
/// `value` includes `$uri`, and `text` has spaces (even as `\s`) or non-ASCII characters, which our `$uri` keeps encoded.
pub(in crate::attachment::ingress) fn is_comparable(value: &Template, text: &str) -> bool {
    !value.0.contains(&TemplatePart::Path)
        || (text.bytes().all(|byte| byte.is_ascii_graphic()) && !text.contains(r"\s"))
}

/// Compiles an expression that is matched against `value`, and builds a `directive` with it.
///
/// Our regular expressions have no look-ahead, but `^/(?!prefix)rest` is common in snippets. It is translated to "if the
/// value does not match `^/prefix`, then run the directive with `^/rest`".
fn with_pattern(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    value: &Template,
    Expression { text, ignores_case }: Expression<'_>,
    directive: impl FnOnce(Substitution) -> Directive,
) -> Option<Directive> {
    if !is_comparable(value, text) {
        return reader
            .invalid(setting, "an expression for a path must be printable ASCII, and match no spaces");
    }

    let mut compile = |text: &str| reader.valid(setting, capturing(text, ignores_case));
    let Some((excluded, rest)) = split_look_ahead(text) else {
        return compile(text).map(directive);
    };
    let excluded_pattern = compile(&format!("^/(?:{excluded})"))?;
    let pattern = compile(&format!("^/{rest}"))?;
    Some(Directive::If {
        value: value.clone(),
        test: ValueTest::Matches(excluded_pattern),
        invert: true,
        block: vec![directive(pattern)],
    })
}

/// Splits `^/(?!EXCLUDED)REST`. `None` for any other form, and if the rest has a `|`, because the look-ahead might then
/// belong to only one alternative.
fn split_look_ahead(text: &str) -> Option<(&str, &str)> {
    let after_start = text.strip_prefix("^/(?!").or_else(|| text.strip_prefix(r"^\/(?!"))?;
    let (excluded, rest) = after_start.split_once(')')?;
    if rest.contains('|') { None } else { Some((excluded, rest)) }
}

/// Parses text with variables, which may include the groups `$1` to `$9`.
pub(in crate::attachment::ingress) fn parse_with_groups(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    text: &str,
) -> Option<Template> {
    // Declare the groups as variables just for this text.
    let declared_count = reader.variables.len();
    reader.variables.extend(Substitution::GROUP_NAMES.map(Arc::from));
    let result = read_template(reader, setting, text);
    reader.variables.truncate(declared_count);
    result
}
