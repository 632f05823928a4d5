//! Distinguishes the objects that `init` and `site` write from those that the user wrote.
//!
//! No marker records that, so an object counts as generated only if its file, its name and its fields all fit.

use super::access::has_only_own_fields;
use super::fields::Fields;
use super::listener_certificate::SHARED_PREFIX;
use super::manifest::{GATEWAY, HTTP_ROUTE, Manifest, RULES, SECRET, SECURITY_POLICY, TRAFFIC_POLICY};
use super::path_policies::has_further_settings;
use super::path_rules::originals;
use super::path_settings::PathAccess;
use super::rules::only_prefix;
use crate::init::manifests::{FIRST_APP_NAME, FIRST_REDIRECT_NAME};

/// The files with generated objects, besides those of Secrets.
const FILES: [&str; 4] = ["gateway.yaml", "app.yaml", "certificate.yaml", "acme-ca.yaml"];
/// The fields of a BackendTrafficPolicy that `site` writes.
const TRAFFIC_FIELDS: [&str; 6] =
    ["compressor", "faultInjection", "healthCheck", "rateLimit", "responseOverride", "retry"];

/// Whether `init` or `site` wrote all of an object, for the site whose Gateway has this name.
pub(super) fn is_generated(object: &Manifest, site_name: &str) -> bool {
    is_in_generated_file(object) && has_generated_name(object, site_name) && has_only_generated_fields(object)
}

fn is_in_generated_file(object: &Manifest) -> bool {
    let file = object.file.file_name().unwrap_or_default().to_string_lossy();
    let is_own_secret_file = object.id.kind == SECRET && file == format!("{}.secret.yaml", object.id.name);
    is_own_secret_file || FILES.contains(&&*file)
}

/// Whether an object has a kind and a name that `init` or `site` would give it.
fn has_generated_name(object: &Manifest, site_name: &str) -> bool {
    let name = object.id.name.as_str();
    if object.id.kind == HTTP_ROUTE {
        let suffix = name.strip_prefix(site_name);
        return matches!(suffix, Some("" | "-redirect" | "-www"))
            || [FIRST_APP_NAME, FIRST_REDIRECT_NAME].contains(&name);
    }

    let kinds = [GATEWAY, SECURITY_POLICY, TRAFFIC_POLICY, SECRET];
    let referents = ["Backend", "ConfigMap", "EndpointSlice", "HTTPRouteFilter", "Service"];
    let is_known_kind = kinds.iter().chain(&referents).any(|kind| *kind == object.id.kind);
    let prefixes = [site_name, FIRST_APP_NAME, "acme-", SHARED_PREFIX];
    is_known_kind && prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a route or policy has nothing that the user added. Objects of other kinds are not examined.
fn has_only_generated_fields(object: &Manifest) -> bool {
    match object.id.kind.as_str() {
        HTTP_ROUTE => object.value.has(RULES) && originals(object).all(|rule| only_prefix(rule).is_some()),
        SECURITY_POLICY => match PathAccess::read(object) {
            Some(access) => !has_further_settings(object, &access),
            None => object.id.name.contains("-access") && has_only_own_fields(object),
        },
        TRAFFIC_POLICY => {
            object.id.name.contains("-traffic")
                && object.settings().all(|field| TRAFFIC_FIELDS.contains(&field))
        }
        _ => true,
    }
}
