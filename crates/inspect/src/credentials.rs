//! Which values of headers and query parameters no view shows.

pub(crate) use portcullis_ads::REDACTED;
use serde_json::Value;

/// What their names contain, in lower case and without punctuation.
const NAME_PARTS: [&str; 7] = ["apikey", "credential", "passphrase", "passwd", "password", "secret", "token"];
/// How such names end.
const NAME_ENDINGS: [&str; 4] = ["accesskey", "authkey", "authorization", "cookie"];
/// The last words of their names. Within a word, these are too common.
const LAST_WORDS: [&str; 10] =
    ["auth", "jwt", "key", "pass", "passcode", "pin", "pwd", "session", "sig", "signature"];

/// The authentication schemes whose credentials are one word (RFC 9110 §11.4).
const SCHEMES: [&str; 3] = ["basic", "bearer", "token"];

/// The fewest characters of a random token.
const MIN_TOKEN_LENGTH: usize = 20;

/// The fields that have the name of a header or parameter, in manifests, in the model and in Envoy's resources.
const NAME_FIELDS: [&str; 2] = ["name", "key"];
/// Those that have its value, or a condition on it.
const VALUE_FIELDS: [&str; 3] = ["value", "values", "string_match"];

/// Whether a header or query parameter holds a credential, by its name or by the look of its value.
pub(crate) fn is_credential(name: &str, value: &str) -> bool {
    is_credential_name(name) || is_token(value.trim_matches('"'))
}

fn is_credential_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric());
    let words: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    let letters = words.concat();
    NAME_PARTS.iter().any(|part| letters.contains(part))
        || NAME_ENDINGS.iter().any(|ending| letters.ends_with(ending))
        || words.last().is_some_and(|word| LAST_WORDS.contains(word))
}

/// Words and version numbers rarely change from a digit to a letter, or from lower to upper case.
fn is_token(value: &str) -> bool {
    if let Some((scheme, rest)) = value.split_once(' ') {
        let is_challenge = rest.starts_with("realm=");
        return !is_challenge && SCHEMES.iter().any(|known| scheme.eq_ignore_ascii_case(known));
    }
    let is_encoded = value.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_.".contains(&byte));
    let changes = value
        .as_bytes()
        .windows(2)
        .filter(|pair| matches!(pair, [b'0'..=b'9', b'a'..=b'z' | b'A'..=b'Z'] | [b'a'..=b'z', b'A'..=b'Z']));
    is_encoded && value.len() >= MIN_TOKEN_LENGTH && changes.count() >= 4
}

/// What a view shows as the value of a header or query parameter.
pub(crate) fn shown<'v>(name: &str, value: &'v str) -> &'v str {
    if is_credential(name, value) && !value.is_empty() { REDACTED } else { value }
}

/// The same for a name and its value in one text.
pub(crate) fn shown_pair(pair: &str, separator: &str) -> String {
    match pair.split_once(separator) {
        Some((name, value)) => [name, separator, shown(name, value)].concat(),
        None => pair.to_owned(),
    }
}

/// What a view shows of a URL or a request target.
pub(crate) fn shown_url(url: &str) -> String {
    let url = without_userinfo(url);
    let Some((start, query)) = url.split_once('?') else { return url };
    let parameters: Vec<String> = query.split('&').map(|pair| shown_pair(pair, "=")).collect();
    format!("{start}?{}", parameters.join("&"))
}

fn without_userinfo(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    match authority.rfind('@').and_then(|at| rest.get(at..)) {
        Some(from_at) => format!("{scheme}://{REDACTED}{from_at}"),
        None => url.to_owned(),
    }
}

/// What a view shows of a policy's field, which is in JSON.
pub(crate) fn shown_field(json: &str) -> Value {
    let mut value = serde_json::from_str(json).unwrap_or_default();
    redact(&mut value);
    value
}

/// Hides the credentials in a part of a manifest, of the model or of Envoy's resources.
pub(crate) fn redact(value: &mut Value) {
    match value {
        Value::String(text) if text.starts_with('/') || text.starts_with("http") => *text = shown_url(text),
        // The model has a policy's fields as texts.
        Value::String(text) if text.starts_with(['[', '{', '"']) => {
            if let Ok(written) = serde_json::from_str::<Value>(text)
                && shown_field(text) != written
            {
                *text = shown_field(text).to_string();
            }
        }
        Value::Array(items) => {
            for item in items {
                // A list of headers in the model.
                match item.as_array_mut().map(Vec::as_mut_slice) {
                    Some([Value::String(name), value]) => redact_value(name, value),
                    _ => redact(item),
                }
            }
        }
        Value::Object(fields) => {
            let name =
                NAME_FIELDS.into_iter().find_map(|field| Some(fields.get(field)?.as_str()?.to_owned()));
            for (field, value) in fields {
                match name.as_ref().filter(|_| VALUE_FIELDS.contains(&field.as_str())) {
                    Some(name) => redact_value(name, value),
                    None => redact(value),
                }
            }
        }
        _ => {}
    }
}

/// It keeps the value's structure, and a command operator, which only names where a credential is.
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
