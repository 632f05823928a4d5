//! Keeps a site's passwords from its applications, which may take them for logins of their own.

use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::access::MERGE_TYPE;
use super::fields::Fields;
use super::manifest::{Manifest, RULES, SECURITY_POLICY};
use super::path_settings::PathAccess;
use super::rules::{FILTERS, HeaderFilter, forwarding_mut};
use super::scope::Scope;
use super::{headers, passwords};

/// The capitals tell this removal from one that the user has written.
const HEADER: &str = "AUTHORIZATION";

/// Whether applications get the header, as those of release 0.3 do. A site's first password decides that afresh.
pub(super) fn is_forwarded(site: &Scope<'_>) -> bool {
    let routes = site.serving_routes();
    let mut rules = routes.iter().flat_map(|route| route.value.items(RULES));
    !passwords::policies(site).is_empty() && !rules.any(has_removal)
}

fn has_removal(rule: &Value) -> bool {
    HeaderFilter::REQUEST.of(rule).items("/remove").iter().any(|name| name == HEADER)
}

pub(super) fn clear_removal(rule: &mut Value) {
    HeaderFilter::REQUEST.update(rule, |modifier| modifier.remove_items("/remove", |name| name == HEADER));
}

/// Removes the header in exactly the rules that ask for one of the site's passwords, or in none.
pub(super) fn update(site: &mut Scope<'_>, is_forwarded: bool) -> Result<(), FatalError> {
    for route in site.serving_routes() {
        if site.is_shared(&route) {
            continue;
        }
        let mut value = route.value.clone();
        for rule in forwarding_mut(&mut value) {
            if is_forwarded || !has_password(site, &route, rule) || gets_other_credential(site, &route, rule)
            {
                clear_removal(rule);
            } else if !headers::mentions(HeaderFilter::REQUEST.of(rule), HEADER) {
                HeaderFilter::REQUEST.update(rule, |modifier| modifier.push("/remove", HEADER.into()));
            }
        }
        site.update(&route.id, |route| *route = value)?;
    }
    Ok(())
}

/// The SecurityPolicies that apply to a rule.
fn policies_of(site: &Scope<'_>, route: &Manifest, rule: &Value) -> Vec<Manifest> {
    let with_target = |section: Option<&str>| {
        site.folder
            .manifests_of_kind(SECURITY_POLICY)
            .find(|policy| policy.targets().any(|it| it == (route.id.clone(), section)))
    };
    let own = with_target(rule.text("/name")).or_else(|| with_target(None));
    let mut policies = Vec::from_iter(own.cloned());
    if own.is_none_or(|policy| policy.value.has(MERGE_TYPE)) {
        policies.extend(site.gateway_policies(SECURITY_POLICY));
    }
    policies
}

fn has_password(site: &Scope<'_>, route: &Manifest, rule: &Value) -> bool {
    let policies = policies_of(site, route, rule);
    // On a path without the login, the header has the application's own credentials.
    let skips_login = policies.iter().filter_map(PathAccess::read).any(|access| access.no_login.is_some());
    !skips_login && policies.iter().any(|policy| passwords::path_of(policy).is_some())
}

/// A rule's header modifier runs last, so it would remove that too.
fn gets_other_credential(site: &Scope<'_>, route: &Manifest, rule: &Value) -> bool {
    let references =
        rule.items(FILTERS).iter().map(|filter| route.id.resolve(filter.at("/extensionRef"), ""));
    references
        .filter_map(|id| site.folder.get(&id))
        .any(|filter| filter.value.has("/spec/credentialInjection"))
        || policies_of(site, route, rule)
            .iter()
            .any(|policy| *policy.value.at("/spec/oidc/forwardAccessToken") == true)
}
