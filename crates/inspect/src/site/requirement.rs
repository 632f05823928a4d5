//! What a protection must cover, stated as a configuration with one protected rule, for `diff` to compare with the real one.

use ipnet::IpNet;
use portcullis_model::ProtectionCategory;
use serde_json::{Value, json};

use super::access::{BASIC_AUTH, authorization};
use super::fields::Fields;
use super::logins::Login;
use super::manifest::{
    ENVOY_GATEWAY_API, GATEWAY_API, HTTP_ROUTE, Manifest, PARENTS, RULES, SECURITY_POLICY, TARGETS,
    TRAFFIC_POLICY,
};
use super::password_rules::pattern;
use super::scope::Scope;
use super::settings::{RateLimit, SitePath};
use super::traffic::rate_limit_field;

/// The name of its objects.
const REQUIREMENT: &str = "portcullis-site-requirement";

/// A protection that must cover all requests for a path.
pub(super) struct Requirement {
    /// In words, such as "the allow list".
    pub(super) name: String,
    pub(super) category: ProtectionCategory,
    path: SitePath,
    policy_kind: &'static str,
    /// Of a policy that has the protection.
    spec: Value,
}

impl Requirement {
    pub(super) fn allow_list(networks: &[IpNet]) -> Requirement {
        Requirement {
            name: "the allow list".to_owned(),
            category: ProtectionCategory::Authorization,
            path: SitePath::ROOT,
            policy_kind: SECURITY_POLICY,
            spec: json!({"authorization": authorization(networks)}),
        }
    }

    /// Whether the loss of this category of protection breaks it. An allow list also denies by default.
    pub(super) fn is_broken_by(&self, lost: &str) -> bool {
        let is_allow_list = self.category == ProtectionCategory::Authorization;
        lost == self.category.as_str()
            || (is_allow_list && lost == ProtectionCategory::DenialByDefault.as_str())
    }

    pub(super) fn password(path: SitePath, policy: &Manifest) -> Requirement {
        Requirement {
            name: format!("the password on {path}"),
            category: ProtectionCategory::Authentication,
            path,
            policy_kind: SECURITY_POLICY,
            spec: json!({"basicAuth": policy.value.at(BASIC_AUTH)}),
        }
    }

    pub(super) fn login(login: Login, settings: &Value) -> Requirement {
        Requirement {
            name: login.words().to_owned(),
            category: ProtectionCategory::Authentication,
            path: SitePath::ROOT,
            policy_kind: SECURITY_POLICY,
            spec: json!({login.field(): settings}),
        }
    }

    pub(super) fn rate_limit(limit: RateLimit) -> Requirement {
        Requirement {
            name: "the rate limit".to_owned(),
            category: ProtectionCategory::RateLimit,
            path: SitePath::ROOT,
            policy_kind: TRAFFIC_POLICY,
            spec: json!({"rateLimit": rate_limit_field(limit)}),
        }
    }

    /// The route, its backend and its policy. They need the site's Gateway, and what the policy refers to.
    pub(super) fn manifests(&self, site: &Scope<'_>) -> String {
        let route_id = site.id.sibling(HTTP_ROUTE, REQUIREMENT);
        let mut route = route_id.to_object(GATEWAY_API);
        for listener in site.serving_listeners() {
            route.push(PARENTS, json!({"name": site.id.name, "sectionName": listener.at("/name")}));
        }
        let path = if self.path.is_root() {
            json!({"type": "PathPrefix", "value": "/"})
        } else {
            json!({"type": "RegularExpression", "value": pattern(&self.path)})
        };
        route.push(
            RULES,
            json!({"matches": [{"path": path}], "backendRefs": [{"name": REQUIREMENT, "port": 80}]}),
        );
        let mut service = site.id.sibling("Service", REQUIREMENT).to_object("v1");
        service.push("/spec/ports", json!({"port": 80}));
        let mut policy = site.id.sibling(self.policy_kind, REQUIREMENT).to_object(ENVOY_GATEWAY_API);
        policy.set("/spec", self.spec.clone());
        policy.push(TARGETS, route_id.to_target(None));
        format!("{route}\n---\n{service}\n---\n{policy}\n")
    }
}
