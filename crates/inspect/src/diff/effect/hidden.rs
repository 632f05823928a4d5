//! The settings that explanations leave out because they may hold credentials or code.

use std::collections::BTreeSet;

use portcullis_model::{
    Action, ContextValue, ExternalAuth, Filter, HeaderName, JwksSource, JwtProvider, Rule,
};

/// A setting that can be named, but not shown.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HiddenSetting {
    pub(crate) name: &'static str,
    pub(crate) is_in_secret: bool,
}

/// The settings in which two rules differ although their explanations may not. Those that a Secret or ConfigMap can hold count
/// only with `has_real_secrets`.
pub(crate) fn hidden_differences(old: &Rule, new: &Rule, has_real_secrets: bool) -> BTreeSet<HiddenSetting> {
    let mut found = BTreeSet::new();
    let mut unpaired: Vec<&Filter> = new.filters.iter().collect();
    // Filters of one kind, such as several scripts, are paired in order.
    for old in &old.filters {
        let Some(index) = unpaired.iter().position(|new| new.kind() == old.kind()) else { continue };
        let is_in_secret = matches!(old, Filter::BasicAuth(_) | Filter::ApiKeyAuth(_));
        let name = difference(old, unpaired.remove(index), has_real_secrets);
        found.extend(name.map(|name| HiddenSetting { name, is_in_secret }));
    }
    if matches!((&old.action, &new.action), (Action::Respond(old), Action::Respond(new)) if old != new) {
        found.insert(HiddenSetting { name: "the direct response", is_in_secret: false });
    }
    found
}

fn difference(old: &Filter, new: &Filter, has_real_secrets: bool) -> Option<&'static str> {
    match (old, new) {
        (Filter::BasicAuth(old), Filter::BasicAuth(new)) if has_real_secrets => {
            (old.users != new.users).then_some("the users or their passwords")
        }
        (Filter::ApiKeyAuth(old), Filter::ApiKeyAuth(new)) if has_real_secrets => {
            (old.keys != new.keys).then_some("the API keys")
        }
        (Filter::Authorization(old), Filter::Authorization(new)) => {
            let [old, new] = [old, new].map(|all| {
                let conditions = all.rules.iter().map(|rule| (&rule.headers, &rule.cel));
                conditions.filter(|(headers, cel)| !headers.is_empty() || cel.is_some()).collect::<Vec<_>>()
            });
            (old != new).then_some("the headers or expressions of authorization rules")
        }
        (Filter::Lua(old), Filter::Lua(new)) if has_real_secrets => {
            ((&old.source, &old.context) != (&new.source, &new.context)).then_some("the Lua script")
        }
        (Filter::Wasm(old), Filter::Wasm(new)) => {
            (old.config != new.config).then_some("the configuration of a Wasm module")
        }
        (Filter::DynamicModule(old), Filter::DynamicModule(new)) => {
            (old.config != new.config).then_some("the configuration of a dynamic module")
        }
        (Filter::Jwt(old), Filter::Jwt(new)) if has_real_secrets => {
            let differs = |(old, new): (&JwtProvider, &JwtProvider)| match (&old.jwks, &new.jwks) {
                (JwksSource::Local(old), JwksSource::Local(new)) => old != new,
                (JwksSource::Remote(old), JwksSource::Remote(new)) => {
                    (&old.authority, &old.target) != (&new.authority, &new.target)
                }
                _ => false,
            };
            old.providers
                .iter()
                .zip(&new.providers)
                .any(differs)
                .then_some("the keys of a JWT provider, or their URL")
        }
        (Filter::Auth(old), Filter::Auth(new)) if filters_copy_other_headers(old, new) => {
            Some("the allowedResponseHeaders of ExternalAuth")
        }
        (Filter::Auth(old), Filter::Auth(new)) if has_real_secrets => context_texts(old)
            .ne(context_texts(new))
            .then_some("the context extensions of external authorization"),
        (Filter::Directives(old), Filter::Directives(new)) => (old != new).then_some("the directives"),
        _ => None,
    }
}

/// A policy's list is among its fields, which explanations show.
fn filters_copy_other_headers(old: &ExternalAuth, new: &ExternalAuth) -> bool {
    old.options.is_none() && new.options.is_none() && copied_headers(old) != copied_headers(new)
}

fn copied_headers(auth: &ExternalAuth) -> BTreeSet<&str> {
    auth.listed_response_headers().iter().map(HeaderName::as_str).collect()
}

/// Without the values from Secrets, which carry the Secret's name and so would differ after a renaming.
fn context_texts(auth: &ExternalAuth) -> impl Iterator<Item = &ContextValue> {
    let values = auth.options.iter().flat_map(|options| options.context_extensions.values());
    values.filter(|value| matches!(value, ContextValue::Text(_)))
}
