//! Keeps a site's basic authentication password from reaching the site's applications.
//!
//! Browsers send the password in the `Authorization` header, and an application may mistake that for a login of its own.
//! So each route rule that asks for a password also gets a header modifier that removes the header.

use portcullis_controller_core::FatalError;
use serde_json::Value;

use super::access::MERGE_TYPE;
use super::fields::Fields;
use super::manifest::{Manifest, RULES, SECURITY_POLICY};
use super::path_settings::PathAccess;
use super::rules::{FILTERS, HeaderFilter, forwarding_mut};
use super::scope::Scope;
use super::{headers, passwords};

/// The name under which the header is removed. It is in capitals only to distinguish a generated entry of `remove` from
/// one that the user has written.
const HEADER: &str = "AUTHORIZATION";

/// Whether the site has a password, and its applications get the header. They get it if the user has asked for that,
/// and in sites that release 0.3 wrote.
///
/// False for a site without a password, so that by default the header is removed once the site gets its first password.
pub(super) fn is_forwarded(site: &Scope<'_>) -> bool {
    let routes = site.serving_routes();
    let mut rules = routes.iter().flat_map(|route| route.value.items(RULES));
    !passwords::policies(site).is_empty() && !rules.any(has_removal)
}

/// Whether a rule's header modifier has the generated entry that removes the header.
fn has_removal(rule: &Value) -> bool {
    HeaderFilter::REQUEST.modifier(rule).items("/remove").iter().any(|name| name == HEADER)
}

/// Deletes the generated entry that removes the header, so that the rule forwards the header again. An entry that the
/// user has written stays.
pub(super) fn clear_removal(rule: &mut Value) {
    HeaderFilter::REQUEST.update(rule, |modifier| modifier.remove_items("/remove", |name| name == HEADER));
}

/// Updates the site's rules, so that those that ask for one of the site's passwords remove the header, and no others.
///
/// A rule keeps the header despite its password if `is_forwarded` is set, or if the gateway puts another credential in
/// that header. A rule whose header modifier already has an entry for the header gets no second one. Routes that other
/// sites share are left alone.
pub(super) fn update(site: &mut Scope<'_>, is_forwarded: bool) -> Result<(), FatalError> {
    for route in site.serving_routes() {
        if site.is_shared(&route) {
            continue;
        }

        let mut value = route.value.clone();
        for rule in forwarding_mut(&mut value) {
            let policies = policies_of(site, &route, rule);
            let keeps_header = is_forwarded
                || !has_password(&policies)
                || gets_other_credential(site, &route, rule, &policies);
            if keeps_header {
                clear_removal(rule);
            } else if !headers::mentions(HeaderFilter::REQUEST.modifier(rule), HEADER) {
                HeaderFilter::REQUEST.update(rule, |modifier| modifier.push("/remove", HEADER.into()));
            }
        }
        site.update(&route.id, |route| *route = value)?;
    }
    Ok(())
}

/// The SecurityPolicies that apply to a rule.
///
/// The first is the rule's own policy, or else that of its route. The Gateway's policies apply if neither exists, and
/// in addition to the first if that has a `mergeType`.
fn policies_of(site: &Scope<'_>, route: &Manifest, rule: &Value) -> Vec<Manifest> {
    let policy_for = |section: Option<&str>| {
        site.folder
            .manifests_of_kind(SECURITY_POLICY)
            .find(|policy| policy.has_exact_target(&route.id, section))
    };
    let Some(most_specific) = policy_for(rule.text("/name")).or_else(|| policy_for(None)) else {
        return site.gateway_policies(SECURITY_POLICY);
    };

    let mut policies = vec![most_specific.clone()];
    if most_specific.value.has(MERGE_TYPE) {
        policies.extend(site.gateway_policies(SECURITY_POLICY));
    }
    policies
}

/// Whether a rule with these SecurityPolicies asks for one of the passwords that `portcullis site` wrote.
fn has_password(policies: &[Manifest]) -> bool {
    // On a path with `--no-login`, browsers are not asked for the site's password. The header is then meant for the
    // application.
    let skips_login = policies.iter().filter_map(PathAccess::read).any(|access| access.no_login.is_some());
    !skips_login && policies.iter().any(|policy| passwords::path_of(policy).is_some())
}

/// Whether the gateway itself puts a credential in the header for this rule: an injected one, or an OIDC access token.
///
/// A rule's header modifier runs last, so it would remove that credential too.
fn gets_other_credential(site: &Scope<'_>, route: &Manifest, rule: &Value, policies: &[Manifest]) -> bool {
    for filter in rule.items(FILTERS) {
        let extension = site.folder.get(&route.id.resolve(filter.at("/extensionRef"), ""));
        if extension.is_some_and(|extension| extension.value.has("/spec/credentialInjection")) {
            return true;
        }
    }

    policies.iter().any(|policy| *policy.value.at("/spec/oidc/forwardAccessToken") == true)
}
