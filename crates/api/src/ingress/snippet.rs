//! The syntax of nginx's configuration, as snippet annotations hold it.

use std::iter::Peekable;
use std::str::Chars;

/// The longest snippet, in bytes.
pub const MAX_SNIPPET_BYTES: usize = 16 << 10;
/// How deep blocks may be nested.
const MAX_DEPTH: usize = 4;
/// As the first word of a line, these show that the line before lacks its semicolon.
pub const PROTECTING_DIRECTIVES: [&str; 7] =
    ["allow", "auth_basic", "auth_request", "deny", "internal", "return", "rewrite"];

/// A name and its arguments, which end with a semicolon or a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directive {
    /// Without quotes and escapes. Never empty.
    pub words: Vec<String>,
    /// What is between its braces.
    pub block: Option<Vec<Directive>>,
}

/// Why a snippet cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnippetError {
    /// It exceeds a limit.
    #[error("it is longer than {MAX_SNIPPET_BYTES} bytes, or nested more than {MAX_DEPTH} deep")]
    TooLarge,
    /// A character is out of place.
    #[error("unexpected {0:?}")]
    Unexpected(char),
    /// A block of Lua, whose syntax is not nginx's.
    #[error("it has a *_by_lua_block, and Lua is not supported in snippets")]
    Lua,
    /// A directive has swallowed a protection on the next line.
    #[error("a line lacks its semicolon")]
    Unterminated,
    /// It ends without this character.
    #[error("{0:?} is missing at its end")]
    Missing(char),
}

/// Reads the directives of a snippet.
///
/// # Errors
/// If nginx would not read it as whole directives, or it exceeds a limit.
pub fn parse(text: &str) -> Result<Vec<Directive>, SnippetError> {
    if text.len() > MAX_SNIPPET_BYTES {
        return Err(SnippetError::TooLarge);
    }
    block(&mut text.chars().peekable(), 0)
}

fn block(input: &mut Peekable<Chars<'_>>, depth: usize) -> Result<Vec<Directive>, SnippetError> {
    let (mut directives, mut words, mut starts_line) = (Vec::new(), Vec::new(), false);
    while let Some(&next) = input.peek() {
        starts_line |= matches!(next, '\n' | '#');
        if next == '#' {
            input.find(|c| *c == '\n');
        } else if input.next_if(|c| c.is_ascii_whitespace() || ";{}".contains(*c)).is_none() {
            let word = word(input)?;
            let is_continuation =
                std::mem::take(&mut starts_line) && !words.is_empty() && next.is_alphabetic();
            if is_continuation && PROTECTING_DIRECTIVES.contains(&&*word) {
                return Err(SnippetError::Unterminated);
            }
            words.push(word);
        } else if !next.is_ascii_whitespace() {
            let block = match (next, words.is_empty()) {
                ('}', true) if depth > 0 => return Ok(directives),
                (';', false) => None,
                ('{', false)
                    if words.first().is_some_and(|name: &String| name.ends_with("_by_lua_block")) =>
                {
                    return Err(SnippetError::Lua);
                }
                ('{', false) if depth == MAX_DEPTH => return Err(SnippetError::TooLarge),
                ('{', false) => Some(block(input, depth + 1)?),
                _ => return Err(SnippetError::Unexpected(next)),
            };
            directives.push(Directive { words: std::mem::take(&mut words), block });
        }
    }
    match (words.is_empty(), depth) {
        (true, 0) => Ok(directives),
        (true, _) => Err(SnippetError::Missing('}')),
        (false, _) => Err(SnippetError::Missing(';')),
    }
}

fn word(input: &mut Peekable<Chars<'_>>) -> Result<String, SnippetError> {
    let quote = input.next_if(|c| matches!(c, '"' | '\''));
    let mut word = String::new();
    // The brace of `${name}` opens no block.
    let is_end =
        |c: char, word: &str| c.is_ascii_whitespace() || c == ';' || (c == '{' && !word.ends_with('$'));
    while let Some(next) = input.next_if(|c| quote.is_some() || !is_end(*c, &word)) {
        if Some(next) == quote {
            let stray = input.peek().filter(|c| !is_end(**c, "") && **c != ')');
            return stray.map_or(Ok(word), |c| Err(SnippetError::Unexpected(*c)));
        }
        match input.next_if(|_| next == '\\') {
            None => word.push(next),
            Some(escaped @ ('"' | '\'' | '\\')) => word.push(escaped),
            Some('n') => word.push('\n'),
            Some('r') => word.push('\r'),
            Some('t') => word.push('\t'),
            Some(other) => word.extend([next, other]),
        }
    }
    quote.map_or(Ok(word), |quote| Err(SnippetError::Missing(quote)))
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
