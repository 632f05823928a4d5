//! Describes each filter that comes from a SecurityPolicy in one line, for the list of filters in a trace. These lines
//! are only summaries: the full settings are shown with the route's effective policy.

pub(super) fn csrf(filter: &portcullis_model::CsrfProtection) -> String {
    let additional = filter.additional_origins.iter().map(portcullis_model::OriginGlob::as_str);
    let hosts = ["the request's host"].into_iter().chain(additional).collect::<Vec<_>>().join(", ");
    let shadow_percent = filter.shadow_share.percent();
    let shadow = if shadow_percent > 0.0 {
        format!("; {shadow_percent} % pass in shadow mode")
    } else {
        String::new()
    };
    format!("requires mutating requests to come from {hosts}{shadow}")
}

pub(super) fn api_key_auth(filter: &portcullis_model::ApiKeyAuthentication) -> String {
    use portcullis_model::ApiKeySource::{Cookie, Header, Query};
    let sources = filter.sources.iter().map(|source| match source {
        Header(name) => format!("header {}", name.as_str()),
        Query(name) => format!("query parameter {name}"),
        Cookie(name) => format!("cookie {name}"),
    });
    format!("requires an API key in {}", sources.collect::<Vec<_>>().join(" or "))
}

pub(super) fn basic_auth(filter: &portcullis_model::BasicAuthentication) -> String {
    format!("requires a user name and password from {}", filter.secret)
}

pub(super) fn oidc(filter: &portcullis_model::OidcAuthentication) -> String {
    let portcullis_model::OidcAuthentication { client_id, callback_path, logout_path, .. } = filter;
    let exception = if filter.pass_through.is_empty() { "" } else { ", unless the request has a JWT" };
    format!(
        "requires a login as client {client_id}{exception}; responds to {callback_path} and {logout_path} itself"
    )
}

pub(super) fn jwt(filter: &portcullis_model::JwtAuthentication) -> String {
    use portcullis_model::JwtRequirement;
    let action = match filter.requirement {
        JwtRequirement::Required => "requires a JSON Web Token",
        JwtRequirement::Optional => "allows no token, or a valid JSON Web Token",
        JwtRequirement::FailOpen => "rejects nothing, but reads a valid JSON Web Token",
    };
    let providers: Vec<&str> = filter.providers.iter().map(|provider| &*provider.name).collect();
    let rematch = if filter.recomputes_route() { ", then matches rules again" } else { "" };
    format!("{action} of {}{rematch}", providers.join(" or "))
}

pub(super) fn authorization(filter: &portcullis_model::AuthorizationRules) -> String {
    let rules: Vec<_> =
        filter.rules.iter().map(|rule| format!("{} {}", rule.name, verb(rule.action))).collect();
    let default = verb(filter.default_action);
    if rules.is_empty() {
        return format!("{default} every client");
    }
    format!("authorizes by the first rule that matches ({}), and otherwise {default}", rules.join(", "))
}

pub(super) fn verb(action: portcullis_model::AuthorizationAction) -> &'static str {
    if action == portcullis_model::AuthorizationAction::Allow { "allows" } else { "denies" }
}
