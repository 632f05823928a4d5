//! Describes the filters that come from SecurityPolicies. The effective policy lists their settings in full.

pub(super) fn csrf(_filter: &portcullis_model::CsrfProtection) -> String {
    "rejects mutating requests from other origins".to_owned()
}

pub(super) fn api_key_auth(_filter: &portcullis_model::ApiKeyAuthentication) -> String {
    "requires an API key".to_owned()
}

pub(super) fn basic_auth(_filter: &portcullis_model::BasicAuthentication) -> String {
    "requires a user name and password".to_owned()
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
    let verb =
        |action| if action == portcullis_model::AuthorizationAction::Allow { "allows" } else { "denies" };
    let rules: Vec<_> =
        filter.rules.iter().map(|rule| format!("{} {}", rule.name, verb(rule.action))).collect();
    let default = verb(filter.default_action);
    if rules.is_empty() {
        return format!("{default} every client");
    }
    format!("authorizes by the first rule that matches ({}), and otherwise {default}", rules.join(", "))
}
