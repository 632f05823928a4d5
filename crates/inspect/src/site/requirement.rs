//! Describes which requests a *protection* (a password, login, allow list or rate limit) must cover, so that
//! `portcullis site` can verify that the setting takes effect. Handwritten routes or policies could otherwise let some
//! requests around it.
//!
//! A requirement is written as a small reference configuration, with one route rule that has the protection. The caller
//! compares that with the real configuration, as `portcullis diff` would. If going from the reference to the real one
//! loses the protection for any request, the requirement is not met.

use ipnet::IpNet;
use portcullis_api::security_policy::SKIP_AUTHENTICATION_ANNOTATION;
use portcullis_model::ProtectionCategory;
use serde_json::{Value, json};

use super::access::{self, BASIC_AUTH};
use super::access_rules::{AUTHORIZATION, allow_list, joined};
use super::fields::{Fields, annotation};
use super::logins::Login;
use super::manifest::{
    ENVOY_GATEWAY_API, GATEWAY_API, HTTP_ROUTE, Manifest, PARENTS, RULES, SECURITY_POLICY, TARGETS,
    TRAFFIC_POLICY,
};
use super::path_rules::pattern;
use super::path_settings::{Case, PathSettings};
use super::scope::Scope;
use super::settings::{RateLimit, SitePath};
use super::traffic::rate_limit_field;

/// The name of the objects of the reference configuration.
const REFERENCE_NAME: &str = "portcullis-site-requirement";

const JWT: &str = "/spec/jwt";

/// A protection that must cover all requests for a path.
pub(super) struct Requirement {
    /// What messages call the protection, such as "the allow list".
    pub(super) name: String,
    pub(super) category: ProtectionCategory,
    path: SitePath,
    policy_kind: &'static str,
    /// The `spec` of a policy that gives the protection.
    spec: Value,
}

impl Requirement {
    /// Requires that only `networks` reach `path`.
    pub(super) fn allow_list(path: SitePath, networks: &[IpNet]) -> Requirement {
        let name =
            if path.is_root() { "the allow list".to_owned() } else { format!("the allow list of {path}") };
        Requirement {
            name,
            category: ProtectionCategory::Authorization,
            path,
            policy_kind: SECURITY_POLICY,
            spec: json!({"authorization": allow_list(networks)}),
        }
    }

    /// A requirement for each allow list of a site and of its paths.
    pub(super) fn allow_lists(site: &Scope<'_>) -> Vec<Requirement> {
        let mut lists = PathSettings::read(site).allow_lists;
        lists.insert(SitePath::ROOT, access::own_rules(site).networks);
        lists.retain(|_, networks| !networks.is_empty());
        lists.into_iter().map(|(path, networks)| Requirement::allow_list(path, &networks)).collect()
    }

    /// Requires that single sign-on lets in only the users of `--oidc-allow`. `None` if it lets in everyone.
    pub(super) fn users(site: &Scope<'_>) -> Option<Requirement> {
        let rules = access::own_rules(site);
        if rules.users.is_empty() {
            return None;
        }

        let policy =
            site.gateway_policies(SECURITY_POLICY).into_iter().find(|policy| policy.value.has(JWT))?;
        Some(Requirement {
            name: "--oidc-allow".to_owned(),
            category: ProtectionCategory::Authorization,
            path: SitePath::ROOT,
            policy_kind: SECURITY_POLICY,
            spec: json!({
                "oidc": policy.value.at("/spec/oidc"),
                "jwt": policy.value.at(JWT),
                "authorization": policy.value.at(AUTHORIZATION),
            }),
        })
    }

    /// Whether this requirement depends on visitors logging in. If so, it does not apply to a `--no-login` path.
    pub(super) fn needs_login(&self) -> bool {
        self.category == ProtectionCategory::Authentication || self.spec.has("/jwt")
    }

    /// Whether this requirement is broken if the diff reports that the category `lost` is gone.
    ///
    /// Access rules (an allow list or `--oidc-allow`) count in two categories: they authorize the requests that they
    /// match, and deny all others by default.
    pub(super) fn is_broken_by(&self, lost: &str) -> bool {
        let is_access_rule = self.category == ProtectionCategory::Authorization;
        lost == self.category.as_str()
            || (is_access_rule && lost == ProtectionCategory::DenialByDefault.as_str())
    }

    /// Requires the password in `policy` on `path`.
    pub(super) fn password(path: SitePath, policy: &Manifest) -> Requirement {
        Requirement {
            name: format!("the password on {path}"),
            category: ProtectionCategory::Authentication,
            path,
            policy_kind: SECURITY_POLICY,
            spec: json!({"basicAuth": policy.value.at(BASIC_AUTH)}),
        }
    }

    /// Requires a login with these `settings` on the whole site.
    pub(super) fn login(login: Login, settings: &Value) -> Requirement {
        Requirement {
            name: login.description().to_owned(),
            category: ProtectionCategory::Authentication,
            path: SitePath::ROOT,
            policy_kind: SECURITY_POLICY,
            spec: json!({login.field(): settings}),
        }
    }

    /// Requires a rate limit on the whole site.
    pub(super) fn rate_limit(limit: RateLimit) -> Requirement {
        Requirement {
            name: "the rate limit".to_owned(),
            category: ProtectionCategory::RateLimit,
            path: SitePath::ROOT,
            policy_kind: TRAFFIC_POLICY,
            spec: json!({"rateLimit": rate_limit_field(limit)}),
        }
    }

    /// The manifests of the reference configuration: a route, its Service and its policy.
    ///
    /// To be resolved, they need the site's Gateway, and the objects that the policy refers to.
    pub(super) fn manifests(&self, site: &Scope<'_>) -> String {
        let route_id = site.id.sibling(HTTP_ROUTE, REFERENCE_NAME);
        let mut route = route_id.to_object(GATEWAY_API);
        for listener in site.serving_listeners() {
            route.push(PARENTS, json!({"name": site.id.name, "sectionName": listener.at("/name")}));
        }

        // Like the generated rules that enforce a path's protection, the reference ignores the case of the path.
        let path = if self.path.is_root() {
            json!({"type": "PathPrefix", "value": "/"})
        } else {
            json!({"type": "RegularExpression", "value": pattern(&self.path, Case::Ignored)})
        };
        route.push(
            RULES,
            json!({"matches": [{"path": path}], "backendRefs": [{"name": REFERENCE_NAME, "port": 80}]}),
        );

        let mut service = site.id.sibling("Service", REFERENCE_NAME).to_object("v1");
        service.push("/spec/ports", json!({"port": 80}));

        let mut policy = site.id.sibling(self.policy_kind, REFERENCE_NAME).to_object(ENVOY_GATEWAY_API);
        policy.set("/spec", self.spec.clone());

        // The networks of `--no-login-from` skip the site's login on purpose, so they skip it in the reference too.
        let exempt = access::no_login_networks(site);
        if self.needs_login() && self.path.is_root() && !exempt.is_empty() {
            policy.set(&annotation(SKIP_AUTHENTICATION_ANNOTATION), joined(&exempt).into());
        }
        policy.push(TARGETS, route_id.to_target(None));

        format!("{route}\n---\n{service}\n---\n{policy}\n")
    }
}
