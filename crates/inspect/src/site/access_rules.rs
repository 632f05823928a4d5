//! Translates between the access options of `portcullis site` and the `authorization` of a SecurityPolicy.
//!
//! The options are an allow list of networks, the single sign-on users to let in (`--oidc-allow`), and the networks that
//! skip the login. A policy has only one list of authorization rules, so that list is always built from all options at
//! once. The same goes for the policy of a path, whose list replaces the site's.

use ipnet::IpNet;
use portcullis_api::security_policy::SKIP_AUTHENTICATION_ANNOTATION;
use serde_json::{Value, json};

use super::fields::{Fields, annotation};
use super::logins::GroupsClaim;
use super::manifest::Manifest;
use super::oidc_users::OidcUsers;

pub(super) const AUTHORIZATION: &str = "/spec/authorization";
/// Records the value of `--oidc-allow`, so that a later command can read it back. The gateway ignores this annotation,
/// and enforces only the rules that were generated from it.
const USERS_ANNOTATION: &str = "portcullis.dev/oidc-allow";

/// The names of the rules that `portcullis site` writes, and may change.
const ALLOW_RULE: &str = "site-allow-list";
const NO_LOGIN_RULE: &str = "site-no-login";
const USERS_RULE: &str = "site-oidc-allow";

const CLIENT_NETWORKS: &str = "/principal/clientCIDRs";

/// The settings of a site that decide who may use it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AccessRules {
    /// The allow list. If it is empty, every address is allowed.
    pub(super) networks: Vec<IpNet>,
    /// The users whom single sign-on lets in. If it is empty, everyone who can log in is allowed.
    pub(super) users: Vec<OidcUsers>,
    /// The networks that skip the login.
    pub(super) no_login_from: Vec<IpNet>,
}

impl AccessRules {
    /// Reads the rules from the site's policy. `None` if its `authorization` was written or changed by hand.
    pub(super) fn read(policy: &Manifest) -> Option<AccessRules> {
        let mut rules = AccessRules {
            networks: Vec::new(),
            users: parse_list(policy, USERS_ANNOTATION)?,
            no_login_from: no_login_networks(policy),
        };
        if !policy.value.has(AUTHORIZATION) {
            // Without an `authorization`, the users' annotation restricts nobody. It must not be shown as a restriction.
            rules.users.clear();
            return Some(rules);
        }

        // Without users, the only `authorization` that `portcullis site` generates is one allow rule named `ALLOW_RULE`.
        if rules.users.is_empty() {
            if policy.value.at(AUTHORIZATION).text("/rules/0/name") != Some(ALLOW_RULE) {
                return None;
            }
            rules.networks = plain_allow_list(policy)?;
            return Some(rules);
        }

        // The users were read from the annotation, not from the rules. To detect a change by hand, generate the rules
        // again and compare them with those in the policy.
        rules.networks = networks_of_last_rule(policy)?;
        let is_unchanged =
            rules.authorization(GroupsClaim::for_policy(policy)) == *policy.value.at(AUTHORIZATION);
        is_unchanged.then_some(rules)
    }

    /// Writes these rules to the site's policy.
    pub(super) fn write(&self, policy: &mut Value, groups: GroupsClaim) {
        // A null value removes the field.
        policy.set_or_remove(AUTHORIZATION, self.authorization(groups));
        policy.set_or_remove(&annotation(USERS_ANNOTATION), list_annotation(&self.users));

        // Rewrite this annotation only if its networks change, so that it otherwise stays as the user spelled it.
        if self.no_login_from != no_login_networks_in(policy) {
            policy.set_or_remove(
                &annotation(SKIP_AUTHENTICATION_ANNOTATION),
                list_annotation(&self.no_login_from),
            );
        }
    }

    /// The `authorization` of a policy, which is null if everyone is allowed.
    pub(super) fn authorization(&self, groups: GroupsClaim) -> Value {
        if self.users.is_empty() {
            return allow_list(&self.networks);
        }

        // The rules for users match on the claims of a token. Clients that skip the login have no token, so they need
        // a rule of their own.
        let mut rules = Vec::new();
        let without_login = self.allowed_without_login();
        if !without_login.is_empty() {
            rules.push(allow_rule(NO_LOGIN_RULE, json!({}), &without_login));
        }
        for (users, number) in self.users.iter().zip(1..) {
            let name = format!("{USERS_RULE}-{number}");
            rules.push(allow_rule(&name, users.conditions(groups), &self.networks));
        }
        json!({"defaultAction": "Deny", "rules": rules})
    }

