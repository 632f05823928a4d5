//! Rejects a request whose `Host` or `:authority` is not `uri-host [ ":" port ]` (RFC 9110 §7.2), as Portcullis's native
//! proxy does.
//!
//! When Envoy routes, it ignores all that follows the last colon, but it repeats that part in redirects. So the authority
//! `a.example:1@evil.test` would be served as `a.example`, and a redirect would lead the client to `evil.test`.

use envoy_types::pb::envoy::config::rbac::v3::{
    Permission, Policy, Principal, Rbac, permission, principal, rbac,
};
use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::extensions::filters::http::rbac::v3::Rbac as RbacFilter;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    HttpFilter, http_filter,
};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::values::{any, matcher, regex};

const FILTER: &str = "envoy.filters.http.rbac";
/// The name of the RBAC policy, which access logs show in `%RESPONSE_CODE_DETAILS%`. A local reply mapper gives
/// policies that begin with `invalid-` the status 400.
const POLICY: &str = "invalid-authority";

/// A registered name or something in brackets, and a port up to 65535.
const HOST_AND_PORT: &str = concat!(
    r"(?i)(?:(?:[!$&-.0-9;=_a-z~]|%[0-9a-f]{2})*|\[[.0-:a-f]+\])",
    r"(?::0*(?:[0-5]?\d{0,4}|6(?:[0-4]\d{3}|5(?:[0-4]\d\d|5(?:[0-2]\d|3[0-5])))))?"
);

// The grammar of IPv6 addresses (RFC 3986 §3.2.2) in pieces. A single expression would exceed Envoy's default limit on the
// size of regular expressions. The pieces rely on `HOST_AND_PORT` to have checked which characters occur.

/// An address with all its groups, and so without `::`.
const UNCOMPRESSED: &str = r"(?i)\[(?:[0-9a-f]+:){6}(?:[0-9a-f]+:[0-9a-f]+|(?:\d+\.){3}\d+)\][0-:]*";
/// An address with `::`.
const COMPRESSED: &str =
    r"(?i)\[(?:(?:[0-9a-f]+:)+|:):(?:(?:[0-9a-f]+:)*(?:[0-9a-f]+|(?:\d+\.){3}\d+))?\][0-:]*";
/// An address with so many groups that a `::` in it would stand for no group, which is invalid.
const TOO_MANY_GROUPS: &str = r"(?i)\[:*(?:[0-9a-f]+:+){6}[0-9a-f]+(?::+[0-9a-f]|\.)[!-~]*";
/// An address with a group of more than four digits, which is invalid.
const LONG_GROUP: &str = r"(?i)\[[0-:a-f]*[0-9a-f]{5}[!-~]*";
/// An address whose IPv4 part, if it has one, has only octets up to 255.
const VALID_OCTETS: &str = r"(?i)\[[0-:a-f]*(?:\]|:(?:(?:25[0-5]|(?:2[0-4]|1\d|[1-9])?\d)[.\]])+)(?::\d*)?";

/// The filter that rejects requests with an invalid authority.
pub(super) fn check() -> HttpFilter {
    let anybody = Principal { identifier: Some(principal::Identifier::Any(true)) };
    let policy = Policy { permissions: vec![is_invalid()], principals: vec![anybody], ..Policy::default() };
    let policies = [(POLICY.to_owned(), policy)].into();
    let rules = Rbac { action: rbac::Action::Deny.into(), policies, ..Rbac::default() };
    let config = RbacFilter { rules: Some(rules), ..RbacFilter::default() };
    HttpFilter {
        name: FILTER.to_owned(),
        config_type: Some(http_filter::ConfigType::TypedConfig(any(&config))),
        ..HttpFilter::default()
    }
}

/// Matches an authority that is not a host with an optional port, or that has something other than an IPv6 address in
/// brackets.
fn is_invalid() -> Permission {
    let is_compressed = all([matches(COMPRESSED), not(matches(TOO_MANY_GROUPS))]);
    let has_valid_groups = one_of([matches(UNCOMPRESSED), is_compressed]);
    let is_ipv6_address = all([has_valid_groups, not(matches(LONG_GROUP)), matches(VALID_OCTETS)]);

    let in_brackets = authority(matcher(MatchPattern::Prefix("[".to_owned())));
    one_of([not(matches(HOST_AND_PORT)), all([in_brackets, not(is_ipv6_address)])])
}

/// Matches if the whole authority matches a regular expression.
fn matches(expression: &str) -> Permission {
    authority(matcher(MatchPattern::SafeRegex(regex(expression))))
}

