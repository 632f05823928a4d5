//! Authorization rules in one form, whether they come from a policy or from annotations.

use portcullis_model::{AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks};

/// The same decisions without the rules' names, and without the rules that make no difference.
pub(crate) fn normalized(written: &AuthorizationRules) -> AuthorizationRules {
    let default_action = default_action(written);
    let normalized = |rule: &AuthorizationRule| AuthorizationRule {
        name: "".into(),
        client_networks: rule.client_networks.clone().filter(|networks| !is_everyone(networks)),
        ..rule.clone()
    };
    let mut rules: Vec<_> =
        written.rules.iter().take_while(|rule| !matches_all(rule)).map(normalized).collect();
    rules.truncate(rules.iter().rposition(|rule| rule.action != default_action).map_or(0, |last| last + 1));
    AuthorizationRules { rules, default_action, geo_ip: written.geo_ip.clone() }
}

/// A rule without conditions takes the place of the default action.
pub(super) fn default_action(written: &AuthorizationRules) -> AuthorizationAction {
    written.rules.iter().find(|rule| matches_all(rule)).map_or(written.default_action, |rule| rule.action)
}

/// A rule's conditions other than its networks and methods, as a rule that has nothing else.
pub(crate) fn other_conditions(rule: &AuthorizationRule) -> Option<AuthorizationRule> {
    let conditions = AuthorizationRule {
        locations: rule.locations.clone(),
        jwt: rule.jwt.clone(),
        headers: rule.headers.clone(),
        header_pattern: rule.header_pattern.clone(),
        path: rule.path.clone(),
        cel: rule.cel.clone(),
        name: "".into(),
        action: AuthorizationAction::default(),
        client_networks: None,
        methods: Vec::new(),
    };
    (conditions != AuthorizationRule::default()).then_some(conditions)
}

fn matches_all(rule: &AuthorizationRule) -> bool {
    rule.client_networks.as_ref().is_none_or(is_everyone)
        && rule.methods.is_empty()
        && other_conditions(rule).is_none()
}

fn is_everyone(networks: &ClientNetworks) -> bool {
    matches!(networks.as_slice(), [ipv4, ipv6] if ipv4.prefix_len() == 0 && ipv6.prefix_len() == 0)
}

pub(super) fn describe(rules: &AuthorizationRules) -> String {
    let verb = |action| if action == AuthorizationAction::Allow { "allows" } else { "denies" };
    let rule = |rule: &AuthorizationRule| {
        let networks =
            rule.client_networks.iter().flat_map(ClientNetworks::as_slice).map(ToString::to_string);
        let others = other_conditions(rule).and_then(|others| {
            let serde_json::Value::Object(mut fields) = serde_json::to_value(others).ok()? else {
                return None;
            };
            fields.retain(|name, _| !matches!(name.as_str(), "name" | "action"));
            // These may hold secrets.
            for (_, value) in fields.iter_mut().filter(|(name, _)| matches!(name.as_str(), "cel" | "headers"))
            {
                *value = "[redacted]".into();
            }
            serde_json::to_string(&fields).ok()
        });
        let conditions =
            [Vec::from_iter(networks).join(", "), rule.methods.join(", "), others.unwrap_or_default()];
        let conditions: Vec<_> = conditions.into_iter().filter(|text| !text.is_empty()).collect();
        format!("{} {}; ", verb(rule.action), conditions.join(" with "))
    };
    format!("{}{} all others", rules.rules.iter().map(rule).collect::<String>(), verb(rules.default_action))
}
