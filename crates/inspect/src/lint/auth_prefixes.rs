//! Warns if the path prefix for external authorization by Authelia lacks its trailing slash. The `portcullis site`
//! command of release 0.4.0 generated such prefixes.
//!
//! The proxy appends the request's path to the prefix. Authelia takes whatever follows `/api/authz/NAME/` and appends
//! it to the host, to rebuild the original URL. If the prefix lacks its slash, the path's own leading slash is used up.
//! A request for `/@public.test/x` then becomes `HOST@public.test/x`, which Authelia authorizes as a request for
//! `public.test`.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath};
use portcullis_controller_core::object_key;
use portcullis_model::{AuthProtocol, ExternalAuth, ListenerFilters, Origin, Port, Rule};

use super::rules::AUTH_PREFIX_WITHOUT_SLASH;

/// The common start of the paths of Authelia's authorization endpoints. The endpoint's name follows it.
const AUTHELIA_ENDPOINTS: &str = "/api/authz/";
/// The field of a SecurityPolicy that holds the path prefix.
const POLICY_FIELD: &str = "extAuth.http.path";

/// A prefix without its slash, and where it is written.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PrefixWithoutSlash<'m> {
    object: &'m Origin,
    /// The field's path below `spec`.
    field: &'static str,
    prefix: &'m str,
}

/// A warning for each object and prefix.
pub(super) fn lint(ports: &[&Arc<Port>]) -> Vec<Diagnostic> {
    let mut prefixes = BTreeSet::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        if let ListenerFilters::Ask(auths) = &listener.filters {
            for prefix in auths.iter().filter_map(prefix_without_slash) {
                prefixes.insert(PrefixWithoutSlash {
                    object: &listener.id.owner,
                    field: "listeners",
                    prefix,
                });
            }
        }
        for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
            prefixes.extend(rule.auths().filter_map(|auth| find_on_rule(rule, auth)));
        }
    }
    prefixes.iter().map(warning).collect()
}

/// The prefix of one of a rule's authorization services if it lacks its slash, with the route or policy that sets it.
fn find_on_rule<'m>(rule: &'m Rule, auth: &'m ExternalAuth) -> Option<PrefixWithoutSlash<'m>> {
    let prefix = prefix_without_slash(auth)?;

    // Find the object to report. An authorization service without `options` comes from a filter of the route itself.
    // One with `options` comes from a policy.
    if auth.options.is_none() {
        return Some(PrefixWithoutSlash { object: &rule.id.route, field: "rules", prefix });
    }

    let mut fields = rule.options.as_ref()?.effective_policies().flat_map(|policy| &policy.fields);
    let policy_field = fields.find(|field| &*field.path == POLICY_FIELD)?;
    Some(PrefixWithoutSlash { object: &policy_field.origin, field: POLICY_FIELD, prefix })
}

/// The service's path prefix, if it ends in the name of one of Authelia's endpoints, without a slash.
fn prefix_without_slash(auth: &ExternalAuth) -> Option<&str> {
    let AuthProtocol::Http { path_prefix, .. } = &auth.protocol else { return None };
    let (_, endpoint) = path_prefix.rsplit_once(AUTHELIA_ENDPOINTS)?;
    let is_bare_name = !endpoint.is_empty() && !endpoint.contains(['/', '?']);
    if is_bare_name { Some(path_prefix) } else { None }
}

fn warning(&PrefixWithoutSlash { object, field, prefix }: &PrefixWithoutSlash<'_>) -> Diagnostic {
    let message = format!(
        "Authelia needs the path prefix {prefix}/; with {prefix}, it judges /@HOST/ by the access rules of HOST"
    );
    let path = FieldPath::of("spec").fields(field);
    Diagnostic { object: object_key(object), ..Diagnostic::new(&AUTH_PREFIX_WITHOUT_SLASH, path, message) }
}
