//! Parses the nginx configuration in snippet annotations, such as `configuration-snippet`, into directives. It knows
//! only the syntax, not what the directives mean.

use std::iter::Peekable;
use std::str::Chars;

/// The longest snippet, in bytes.
pub const MAX_SNIPPET_BYTES: usize = 16 << 10;
/// How deep blocks may be nested.
const MAX_DEPTH: usize = 4;
/// Directives that may restrict access, and so must not get lost.
///
/// If a line lacks its semicolon, the next line is read as more arguments of that line's directive. A `deny all;`
/// there would silently have no effect. So it is an error if one of these words starts a line inside a directive.
pub const PROTECTING_DIRECTIVES: [&str; 7] =
    ["allow", "auth_basic", "auth_request", "deny", "internal", "return", "rewrite"];

/// A name and its arguments, which end with a semicolon or a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directive {
    /// The name and the arguments, without quotes and escapes. Never empty.
    pub words: Vec<String>,
    /// The directives between the braces, if this one has a block.
    pub block: Option<Vec<Directive>>,
}

/// Why a snippet cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnippetError {
    /// The snippet exceeds a limit.
    #[error("it is longer than {MAX_SNIPPET_BYTES} bytes, or nested more than {MAX_DEPTH} deep")]
    TooLarge,
    /// A character is out of place.
    #[error("unexpected {0:?}")]
    Unexpected(char),
    /// A block of Lua, whose syntax is not nginx's.
    #[error("it has a *_by_lua_block, and Lua is not supported in snippets")]
    Lua,
    /// A line lacks its semicolon, so that a directive on the next line that restricts access was read as its arguments.
    #[error("a line lacks its semicolon")]
    Unterminated,
    /// The snippet ends without this character.
    #[error("{0:?} is missing at its end")]
    Missing(char),
}

/// Reads the directives of a snippet.
///
/// # Errors
/// If nginx would not read the text as whole directives, or it exceeds a limit. Also if it has a block of Lua, or a
/// forgotten semicolon would hide a directive that restricts access.
pub fn parse(text: &str) -> Result<Vec<Directive>, SnippetError> {
    if text.len() > MAX_SNIPPET_BYTES {
        return Err(SnippetError::TooLarge);
    }
    read_block(&mut text.chars().peekable(), 0)
}

/// Reads the directives of a block, including its closing brace. At depth 0, reads to the end of the input instead.
fn read_block(input: &mut Peekable<Chars<'_>>, depth: usize) -> Result<Vec<Directive>, SnippetError> {
    let mut directives = Vec::new();
    // The words of the directive that is being read.
    let mut words: Vec<String> = Vec::new();
    // Whether a line has ended since the last word.
    let mut starts_line = false;

    while let Some(&next) = input.peek() {
        match next {
            '#' => {
                // A comment: skip to the end of the line.
                starts_line = true;
                input.find(|c| *c == '\n');
            }
            _ if next.is_ascii_whitespace() => {
                starts_line |= next == '\n';
                input.next();
            }
            '}' if words.is_empty() && depth > 0 => {
                input.next();
                return Ok(directives);
            }
            ';' | '{' if !words.is_empty() => {
                input.next();
                let block = if next == '{' { Some(read_nested_block(input, &words, depth)?) } else { None };
                directives.push(Directive { words: std::mem::take(&mut words), block });
            }
            ';' | '{' | '}' => return Err(SnippetError::Unexpected(next)),
            _ => {
                let word = word(input)?;
                // Look for a forgotten semicolon: see `PROTECTING_DIRECTIVES`. `next` is the word's first character, so a
                // quoted word does not count. It is clearly meant as an argument.
                let is_continuation = starts_line && !words.is_empty() && next.is_alphabetic();
                if is_continuation && PROTECTING_DIRECTIVES.contains(&&*word) {
                    return Err(SnippetError::Unterminated);
                }
                starts_line = false;
                words.push(word);
            }
        }
    }

    if !words.is_empty() {
        Err(SnippetError::Missing(';'))
    } else if depth > 0 {
        Err(SnippetError::Missing('}'))
    } else {
        Ok(directives)
    }
}