    /// The addresses that skip the login. If there is an allow list, they are limited to those that it allows.
    fn allowed_without_login(&self) -> Vec<IpNet> {
        if self.networks.is_empty() {
            return self.no_login_from.clone();
        }

        // Two networks either have no address in common, or one contains the other. So their intersection is either
        // empty or the smaller network.
        let mut intersection = Vec::new();
        for exempt in &self.no_login_from {
            for allowed in &self.networks {
                if allowed.contains(exempt) {
                    intersection.push(*exempt);
                } else if exempt.contains(allowed) {
                    intersection.push(*allowed);
                }
            }
        }
        intersection
    }
}

/// The `authorization` that allows only these networks. It is null for an empty list.
pub(super) fn allow_list(networks: &[IpNet]) -> Value {
    if networks.is_empty() {
        return Value::Null;
    }
    json!({"defaultAction": "Deny", "rules": [allow_rule(ALLOW_RULE, json!({}), networks)]})
}

/// The `authorization` for a path that is exempt from the site's rules. It has an explicit rule for all addresses,
/// because an empty list of rules would leave the site's rules in place.
pub(super) fn allow_everyone() -> Value {
    let rule = json!({"name": NO_LOGIN_RULE, "action": "Allow", "principal": {"clientCIDRs": ["0.0.0.0/0", "::/0"]}});
    json!({"defaultAction": "Deny", "rules": [rule]})
}

/// A rule that allows the requests that meet `conditions` and, unless `networks` is empty, come from one of them.
fn allow_rule(name: &str, conditions: Value, networks: &[IpNet]) -> Value {
    let mut rule = conditions;
    rule.set("/name", name.into());
    rule.set("/action", "Allow".into());
    rule.set_or_remove(CLIENT_NETWORKS, networks.iter().map(|network| network.trunc().to_string()).collect());
    rule
}

/// The networks of a policy's `authorization`, if that does nothing but allow them.
pub(super) fn plain_allow_list(policy: &Manifest) -> Option<Vec<IpNet>> {
    let authorization = policy.value.at(AUTHORIZATION);
    let [rule] = authorization.items("/rules") else { return None };
    let is_plain = authorization.text("/defaultAction").is_none_or(|action| action == "Deny")
        && rule.text("/action") == Some("Allow")
        && rule.keys("").all(|key| ["name", "action", "principal"].contains(&key))
        && rule.keys("/principal").eq(["clientCIDRs"]);
    if !is_plain {
        return None;
    }
    networks_of_last_rule(policy)
}

/// The allow list in generated rules. It is read from the last rule, because the first rule may be the one for clients
/// that skip the login, which has other networks. `None` if there is no rule or a network is invalid.
pub(super) fn networks_of_last_rule(policy: &Manifest) -> Option<Vec<IpNet>> {
    let rule = policy.value.at(AUTHORIZATION).items("/rules").last()?;
    rule.items(CLIENT_NETWORKS).iter().map(|network| network.as_str()?.parse().ok()).collect()
}

/// The networks to which a policy grants anything: access, or access without the login.
pub(super) fn privileged_networks(policy: &Manifest) -> Vec<IpNet> {
    let rules = policy.value.at(AUTHORIZATION).items("/rules");
    let has_user_rules =
        rules.iter().filter_map(|rule| rule.text("/name")).any(|name| name.starts_with(USERS_RULE));
    let allowed = if has_user_rules { networks_of_last_rule(policy) } else { plain_allow_list(policy) };

    let mut networks = allowed.unwrap_or_default();
    networks.extend(no_login_networks(policy));
    networks
}

/// The networks that skip the login of the site's policy.
pub(super) fn no_login_networks(policy: &Manifest) -> Vec<IpNet> {
    no_login_networks_in(&policy.value)
}

/// The networks in a policy's annotation for skipping the login. Invalid entries are left out.
fn no_login_networks_in(policy: &Value) -> Vec<IpNet> {
    let list = policy.text(&annotation(SKIP_AUTHENTICATION_ANNOTATION)).unwrap_or_default();
    list.split(',').filter_map(|entry| parse_network(entry.trim())).collect()
}

/// Parses a network in CIDR notation, or a single address.
fn parse_network(text: &str) -> Option<IpNet> {
    if let Ok(network) = text.parse() {
        return Some(network);
    }
    text.parse::<std::net::IpAddr>().ok().map(IpNet::from)
}

/// Parses an annotation whose entries are separated by commas. `None` if an entry is invalid.
fn parse_list<T: std::str::FromStr>(policy: &Manifest, name: &str) -> Option<Vec<T>> {
    let Some(text) = policy.value.text(&annotation(name)) else { return Some(Vec::new()) };
    text.split(',').map(|entry| entry.trim().parse().ok()).collect()
}

/// The value of an annotation with these entries. It is null for an empty list, which removes the annotation.
fn list_annotation<T: ToString>(entries: &[T]) -> Value {
    if entries.is_empty() { Value::Null } else { joined(entries).into() }
}

/// Joins entries with commas, which is the form that options accept and that `portcullis site list` shows.
pub(super) fn joined<T: ToString>(entries: &[T]) -> String {
    entries.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
