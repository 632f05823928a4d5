//! Recognizes credentials in headers, query parameters and URLs, and redacts them, so that no command prints a secret.
//!
//! Nothing in a manifest marks a value as secret, so this is a heuristic. It looks at the name (such as `X-Api-Key`)
//! and at the value (such as `Bearer ...`, or a long random string).

pub(crate) use portcullis_ads::REDACTED;
use serde_json::Value;

/// Substrings that mark a credential anywhere in a name. The name is compared in lower case and without punctuation.
const NAME_PARTS: [&str; 7] = ["apikey", "credential", "passphrase", "passwd", "password", "secret", "token"];
/// Suffixes that mark a name as that of a credential.
const NAME_ENDINGS: [&str; 4] = ["accesskey", "authkey", "authorization", "cookie"];
/// Words that mark a credential only as the whole last word of a name. They are too common inside other words: `key`
/// should match `X-Client-Key`, but not `X-Monkey`.
const LAST_WORDS: [&str; 10] =
    ["auth", "jwt", "key", "pass", "passcode", "pin", "pwd", "session", "sig", "signature"];

/// The authentication schemes that mark a value such as `Bearer abc` as a credential (RFC 9110 §11.4).
const SCHEMES: [&str; 3] = ["basic", "bearer", "token"];

/// The fewest characters of a random token.
const MIN_TOKEN_LENGTH: usize = 20;
/// A random token has at least this many changes between classes of characters. See `count_transitions`.
const MIN_TOKEN_TRANSITIONS: usize = 4;

/// The JSON fields that hold the name of a header or parameter: in manifests, in the model (the proxy's configuration)
/// and in Envoy's resources.
const NAME_FIELDS: [&str; 2] = ["name", "key"];
/// The fields that have the value of a header or parameter, or a condition on that value.
const VALUE_FIELDS: [&str; 3] = ["value", "values", "string_match"];

/// Whether a header or query parameter holds a credential, by its name or by the look of its value.
pub(crate) fn is_credential(name: &str, value: &str) -> bool {
    is_credential_name(name) || looks_like_token(value.trim_matches('"'))
}

fn is_credential_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    let joined_words = words.concat();
    NAME_PARTS.iter().any(|part| joined_words.contains(part))
        || NAME_ENDINGS.iter().any(|ending| joined_words.ends_with(ending))
        || words.last().is_some_and(|word| LAST_WORDS.contains(word))
}

/// Whether a value looks like a credential: an authentication scheme with its credentials, or a long random string.
fn looks_like_token(value: &str) -> bool {
    if let Some((scheme, rest)) = value.split_once(' ') {
        // `Basic realm=...` is a server's challenge in `WWW-Authenticate`, and holds no secret.
        let is_challenge = rest.starts_with("realm=");
        return !is_challenge && SCHEMES.iter().any(|known| scheme.eq_ignore_ascii_case(known));
    }

    let is_encoded = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_.".contains(&byte));
    is_encoded && value.len() >= MIN_TOKEN_LENGTH && count_transitions(value) >= MIN_TOKEN_TRANSITIONS
}

/// Counts the changes from a digit to a letter, and from lower to upper case. They are frequent in random strings, but
/// rare in words and version numbers.
fn count_transitions(value: &str) -> usize {
    let pairs = value.as_bytes().windows(2);
    pairs
        .filter(|pair| matches!(pair, [b'0'..=b'9', b'a'..=b'z' | b'A'..=b'Z'] | [b'a'..=b'z', b'A'..=b'Z']))
        .count()
}

/// The value of a header or query parameter as it may be shown: redacted if it is a credential.
pub(crate) fn shown<'v>(name: &str, value: &'v str) -> &'v str {
    if is_credential(name, value) && !value.is_empty() { REDACTED } else { value }
}

/// A name and its value in one text, such as `name=value`, with the value redacted if it is a credential.
pub(crate) fn shown_pair(pair: &str, separator: &str) -> String {
    match pair.split_once(separator) {
        Some((name, value)) => [name, separator, shown(name, value)].concat(),
        None => pair.to_owned(),
    }
}

/// A URL or a request target with its user information and the credentials in its query redacted.
pub(crate) fn shown_url(url: &str) -> String {
    let url = redact_userinfo(url);
    let Some((start, query)) = url.split_once('?') else { return url };
    let parameters: Vec<String> = query.split('&').map(|pair| shown_pair(pair, "=")).collect();
    format!("{start}?{}", parameters.join("&"))
}