/// Reads the block of the directive with these words, after its opening brace. `depth` is that of the directive.
fn read_nested_block(
    input: &mut Peekable<Chars<'_>>,
    words: &[String],
    depth: usize,
) -> Result<Vec<Directive>, SnippetError> {
    if words.first().is_some_and(|name| name.ends_with("_by_lua_block")) {
        return Err(SnippetError::Lua);
    }
    if depth == MAX_DEPTH {
        return Err(SnippetError::TooLarge);
    }
    read_block(input, depth + 1)
}

/// Reads one word, and removes its quotes and escapes.
fn word(input: &mut Peekable<Chars<'_>>) -> Result<String, SnippetError> {
    let quote = input.next_if(|c| matches!(c, '"' | '\''));
    let mut word = String::new();
    while let Some(next) = input.next_if(|c| quote.is_some() || !ends_word(*c, &word)) {
        if Some(next) == quote {
            // Nothing may follow the closing quote directly, except the `)` that ends a condition: `if ($a = "b")`.
            return match input.peek() {
                Some(&stray) if !ends_word(stray, "") && stray != ')' => Err(SnippetError::Unexpected(stray)),
                _ => Ok(word),
            };
        }

        let escaped = if next == '\\' { input.next() } else { None };
        match escaped {
            None => word.push(next),
            Some(literal @ ('"' | '\'' | '\\')) => word.push(literal),
            Some('n') => word.push('\n'),
            Some('r') => word.push('\r'),
            Some('t') => word.push('\t'),
            // Any other escape keeps its backslash, as in nginx, so that the `\.` of a regular expression survives.
            Some(other) => word.extend([next, other]),
        }
    }

    match quote {
        Some(quote) => Err(SnippetError::Missing(quote)),
        None => Ok(word),
    }
}

/// Whether the character `c` ends an unquoted word, of which `word` has been read so far. A `{` after `$` starts a
/// variable such as `${name}`, not a block, so it belongs to the word.
fn ends_word(c: char, word: &str) -> bool {
    c.is_ascii_whitespace() || c == ';' || (c == '{' && !word.ends_with('$'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(directives: &[Directive]) -> String {
        let end = |one: &Directive| {
            one.block.as_ref().map_or(";".to_owned(), |block| format!("<{}>", shown(block)))
        };
        directives.iter().map(|one| one.words.join("|") + &end(one)).collect()
    }

    #[test]
    fn snippets_are_read_as_nginx_reads_them() {
        use SnippetError::{Missing, TooLarge, Unexpected, Unterminated};
        for (text, expected) in [
            ("# deny all;\r\nallow  all ; # more", Ok("allow|all;")),
            (r#"a "b; {c}" 'd\'"' "";"#, Ok(r#"a|b; {c}|d'"|;"#)),
            (r"location ~ \.php$ {deny all;}", Ok(r"location|~|\.php$<deny|all;>")),
            ("a ${host}b#c;", Ok("a|${host}b#c;")),
            ("} location / {", Err(Unexpected('}'))),
            ("a 'b' # c\n  deny all;", Err(Unterminated)),
            ("a\n 'deny' deny;", Ok("a|deny|deny;")),
            ("a;;", Err(Unexpected(';'))),
            ("a 'b'c;", Err(Unexpected('c'))),
            ("deny all", Err(Missing(';'))),
            ("a { b;", Err(Missing('}'))),
            ("a 'b;", Err(Missing('\''))),
            ("a{a{a{a{a{", Err(TooLarge)),
            (&"a;".repeat(MAX_SNIPPET_BYTES), Err(TooLarge)),
        ] {
            assert_eq!(parse(text).map(|all| shown(&all)), expected.map(str::to_owned), "{text}");
        }
    }
}