fn authority(value: StringMatcher) -> Permission {
    let header = HeaderMatcher {
        name: ":authority".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(value)),
        ..HeaderMatcher::default()
    };
    Permission { rule: Some(permission::Rule::Header(header)) }
}

fn all<const N: usize>(rules: [Permission; N]) -> Permission {
    Permission { rule: Some(permission::Rule::AndRules(permission::Set { rules: rules.into() })) }
}

fn one_of<const N: usize>(rules: [Permission; N]) -> Permission {
    Permission { rule: Some(permission::Rule::OrRules(permission::Set { rules: rules.into() })) }
}

fn not(rule: Permission) -> Permission {
    Permission { rule: Some(permission::Rule::NotRule(Box::new(rule))) }
}

#[cfg(test)]
mod tests {
    use portcullis_routing::Authority;
    use regex::Regex;

    use super::*;

    type HostPredicate = Box<dyn Fn(&str) -> bool>;

    /// Evaluates an RBAC permission on an `:authority` value, as Envoy would.
    fn compile(rule: &Permission) -> HostPredicate {
        let each = |set: &permission::Set| set.rules.iter().map(compile).collect::<Vec<_>>();
        match rule.rule.as_ref().unwrap() {
            permission::Rule::AndRules(set) => {
                let tests = each(set);
                Box::new(move |text| tests.iter().all(|test| test(text)))
            }
            permission::Rule::OrRules(set) => {
                let tests = each(set);
                Box::new(move |text| tests.iter().any(|test| test(text)))
            }
            permission::Rule::NotRule(rule) => {
                let test = compile(rule);
                Box::new(move |text| !test(text))
            }
            permission::Rule::Header(header) => {
                let Some(HeaderMatchSpecifier::StringMatch(value)) = &header.header_match_specifier else {
                    panic!()
                };
                let expression = match value.match_pattern.as_ref().unwrap() {
                    MatchPattern::SafeRegex(wanted) => format!("^(?:{})$", wanted.regex),
                    MatchPattern::Prefix(prefix) => format!("^{}", regex::escape(prefix)),
                    other => panic!("{other:?}"),
                };
                let expression = Regex::new(&expression).unwrap();
                Box::new(move |text| expression.is_match(text))
            }
            other => panic!("{other:?}"),
        }
    }

    fn random_ipv6_authority(random: &mut fastrand::Rng) -> String {
        let groups = ["0", "a", "F1", "ffff", "1234", "1", "1", "1", "", "12345", "g", "1.2.3.4"];
        let ends = [
            "1",
            "1",
            "",
            "1.2.3.4",
            "255.0.10.199",
            "256.1.1.1",
            "01.1.1.1",
            "1.1.1",
            "1.1.1.1.1",
            "1.1.1.a",
        ];
        let mut parts: Vec<&str> =
            (0..random.usize(..10)).map(|_| groups[random.usize(..groups.len())]).collect();
        parts.push(ends[random.usize(..ends.len())]);
        format!(
            "[{}]{}",
            parts.join(":"),
            ["", "", "", ":", ":80", ":65536", "x", "]", ":1:2"][random.usize(..9)]
        )
    }

    /// Every byte, every port, and seeded IPv6 addresses with faults of each kind.
    #[test]
    fn envoy_rejects_the_same_hosts_as_the_native_engine() {
        let is_rejected = compile(&is_invalid());
        let mut random = fastrand::Rng::with_seed(1);
        let bytes =
            (0..=127).map(char::from).flat_map(|c| [format!("a{c}b"), format!("a:1{c}"), format!("[::{c}]")]);
        let ports = (0..70_000).chain([99_999, 100_000, 655_350]).map(|port| format!("a:{port}"));
        let others =
            ["", ":", "a:", "a:0000080", "a.example:1@evil.test", "me@a", "::1", "[]", "[::1", "[::]"];
        let addresses = std::iter::repeat_with(|| random_ipv6_authority(&mut random)).take(50_000);
        for text in bytes.chain(ports).chain(others.map(str::to_owned)).chain(addresses) {
            // The codec checks escapes, before routing reads the host.
            let is_invalid = Authority::parse(&text).is_err() || text == "a%b";
            assert_eq!(is_rejected(&text), is_invalid, "{text:?}");
        }
        assert_eq!(["a%4F", "a%4", "a%4g"].map(is_rejected), [false, true, true]);
    }
}
