//! Implements `portcullis site --policy FILE`, which adds settings that have no option of their own to a site (a
//! Gateway with its routes).
//!
//! The file has a SecurityPolicy or a BackendTrafficPolicy. Its fields are copied into the site's existing policy of
//! that kind. If the file's policy were added as a separate object, one of the two would replace the other on some
//! paths.

use std::path::Path;

use portcullis_controller_core::FatalError;
use portcullis_model::ProtectionCategory;

use super::fields::Fields;
use super::file::File;
use super::manifest::{Manifest, ObjectId, SECURITY_POLICY, TRAFFIC_POLICY};
use super::scope::Scope;
use super::{access, traffic};

/// The policies in `text`, which was read from `file`.
///
/// Fails if the folder serves that file already, or if it is invalid or has other kinds of objects.
fn read(site: &Scope<'_>, file: &Path, text: &str) -> Result<Vec<Manifest>, FatalError> {
    if let Ok(real_path) = file.canonicalize()
        && site
            .folder
            .files
            .iter()
            .any(|served| served.path.canonicalize().is_ok_and(|path| path == real_path))
    {
        return Err(FatalError::usage(format!("{} is served already", file.display()))
            .hint("move it out of the folder"));
    }

    // Validate the file now. An error would be found after the fields are copied too, but could then not name this file.
    let loaded = portcullis_files::read(file, text.as_bytes());
    if let Some(error) = loaded.diagnostics.iter().find(|diagnostic| diagnostic.is_error()) {
        let message = format!("{} has an error: {}: {}", file.display(), error.path, error.message);
        return Err(FatalError::new(message).hint("correct that field, and run the command again"));
    }

    let policies: Vec<Manifest> = File::existing(file, text.into()).manifests().cloned().collect();
    let has_other_kind =
        policies.iter().any(|object| ![SECURITY_POLICY, TRAFFIC_POLICY].contains(&object.id.kind.as_str()));
    if policies.is_empty() || has_other_kind {
        return Err(FatalError::usage(format!(
            "{} must have only a SecurityPolicy or a BackendTrafficPolicy",
            file.display()
        ))
        .hint("save other objects in the site's directory"));
    }
    Ok(policies)
}

/// The site's policy that already has `field`, with the same value as the user's `policy`. `None` if the site lacks
/// that field.
///
/// Fails if the site has another value for the field. `--policy` never overwrites or removes a value that is not in its
/// file.
fn site_policy_with(
    site: &Scope<'_>,
    policy: &Manifest,
    field: &str,
) -> Result<Option<Manifest>, FatalError> {
    let pointer = format!("/spec/{field}");
    let mut site_policies = site.gateway_policies(&policy.id.kind).into_iter();
    let Some(existing) = site_policies.find(|existing| existing.value.has(&pointer)) else { return Ok(None) };

    if existing.value.at(&pointer) != policy.value.at(&pointer) {
        return Err(existing
            .obstacle(format!("has another {field}"))
            .hint("remove that with `site unset`, or edit it in its file"));
    }
    Ok(Some(existing))
}

/// Copies each setting of the policies in `text` to the site's policy of the same kind.
pub(super) fn set(site: &mut Scope<'_>, file: &Path, text: &str) -> Result<(), FatalError> {
    for policy in read(site, file, text)? {
        for field in policy.settings() {
            // This fails if the site has another value for the field.
            site_policy_with(site, &policy, field)?;

            let pointer = format!("/spec/{field}");
            let value = policy.value.at(&pointer).clone();
            if policy.id.kind == TRAFFIC_POLICY {
                traffic::set(site, &pointer, |site_policy| site_policy.set(&pointer, value))?;
            } else {
                let id = access::site_policy(site)?;
                site.update(&id, |site_policy| site_policy.set(&pointer, value))?;
                access::extend_to_routes(site, &id, field)?;
            }
        }
    }
    Ok(())
}

/// Removes each setting of the policies in `text` from the site.
///
/// Returns the categories of protection, such as authentication, that these settings may have provided. The caller
/// refuses a change that loses any other category.
pub(super) fn unset(
    site: &mut Scope<'_>,
    file: &Path,
    text: &str,
) -> Result<Vec<ProtectionCategory>, FatalError> {
    let mut removed = Vec::new();
    for policy in read(site, file, text)? {
        for field in policy.settings() {
            let Some(existing) = site_policy_with(site, &policy, field)? else {
                site.note_absent(field);
                continue;
            };
            access::unset_fields(site, &existing.id, &[&format!("/spec/{field}")])?;
            removed.extend_from_slice(protections_of(field));
        }
    }
    Ok(removed)
}

/// The categories of protection that a field of a policy may give.
fn protections_of(field: &str) -> &'static [ProtectionCategory] {
    match field {
        "apiKeyAuth" | "basicAuth" | "extAuth" | "jwt" | "oidc" => &[ProtectionCategory::Authentication],
        "authorization" => &[ProtectionCategory::Authorization, ProtectionCategory::DenialByDefault],
        "csrf" => &[ProtectionCategory::CsrfCheck],
        "rateLimit" => &[ProtectionCategory::RateLimit],
        "requestBuffer" => &[ProtectionCategory::BodyLimit],
        _ => &[],
    }
}

/// The objects that the policies in `text` refer to, such as Secrets. The user has written these objects, so they must
/// not be deleted as unused when the settings are removed.
pub(super) fn referents(file: &Path, text: &str) -> Vec<ObjectId> {
    File::existing(file, text.into()).manifests().flat_map(super::removal::referents_of).collect()
}
