//! The headers of the applications' responses. Every rule with a backend has the same filter for them.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::applications::find_rule;
use super::fields::Fields;
use super::manifest::RULES;
use super::redirect;
use super::rules::{BACKENDS, FILTERS, HeaderFilter, rules_mut};
use super::scope::Scope;
use super::settings::SitePath;

/// Those that suit nearly every application. HSTS leaves out subdomains, which may have no HTTPS.
const SECURITY_HEADERS: [(&str, &str); 4] = [
    ("Strict-Transport-Security", "max-age=31536000"),
    ("X-Content-Type-Options", "nosniff"),
    ("X-Frame-Options", "SAMEORIGIN"),
    ("Referrer-Policy", "strict-origin-when-cross-origin"),
];

const LISTS: [&str; 3] = ["/set", "/add", "/remove"];

/// The `responseHeaderModifier` of the rule for `/`.
pub(super) fn site_modifier(site: &Scope<'_>) -> Value {
    let Some((route, index)) = find_rule(site, &SitePath::ROOT) else { return Value::Null };
    HeaderFilter::RESPONSE.of(route.value.at(&format!("{RULES}/{index}"))).clone()
}

fn update(site: &mut Scope<'_>, change: impl Fn(&mut Value)) -> Result<(), FatalError> {
    let redirect = redirect::filter(site);
    let is_of_site = |rule: &Value| {
        !rule.items(BACKENDS).is_empty()
            || redirect.as_ref().is_some_and(|filter| rule.items(FILTERS).contains(filter))
    };

    for route in site.serving_routes() {
        site.update(&route.id, |route| {
            for rule in rules_mut(route).filter(|rule| is_of_site(rule)) {
                HeaderFilter::RESPONSE.update(rule, &change);
            }
        })?;
    }
    Ok(())
}

fn is_for(entry: &Value, name: &str) -> bool {
    entry.text("/name").or(entry.as_str()).is_some_and(|own| own.eq_ignore_ascii_case(name))
}

/// Whether a modifier sets, adds or removes a header.
pub(super) fn mentions(modifier: &Value, name: &str) -> bool {
    LISTS.iter().flat_map(|list| modifier.items(list)).any(|entry| is_for(entry, name))
}

fn forget(modifier: &mut Value, name: &str) {
    for list in LISTS {
        modifier.remove_items(list, |entry| is_for(entry, name));
    }
}

fn entry((name, value): (&str, &str)) -> Value {
    json!({"name": name, "value": value})
}

/// Replaces a header, or removes it if the value is empty.
pub(super) fn set(site: &mut Scope<'_>, name: &str, value: &str) -> Result<(), FatalError> {
    let (list, wanted) =
        if value.is_empty() { ("/remove", name.into()) } else { ("/set", entry((name, value))) };
    update(site, |modifier| {
        if !modifier.items(list).contains(&wanted) {
            forget(modifier, name);
            modifier.push(list, wanted.clone());
        }
    })
}

pub(super) fn unset(site: &mut Scope<'_>, name: &str) -> Result<(), FatalError> {
    if !mentions(&site_modifier(site), name) {
        site.note_absent(&format!("header {name}"));
    }
    update(site, |modifier| forget(modifier, name))
}

/// The user's own value for any of them stays.
pub(super) fn set_security(site: &mut Scope<'_>) -> Result<(), FatalError> {
    update(site, |modifier| {
        for (name, value) in SECURITY_HEADERS {
            if !mentions(modifier, name) {
                modifier.push("/set", entry((name, value)));
            }
        }
    })
}

pub(super) fn unset_security(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let usual = SECURITY_HEADERS.map(entry);
    update(site, |modifier| modifier.remove_items("/set", |entry| usual.contains(entry)))
}
