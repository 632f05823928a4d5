//! Suggests a fix for a string that does not match its field's pattern, since a regular expression tells users little.
//!
//! It tries to undo common mistakes, such as upper case or a port in a hostname, and suggests the first valid result.

use std::{net::IpAddr, ptr};

use crate::{
    patterns::{CORS_ORIGIN, DURATION, FQDN, GROUP, HOSTNAME, IP_ADDRESS, Pattern},
    text::TextLimits,
};

/// A suggested fix, if a common mistake explains why the value does not match.
pub(super) fn correction(limits: &TextLimits, value: &str) -> Option<String> {
    let pattern = limits.pattern?;
    for (change, fixed) in general_fixes(value).into_iter().chain(pattern_specific_fix(pattern, value)) {
        if let Some(fixed) = fixed
            && !fixed.is_empty()
            && limits.check(&fixed).is_ok()
        {
            return Some(format!("{change}: {fixed}"));
        }
    }
    wrong_field_hint(pattern, value)
}

/// The description of a fix, and the fixed value if it applies.
type Candidate = (&'static str, Option<String>);

/// The fixes that are tried for any pattern, in order.
fn general_fixes(value: &str) -> [Candidate; 5] {
    let lower = value.to_lowercase();
    let is_port = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let host = lower.rsplit_once(':').filter(|(_, port)| is_port(port)).map(|(host, _)| host);
    let host_of_url = lower.split_once("://").and_then(|(_, rest)| rest.split(['/', ':']).next());
    [
        ("write it in lower case", Some(lower.clone())),
        ("leave the port out", host.map(|host| host.trim_matches(['[', ']']).to_owned())),
        ("remove the whitespace around it", Some(value.trim().to_owned())),
        ("remove the last character", value.strip_suffix(['.', '/', ':']).map(str::to_owned)),
        ("write the host alone", host_of_url.map(str::to_owned)),
    ]
}

/// Returns the fix to try for one particular pattern. Each pattern is a static, so its address identifies it.
fn pattern_specific_fix(pattern: &Pattern, value: &str) -> Option<Candidate> {
    if ptr::eq(pattern, &raw const DURATION) {
        let is_number = value.bytes().all(|byte| byte.is_ascii_digit());
        Some(("add a unit", is_number.then(|| format!("{value}s"))))
    } else if ptr::eq(pattern, &raw const CORS_ORIGIN) {
        Some(("add the scheme", Some(format!("https://{value}"))))
    } else if ptr::eq(pattern, &raw const GROUP) {
        Some(("leave the version out", value.split_once('/').map(|(group, _)| group.to_owned())))
    } else {
        None
    }
}

/// A hint for a value that belongs in another field, or should be omitted.
fn wrong_field_hint(pattern: &Pattern, value: &str) -> Option<String> {
    // Requiring a letter keeps a mistyped IPv4 address from counting as a hostname.
    let is_hostname = FQDN.matches(value) && value.contains(|c: char| c.is_ascii_alphabetic());
    if ptr::eq(pattern, &raw const IP_ADDRESS) && is_hostname {
        Some(format!("for a hostname use fqdn in place of ip: fqdn: {{hostname: {value}, port: ...}}"))
    } else if ptr::eq(pattern, &raw const FQDN) && value.parse::<IpAddr>().is_ok() {
        Some(format!("for an address use ip in place of fqdn: ip: {{address: \"{value}\", port: ...}}"))
    } else if ptr::eq(pattern, &raw const HOSTNAME) && value == "*" {
        Some("to match every host, leave the field out".to_owned())
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::patterns::HEADER_NAME;

    #[test]
    fn common_mistakes_get_a_suggested_fix() {
        let cases: [(&'static Pattern, &str, Option<&str>); 14] = [
            (&HOSTNAME, "App.test", Some("write it in lower case: app.test")),
            (&HOSTNAME, "app.test:8080", Some("leave the port out: app.test")),
            (&HOSTNAME, "https://app.test/", Some("write the host alone: app.test")),
            (&HOSTNAME, "app.test.", Some("remove the last character: app.test")),
            (&HOSTNAME, "app.test ", Some("remove the whitespace around it: app.test")),
            (&HOSTNAME, "*", Some("to match every host, leave the field out")),
            (&HOSTNAME, "a_b.test", None),
            (&HEADER_NAME, "X-Id:", Some("remove the last character: X-Id")),
            (&DURATION, "30", Some("add a unit: 30s")),
            (&CORS_ORIGIN, "app.test", Some("add the scheme: https://app.test")),
            (&GROUP, "gateway.envoyproxy.io/v1alpha1", Some("leave the version out: gateway.envoyproxy.io")),
            (
                &IP_ADDRESS,
                "localhost",
                Some("for a hostname use fqdn in place of ip: fqdn: {hostname: localhost, port: ...}"),
            ),
            (&IP_ADDRESS, "10.0.0.256", None),
            (
                &FQDN,
                "fd00::a",
                Some("for an address use ip in place of fqdn: ip: {address: \"fd00::a\", port: ...}"),
            ),
        ];
        for (pattern, value, expected) in cases {
            assert_eq!(correction(&TextLimits::NONE.pattern(pattern), value).as_deref(), expected, "{value}");
        }
    }
}
