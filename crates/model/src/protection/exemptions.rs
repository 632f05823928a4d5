//! The annotation `portcullis.dev/require-except`. A parent of routes, such as a Gateway, can require that all its
//! routes have certain protections, such as authentication. This annotation exempts some hosts and routes from that.
//!
//! An example of its value: `www.example.com, *.public.example, HTTPRoute/shop/health`.

use std::collections::BTreeSet;
use std::fmt;

use crate::{HostPattern, Origin};

const ROUTE_KINDS: [&str; 6] = ["GRPCRoute", "HTTPRoute", "Ingress", "TCPRoute", "TLSRoute", "UDPRoute"];

/// The hosts and routes that need not meet the [`Requirements`](super::Requirements) of their parent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exemptions {
    hosts: BTreeSet<HostPattern>,
    routes: BTreeSet<Origin>,
}

impl Exemptions {
    /// Parses the annotation's value. Also returns the items that are neither hosts nor routes, and so exempt nothing.
    #[must_use]
    pub fn parse(text: &str) -> (Exemptions, Vec<&str>) {
        let mut exemptions = Exemptions::default();
        let mut invalid = Vec::new();
        for item in list_items(text) {
            if let Some(route) = parse_route(item) {
                exemptions.routes.insert(route);
            } else if is_dns_name(item.strip_prefix("*.").unwrap_or(item)) {
                exemptions.hosts.insert(HostPattern::parse(item));
            } else {
                invalid.push(item);
            }
        }
        (exemptions, invalid)
    }

    /// Whether this route is exempt.
    #[must_use]
    pub fn has_route(&self, route: &Origin) -> bool {
        self.routes.contains(route)
    }

    /// Whether every host that a pattern matches is exempt.
    #[must_use]
    pub fn has_hosts(&self, hosts: &HostPattern) -> bool {
        hosts.covering().any(|pattern| self.hosts.contains(&pattern))
    }

    /// The hosts and routes that are exempt here, but not in `other`. `None` if there are none.
    #[must_use]
    pub fn beyond(&self, other: &Exemptions) -> Option<Exemptions> {
        let hosts = self.hosts.iter().filter(|hosts| !other.has_hosts(hosts)).cloned().collect();
        let difference = Exemptions { hosts, routes: &self.routes - &other.routes };
        (difference != Exemptions::default()).then_some(difference)
    }
}

impl fmt::Display for Exemptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.hosts.iter().map(ToString::to_string);
        let routes = self.routes.iter().map(ToString::to_string);
        f.write_str(&hosts.chain(routes).collect::<Vec<_>>().join(", "))
    }
}

/// Parses `KIND/NAMESPACE/NAME`, where the kind's letter case does not matter. `None` if the item names no route.
fn parse_route(item: &str) -> Option<Origin> {
    let (written_kind, rest) = item.split_once('/')?;
    let kind = ROUTE_KINDS.into_iter().find(|kind| kind.eq_ignore_ascii_case(written_kind))?;
    let (namespace, name) = rest.split_once('/')?;
    if !is_dns_name(namespace) || !is_dns_name(name) {
        return None;
    }
    Some(Origin { kind: kind.into(), namespace: namespace.into(), name: name.into() })
}

/// Whether a text consists of DNS labels, with dots between them and optionally at the end.
fn is_dns_name(text: &str) -> bool {
    text.strip_suffix('.').unwrap_or(text).split('.').all(is_dns_label)
}

fn is_dns_label(label: &str) -> bool {
    !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// The items of a list in an annotation. Commas, semicolons or spaces separate them, and `#` starts a comment. Quotes,
/// brackets and lone dashes are ignored, so that a list written in YAML or JSON syntax works too.
pub fn list_items(text: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| c.is_whitespace() || matches!(c, ',' | ';' | '"' | '\'' | '[' | ']');
    uncommented_lines(text)
        .flat_map(move |line| line.split(is_separator))
        .filter(|item| !matches!(*item, "" | "-"))
}

/// The lines of a text, each without the comment that a `#` starts.
pub(super) fn uncommented_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split(['\n', '\r']).map(|line| line.split_once('#').map_or(line, |(content, _comment)| content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_mistake_exempts_every_host() {
        let (read, invalid) = Exemptions::parse(
            "- WWW.a.test. # b.test\n*.c.test, httproute/shop/r * *. . shop/r https://d.test",
        );
        assert_eq!(read.to_string(), "*.c.test, www.a.test, HTTPRoute/shop/r");
        assert_eq!(invalid, ["*", "*.", ".", "shop/r", "https://d.test"]);
    }
}
