//! Turns maintenance mode on and off for a site (a Gateway with its routes).
//!
//! In maintenance mode, the site's BackendTrafficPolicy aborts every request with 503 by fault injection, and replaces
//! that response's body with a page. The routes are not touched, so their passwords and other settings are still in
//! place when the mode ends.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::fields::Fields;
use super::manifest::{CONFIG_MAP, Manifest, TRAFFIC_POLICY};
use super::scope::Scope;
use super::{access, traffic};

const ABORT: &str = "/spec/faultInjection/abort";
const OVERRIDES: &str = "/spec/responseOverride";
const PAGE_NAME: &str = "/response/body/valueRef/name";

const DEFAULT_PAGE: &str = "<!doctype html><html lang=en><meta name=viewport content='width=device-width'>\
    <title>Maintenance</title><body style='font-family:system-ui;text-align:center;margin:20vh 1em'>\
    <h1>Down for maintenance</h1><p>Please try again later.\n";

/// The fault injection that responds to every request with 503.
fn abort_with_503() -> Value {
    json!({"httpStatus": 503, "percentage": 100})
}

/// The entry of `responseOverride` that gives each 503 the page in the ConfigMap `name`.
fn page_override(name: &str) -> Value {
    let body = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": CONFIG_MAP, "name": name}});
    json!({
        "match": {"statusCodes": [{"type": "Value", "value": 503}]},
        "response": {"contentType": "text/html; charset=utf-8", "body": body},
    })
}

/// The entry of `responseOverride` with the maintenance page. `None` unless the policy is in maintenance mode, exactly
/// as `set` writes it.
pub(super) fn page_of(policy: &Manifest) -> Option<&Value> {
    if *policy.value.at(ABORT) != abort_with_503() {
        return None;
    }
    let mut entries = policy.value.items(OVERRIDES).iter();
    entries.find(|entry| entry.text(PAGE_NAME).is_some_and(|name| **entry == page_override(name)))
}

/// Starts maintenance mode with the page `html`, or with a built-in one. If the mode is on, only the page changes.
pub(super) fn set(site: &mut Scope<'_>, html: Option<&str>) -> Result<(), FatalError> {
    if html.is_some_and(|html| html.contains("PRIVATE KEY-----")) {
        return Err(FatalError::usage("the maintenance page is public, and this file has a private key")
            .hint("name an HTML file, or none for the built-in page"));
    }

    // The body is an Envoy format string, in which `%` begins a variable such as `%REQ(...)%`. `%%` is a literal `%`.
    let data = json!({"response.body": html.unwrap_or(DEFAULT_PAGE).replace('%', "%%")});

    // If a policy already aborts requests because maintenance mode is on, only the page has to be replaced. Any other
    // fault injection is the user's, and makes the command fail.
    if let Some(policy) = site.gateway_policies(TRAFFIC_POLICY).iter().find(|policy| policy.value.has(ABORT))
    {
        let name = page_of(policy).and_then(|entry| entry.text(PAGE_NAME));
        let name = name.ok_or_else(|| access::handwritten(policy, "a fault injection"))?;
        return site.folder.update(&site.id.sibling(CONFIG_MAP, name), |page| page.set("/data", data));
    }

    let name = site.folder.free_name(&[CONFIG_MAP], &format!("{}-maintenance", site.id.name));
    let mut page = site.id.sibling(CONFIG_MAP, &name).to_object("v1");
    page.set("/data", data);
    let file = site.gateway().file.clone();
    site.folder.add(&file, "The maintenance page.", &page)?;

    traffic::set(site, ABORT, |policy| {
        // The page goes before the user's own entries, since the first one that matches is used.
        let entries = [&[page_override(&name)], policy.items(OVERRIDES)].concat();
        policy.set(OVERRIDES, entries.into());
        policy.set(ABORT, abort_with_503());
    })
}

/// Ends maintenance mode. Fails if the site has a fault injection that the user wrote.
pub(super) fn unset(site: &mut Scope<'_>) -> Result<(), FatalError> {
    for policy in site.gateway_policies(TRAFFIC_POLICY).iter().filter(|policy| policy.value.has(ABORT)) {
        let page = page_of(policy).ok_or_else(|| access::handwritten(policy, "a fault injection"))?;
        site.update(&policy.id, |policy| policy.remove_items(OVERRIDES, |entry| entry == page))?;
        access::unset_fields(site, &policy.id, &[ABORT])?;
    }
    Ok(())
}
