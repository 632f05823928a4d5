//! The maintenance page: the site's BackendTrafficPolicy aborts every request with 503, and replaces that response's body.
//! No route changes, so all protections are in place when it ends.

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

fn abort() -> Value {
    json!({"httpStatus": 503, "percentage": 100})
}

fn page_override(name: &str) -> Value {
    let body = json!({"type": "ValueRef", "valueRef": {"group": "", "kind": CONFIG_MAP, "name": name}});
    json!({
        "match": {"statusCodes": [{"type": "Value", "value": 503}]},
        "response": {"contentType": "text/html; charset=utf-8", "body": body},
    })
}

/// The entry of `responseOverride` with the page, while a policy serves it.
pub(super) fn page_of(policy: &Manifest) -> Option<&Value> {
    let is_own = |entry: &&Value| entry.text(PAGE_NAME).is_some_and(|name| **entry == page_override(name));
    policy.value.items(OVERRIDES).iter().find(is_own).filter(|_| *policy.value.at(ABORT) == abort())
}

pub(super) fn set(site: &mut Scope<'_>, html: Option<&str>) -> Result<(), FatalError> {
    if html.is_some_and(|html| html.contains("PRIVATE KEY-----")) {
        return Err(FatalError::usage("the maintenance page is public, and this file has a private key")
            .hint("name an HTML file, or none for the built-in page"));
    }
    // A single percent sign would begin a command operator.
    let data = json!({"response.body": html.unwrap_or(DEFAULT_PAGE).replace('%', "%%")});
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
        // The first entry that matches is used.
        let entries = [&[page_override(&name)], policy.items(OVERRIDES)].concat();
        policy.set(OVERRIDES, entries.into());
        policy.set(ABORT, abort());
    })
}

pub(super) fn unset(site: &mut Scope<'_>) -> Result<(), FatalError> {
    for policy in site.gateway_policies(TRAFFIC_POLICY).iter().filter(|policy| policy.value.has(ABORT)) {
        let page = page_of(policy).ok_or_else(|| access::handwritten(policy, "a fault injection"))?;
        site.update(&policy.id, |policy| policy.remove_items(OVERRIDES, |entry| entry == page))?;
        access::unset_fields(site, &policy.id, &[ABORT])?;
    }
    Ok(())
}
