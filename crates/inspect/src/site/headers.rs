//! Sets and removes response headers for a whole site (a Gateway with its routes).
//!
//! The Gateway API has header filters only on route rules. So the same ResponseHeaderModifier is kept in every rule that
//! has a backend.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::applications::find_rule;
use super::fields::Fields;
use super::manifest::RULES;
use super::redirect;
use super::rules::{BACKENDS, FILTERS, HeaderFilter, rules_mut};
use super::scope::Scope;
use super::settings::SitePath;

/// The security headers that suit nearly every application. HSTS leaves out subdomains, which may have no HTTPS.
const SECURITY_HEADERS: [(&str, &str); 4] = [
    ("Strict-Transport-Security", "max-age=31536000"),
    ("X-Content-Type-Options", "nosniff"),
    ("X-Frame-Options", "SAMEORIGIN"),
    ("Referrer-Policy", "strict-origin-when-cross-origin"),
];

/// The lists of a header modifier.
const LISTS: [&str; 3] = ["/set", "/add", "/remove"];

/// The site's response headers. They are read from the `responseHeaderModifier` of the rule for `/`.
pub(super) fn site_modifier(site: &Scope<'_>) -> Value {
    let Some((route, index)) = find_rule(site, &SitePath::ROOT) else { return Value::Null };
    HeaderFilter::RESPONSE.modifier(route.value.at(&format!("{RULES}/{index}"))).clone()
}

/// Applies `change` to the response header modifier of each rule that has a backend. A rule with the redirect of
/// `--redirect-to` counts too, since that redirect takes the place of an application.
fn update(site: &mut Scope<'_>, change: impl Fn(&mut Value)) -> Result<(), FatalError> {
    let redirect = redirect::filter(site);
    let gets_site_headers = |rule: &Value| {
        let is_site_redirect = redirect.as_ref().is_some_and(|filter| rule.items(FILTERS).contains(filter));
        is_site_redirect || !rule.items(BACKENDS).is_empty()
    };

    for route in site.serving_routes() {
        site.update(&route.id, |route| {
            for rule in rules_mut(route).filter(|rule| gets_site_headers(rule)) {
                HeaderFilter::RESPONSE.update(rule, &change);
            }
        })?;
    }
    Ok(())
}

/// Whether an entry of a modifier concerns the header `name`. An entry of `remove` is only a name.
fn is_for(entry: &Value, name: &str) -> bool {
    let entry_name = entry.text("/name").or(entry.as_str());
    entry_name.is_some_and(|entry_name| entry_name.eq_ignore_ascii_case(name))
}

/// Whether a modifier sets, adds or removes a header.
pub(super) fn mentions(modifier: &Value, name: &str) -> bool {
    LISTS.iter().flat_map(|list| modifier.items(list)).any(|entry| is_for(entry, name))
}

/// Removes every entry for a header from a modifier.
fn remove_entries(modifier: &mut Value, name: &str) {
    for list in LISTS {
        modifier.remove_items(list, |entry| is_for(entry, name));
    }
}

/// An entry of a modifier's `set`.
fn entry((name, value): (&str, &str)) -> Value {
    json!({"name": name, "value": value})
}

/// Makes responses have a header with this value, or lack the header if the value is empty.
pub(super) fn set(site: &mut Scope<'_>, name: &str, value: &str) -> Result<(), FatalError> {
    let (list, new_entry) =
        if value.is_empty() { ("/remove", name.into()) } else { ("/set", entry((name, value))) };
    update(site, |modifier| {
        if !modifier.items(list).contains(&new_entry) {
            remove_entries(modifier, name);
            modifier.push(list, new_entry.clone());
        }
    })
}

/// Makes responses keep a header as the application sent it.
pub(super) fn unset(site: &mut Scope<'_>, name: &str) -> Result<(), FatalError> {
    if !mentions(&site_modifier(site), name) {
        site.note_absent(&format!("header {name}"));
    }
    update(site, |modifier| remove_entries(modifier, name))
}

/// Sets `SECURITY_HEADERS`, except those for which the user has a setting already.
pub(super) fn set_security(site: &mut Scope<'_>) -> Result<(), FatalError> {
    update(site, |modifier| {
        for (name, value) in SECURITY_HEADERS {
            if !mentions(modifier, name) {
                modifier.push("/set", entry((name, value)));
            }
        }
    })
}

/// Stops setting `SECURITY_HEADERS`. A header to which the user has given another value stays.
pub(super) fn unset_security(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let security_entries = SECURITY_HEADERS.map(entry);
    update(site, |modifier| modifier.remove_items("/set", |entry| security_entries.contains(entry)))
}
