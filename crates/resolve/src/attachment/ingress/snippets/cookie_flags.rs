//! nginx's `proxy_cookie_flags`. We support it only for adding attributes, such as `Secure`, to a cookie of a fixed name.

use portcullis_model::{HeaderName, ResponseEdit};

/// The edit for a cookie's name and its flags. `None` if the name is not a fixed cookie name, if there is no flag, or if a
/// flag does anything but add an attribute.
pub(super) fn edit(name: &str, flags: &[&str]) -> Option<ResponseEdit> {
    // `~` starts a regular expression, and `$` a variable. A cookie's name allows the same characters as a header's.
    if name.contains(['~', '$']) || HeaderName::new(name).is_none() {
        return None;
    }
    let attributes: String = flags.iter().copied().map(attribute).collect::<Option<_>>()?;
    if attributes.is_empty() {
        return None;
    }
    Some(ResponseEdit::CookieAttributes(name.into(), attributes.into()))
}

/// The text that a flag appends to a cookie. If the cookie has that attribute already, clients take the last one (RFC 6265,
/// section 5.3).
fn attribute(flag: &str) -> Option<&'static str> {
    match flag.to_ascii_lowercase().as_str() {
        "secure" => Some("; Secure"),
        "httponly" => Some("; HttpOnly"),
        "samesite=strict" => Some("; SameSite=Strict"),
        "samesite=lax" => Some("; SameSite=Lax"),
        "samesite=none" => Some("; SameSite=None"),
        _ => None,
    }
}