/// Redacts the `user:password` in front of a URL's host.
fn redact_userinfo(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    match authority.rfind('@').and_then(|at_index| rest.get(at_index..)) {
        Some(from_at) => format!("{scheme}://{REDACTED}{from_at}"),
        None => url.to_owned(),
    }
}

/// Parses the JSON of a policy's field, and redacts its credentials. Invalid JSON gives `null`.
pub(crate) fn shown_field(json: &str) -> Value {
    let mut value = serde_json::from_str(json).unwrap_or_default();
    redact(&mut value);
    value
}

/// Hides the credentials in a part of a manifest, of the model or of Envoy's resources.
pub(crate) fn redact(value: &mut Value) {
    match value {
        // A path or a URL, which may have credentials in its query or its user information.
        Value::String(text) if text.starts_with('/') || text.starts_with("http") => *text = shown_url(text),
        // The model keeps a policy's fields as JSON inside strings. Serializing that JSON again could change its
        // formatting, so the string is only replaced if redaction changed something.
        Value::String(text) if text.starts_with(['[', '{', '"']) => {
            if let Ok(parsed) = serde_json::from_str::<Value>(text)
                && shown_field(text) != parsed
            {
                *text = shown_field(text).to_string();
            }
        }
        Value::Array(items) => {
            for item in items {
                // The model has a list of headers as `[name, value]` pairs.
                match item.as_array_mut().map(Vec::as_mut_slice) {
                    Some([Value::String(name), value]) => redact_value(name, value),
                    _ => redact(item),
                }
            }
        }
        Value::Object(fields) => {
            // In an object such as `{"name": ..., "value": ...}`, the name decides whether the value is a credential.
            let name =
                NAME_FIELDS.into_iter().find_map(|field| fields.get(field)?.as_str()).map(str::to_owned);
            for (field, value) in fields {
                if let Some(name) = &name
                    && VALUE_FIELDS.contains(&field.as_str())
                {
                    redact_value(name, value);
                } else {
                    redact(value);
                }
            }
        }
        _ => {}
    }
}

/// Redacts the credentials in the value of the header or parameter `name`, and keeps the value's structure.
///
/// An Envoy command operator such as `%REQ(authorization)%` is kept. It says where Envoy finds a value, and is not
/// itself a secret.
fn redact_value(name: &str, value: &mut Value) {
    match value {
        Value::String(text) if text.starts_with('%') && text.ends_with('%') => {}
        Value::String(text) => *text = shown(name, text).to_owned(),
        Value::Array(items) => items.iter_mut().for_each(|item| redact_value(name, item)),
        Value::Object(fields) => fields.values_mut().for_each(|field| redact_value(name, field)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_random_value_is_a_credential_under_any_name() {
        for (value, expected) in [
            ("Bearer x", true),
            ("basic YTpi", true),
            ("Basic realm=shop", false),
            ("9f86d081884c7d659a2feaa0c55ad015", true),
            ("kQzXwPbRtLmNvCsDhJyF", true),
            ("strict-origin-when-cross-origin", false),
            ("application/vnd.shop.v2+json", false),
            ("release-2026.10.3-rc1-eu-west-1a", false),
            ("max-age=31536000; includeSubDomains", false),
        ] {
            assert_eq!(is_credential("x-origin-verify", value), expected, "{value}");
        }
    }

    #[test]
    fn a_short_value_is_a_credential_by_its_name() {
        for (name, expected) in [
            ("Proxy-Authorization", true),
            ("CF-Access-Client-Secret", true),
            ("x-secret-header", true),
            ("X-Internal-Auth", true),
            ("x-admin-key", true),
            ("apiKey", true),
            ("sig", true),
            ("X-Auth-Request-User", false),
            ("x-bypass", false),
            ("x-monkey", false),
            ("x-version", false),
        ] {
            assert_eq!(is_credential(name, "hunter2"), expected, "{name}");
        }
    }

    #[test]
    fn a_url_is_shown_without_its_user_and_password() {
        assert_eq!(
            shown_url("https://ann:a@b@a.test/x?page=1"),
            format!("https://{REDACTED}@a.test/x?page=1")
        );
        assert_eq!(shown_url("https://a.test/@ann"), "https://a.test/@ann");
    }
}
