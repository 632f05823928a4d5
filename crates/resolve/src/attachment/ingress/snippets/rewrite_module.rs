//! `if`, `set`, `rewrite` and `return`.

use std::sync::Arc;

use portcullis_model::{Directive, RewriteFlag, Substitution, Template, TemplatePart, ValueTest};

use crate::attachment::ingress::headers::read_template;
use crate::attachment::ingress::paths::capturing;
use crate::attachment::ingress::reader::{AnnotationReader, Setting};
use crate::attachment::ingress::responses::is_url;
use crate::attachment::ingress::variables::{is_name_character, template};

/// The starts of the variables through which a snippet could steer ingress-nginx itself.
const RESERVED: [&str; 5] = ["pass_", "proxy_", "limit_rate", "ssl_", "upstream_"];

/// The name in `$name`, if a snippet may set it.
pub(super) fn variable_name(word: &str) -> Option<Arc<str>> {
    let name = word.strip_prefix('$')?.to_ascii_lowercase();
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_name_character);
    let is_free = template(word, &[]).is_err() && !RESERVED.iter().any(|start| name.starts_with(start));
    (is_name && is_free).then(|| name.into())
}

pub(super) fn directive(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    words: &[&str],
) -> Option<Directive> {
    let status = |text: &str| text.parse().ok().filter(|status| (200..600).contains(status));
    match *words {
        ["set", name, value] => Some(Directive::Set(variable_name(name)?, with_groups(reader, at, value)?)),
        ["return", url] if is_url(url) => Some(Directive::Return(302, with_groups(reader, at, url)?)),
        ["return", code] => Some(Directive::Return(status(code)?, Template::default())),
        ["return", code, text] => {
            let status = status(code)?;
            // Only a body may have line breaks.
            let is_literal = !text.contains('$') && !Directive::REDIRECT_STATUSES.contains(&status);
            let text = if is_literal {
                Template(vec![TemplatePart::Text(text.into())])
            } else {
                with_groups(reader, at, text)?
            };
            Some(Directive::Return(status, text))
        }
        ["rewrite", pattern, target] => rewrite(reader, at, pattern, target, ""),
        ["rewrite", pattern, target, flag] => rewrite(reader, at, pattern, target, flag),
        _ => None,
    }
}

pub(in crate::attachment::ingress) fn rewrite(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    pattern: &str,
    target: &str,
    flag: &str,
) -> Option<Directive> {
    let flag = match flag {
        "permanent" => RewriteFlag::Redirect(301),
        _ if flag == "redirect" || is_url(target) => RewriteFlag::Redirect(302),
        "" => RewriteFlag::Continue,
        "last" => RewriteFlag::Last,
        "break" => RewriteFlag::Break,
        _ => return None,
    };
    let path = Template(vec![TemplatePart::Path]);
    let target = with_groups(reader, at, target)?;
    with_pattern(reader, at, &path, (pattern, false), |pattern| Directive::Rewrite { pattern, target, flag })
}

/// `words` are those between `if` and its block.
pub(super) fn conditional(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    words: &[&str],
    block: Vec<Directive>,
) -> Option<Directive> {
    let words = without_parentheses(words)?;
    let (subject, comparison) = words.split_first().filter(|(subject, _)| subject.starts_with('$'))?;
    let value = with_groups(reader, at, subject)?;
    let invert = comparison.first().is_some_and(|operator| operator.starts_with('!'));
    let with_test = |test| Directive::If { value: value.clone(), test, invert, block };
    match *comparison {
        [] => Some(with_test(ValueTest::IsTrue)),
        ["=" | "!=", other] => {
            let other = as_compared(&value, other)?;
            Some(with_test(ValueTest::Equals(with_groups(reader, at, &other)?)))
        }
        [operator @ ("~" | "~*" | "!~" | "!~*"), text] if !(invert && text.contains("(?!")) => {
            with_pattern(reader, at, &value, (text, operator.ends_with('*')), |pattern| {
                with_test(ValueTest::Matches(pattern))
            })
        }
        _ => None,
    }
}

/// Runs a block if a value contains a match of an expression.
pub(super) fn if_matches(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    value: &Template,
    expression: (&str, bool),
    block: Vec<Directive>,
) -> Option<Directive> {
    with_pattern(reader, at, value, expression, |pattern| Directive::If {
        value: value.clone(),
        test: ValueTest::Matches(pattern),
        invert: false,
        block,
    })
}

fn without_parentheses<'w>(words: &[&'w str]) -> Option<Vec<&'w str>> {
    let mut words = words.to_vec();
    let last = words.pop()?.strip_suffix(')')?;
    if !last.is_empty() {
        words.push(last);
    }
    let first = words.first()?.strip_prefix('(')?;
    words.splice(..1, (!first.is_empty()).then_some(first));
    Some(words)
}

/// A text as a value would spell it: percent-encoded for `$uri`. `None` if that is not known.
pub(in crate::attachment::ingress) fn as_compared(value: &Template, text: &str) -> Option<String> {
    if value.0 != [TemplatePart::Path] {
        return is_comparable(value, text).then(|| text.to_owned());
    }
    let spelling = |byte: u8| {
        let is_encoded = !byte.is_ascii_graphic() || b"%?#".contains(&byte);
        if is_encoded { format!("%{byte:02X}") } else { char::from(byte).to_string() }
    };
    Some(text.bytes().map(spelling).collect())
}

/// `$uri` keeps some characters encoded, so a text with them would never match.
pub(in crate::attachment::ingress) fn is_comparable(value: &Template, text: &str) -> bool {
    !value.0.contains(&TemplatePart::Path)
        || (text.bytes().all(|byte| byte.is_ascii_graphic()) && !text.contains(r"\s"))
}

/// The directive for a regular expression. A leading `^/(?!prefix)` becomes a condition around it.
fn with_pattern(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    value: &Template,
    (text, ignores_case): (&str, bool),
    directive: impl FnOnce(Substitution) -> Directive,
) -> Option<Directive> {
    if !is_comparable(value, text) {
        return reader.invalid(at, "an expression for a path must be printable ASCII, and match no spaces");
    }
    let mut compile = |text: &str| reader.valid(at, capturing(text, ignores_case));
    let look_ahead =
        ["^/(?!", r"^\/(?!"].into_iter().find_map(|start| text.strip_prefix(start)?.split_once(')'));
    let Some((excluded, rest)) = look_ahead.filter(|(_, rest)| !rest.contains('|')) else {
        return compile(text).map(directive);
    };
    let test = ValueTest::Matches(compile(&format!("^/(?:{excluded})"))?);
    Some(Directive::If {
        value: value.clone(),
        test,
        invert: true,
        block: vec![directive(compile(&format!("^/{rest}"))?)],
    })
}

/// A text in which `$1` to `$9` are known too.
pub(in crate::attachment::ingress) fn with_groups(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    text: &str,
) -> Option<Template> {
    let declared = reader.variables.len();
    reader.variables.extend(Substitution::GROUP_NAMES.map(Arc::from));
    let result = read_template(reader, at, text);
    reader.variables.truncate(declared);
    result
}
