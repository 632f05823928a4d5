//! Parses the `WWW-Authenticate` header (RFC 9110 §11.6.1), by which a container registry says how to log in before
//! pulling an image.

/// How a registry wants its clients to authenticate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Challenge {
    /// With a user name and password.
    Basic,
    /// With a token from a token server.
    Bearer {
        /// The URL of the token server.
        realm: String,
        /// The registry's name at that server.
        service: Option<String>,
    },
}

impl Challenge {
    /// Parses the first challenge of a header value. `None` if it has another scheme, or lacks a parameter that it needs.
    #[must_use]
    pub fn parse(value: &str) -> Option<Challenge> {
        let (scheme, mut rest) = value.split_once(' ').unwrap_or((value, ""));
        if scheme.eq_ignore_ascii_case("basic") {
            return Some(Challenge::Basic);
        }
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }

        // Of repeated parameters, the first counts.
        let mut realm = None;
        let mut service = None;
        while let Some((Parameter { name, value }, remainder)) = split_parameter(rest) {
            match name.to_ascii_lowercase().as_str() {
                "realm" => realm = realm.or(Some(value)),
                "service" => service = service.or(Some(value)),
                _ => {}
            }
            rest = remainder;
        }
        Some(Challenge::Bearer { realm: realm?, service })
    }
}

/// An `auth-param`, whose value is without quotes and escapes.
struct Parameter<'a> {
    name: &'a str,
    value: String,
}

/// Splits the first parameter off a list. `None` if the list has none, or a quoted value does not end.
fn split_parameter(list: &str) -> Option<(Parameter<'_>, &str)> {
    let (name, rest) = list.trim_start_matches([' ', '\t', ',']).split_once('=')?;
    let name = name.trim_end();
    let rest = rest.trim_start();
    let Some(quoted) = rest.strip_prefix('"') else {
        let (token, rest) = rest.split_once(',').unwrap_or((rest, ""));
        return Some((Parameter { name, value: token.trim_end().to_owned() }, rest));
    };

    let mut value = String::new();
    let mut characters = quoted.chars();
    loop {
        match characters.next()? {
            '"' => return Some((Parameter { name, value }, characters.as_str())),
            '\\' => value.push(characters.next()?),
            other => value.push(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_tokens_or_quoted_strings_in_any_order() {
        let bearer = |realm: &str, service: Option<&str>| {
            Some(Challenge::Bearer { realm: realm.to_owned(), service: service.map(str::to_owned) })
        };
        for (header, expected) in [
            (
                r#"Bearer realm="https://a.test/token",service="a.test""#,
                bearer("https://a.test/token", Some("a.test")),
            ),
            (
                r#"bearer scope="repository:a:pull,push" , Service = b, realm="/t\"""#,
                bearer("/t\"", Some("b")),
            ),
            ("Bearer realm=/token", bearer("/token", None)),
            (r#"Basic realm="registry""#, Some(Challenge::Basic)),
            (r#"Bearer service="a.test""#, None),
            (r#"Bearer realm="unterminated"#, None),
            (r#"Digest realm="a""#, None),
        ] {
            assert_eq!(Challenge::parse(header), expected, "{header}");
        }
    }
}
