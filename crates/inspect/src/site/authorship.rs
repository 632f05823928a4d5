//! Distinguishes the objects that `portcullis init` and `portcullis site` generate from those that the user wrote, so
//! that removing a site does not delete the user's work unnoticed.
//!
//! Generated objects carry no label that says so. An object counts as generated only if its file, its name and its fields
//! are all ones that these commands would write.

use super::access::has_only_own_fields;
use super::fields::Fields;
use super::listener_certificate::SHARED_PREFIX;
use super::manifest::{GATEWAY, HTTP_ROUTE, Manifest, RULES, SECRET, SECURITY_POLICY, TRAFFIC_POLICY};
use super::path_policies::has_further_settings;
use super::path_rules::originals;
use super::path_settings::PathAccess;
use super::rules::only_prefix;
use crate::init::manifests::{FIRST_APP_NAME, FIRST_REDIRECT_NAME};

/// The files with generated objects. A generated Secret may also be in a file `<name>.secret.yaml`.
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

        // The first site of a folder uses fixed names. Each later site names its routes after itself.
        return matches!(suffix, Some("" | "-redirect" | "-www"))
            || [FIRST_APP_NAME, FIRST_REDIRECT_NAME].contains(&name);
    }

    let kinds = [GATEWAY, SECURITY_POLICY, TRAFFIC_POLICY, SECRET];
    let referenced_kinds = ["Backend", "ConfigMap", "EndpointSlice", "HTTPRouteFilter", "Service"];
    let is_known_kind = kinds.iter().chain(&referenced_kinds).any(|kind| *kind == object.id.kind);

    // Certificates and ACME settings that several sites share are not named after a site.
    let prefixes = [site_name, FIRST_APP_NAME, "acme-", SHARED_PREFIX];
    is_known_kind && prefixes.iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a route or policy has nothing that the user added. Objects of other kinds are not examined.
fn has_only_generated_fields(object: &Manifest) -> bool {
    match object.id.kind.as_str() {
        // Generated rules match one path prefix. `originals` skips the copies of rules that protect a path.
        HTTP_ROUTE => object.value.has(RULES) && originals(object).all(|rule| only_prefix(rule).is_some()),
        // `PathAccess` recognizes the policy of a single path. Otherwise this can only be the policy of the whole site.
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
