//! Adds the settings of the user's policies to the site's own. As separate objects, one would replace the other on some paths.

use std::path::Path;

use portcullis_controller_core::FatalError;
use portcullis_model::ProtectionCategory;

use super::fields::Fields;
use super::file::File;
use super::manifest::{Manifest, ObjectId, SECURITY_POLICY, TRAFFIC_POLICY};
use super::scope::Scope;
use super::{access, traffic};

fn read(site: &Scope<'_>, file: &Path, text: &str) -> Result<Vec<Manifest>, FatalError> {
    let real_path = file.canonicalize().ok();
    if real_path.is_some()
        && site.folder.files.iter().any(|known| known.path.canonicalize().ok() == real_path)
    {
        return Err(FatalError::usage(format!("{} is served already", file.display()))
            .hint("move it out of the folder"));
    }
    // Admission would reject an unknown field later too, but without its file.
    if let Some(error) =
        portcullis_files::read(file, text.as_bytes()).diagnostics.iter().find(|found| found.is_error())
    {
        return Err(FatalError::new(format!(
            "{} has an error: {}: {}",
            file.display(),
            error.path,
            error.message
        ))
        .hint("correct that field, and run the command again"));
    }
    let policies: Vec<Manifest> = File::existing(file, text.into()).manifests().cloned().collect();
    if policies.is_empty()
        || policies.iter().any(|it| ![SECURITY_POLICY, TRAFFIC_POLICY].contains(&it.id.kind.as_str()))
    {
        return Err(FatalError::usage(format!(
            "{} must have only a SecurityPolicy or a BackendTrafficPolicy",
            file.display()
        ))
        .hint("save other objects in the site's directory"));
    }
    Ok(policies)
}

/// The site's policy, if it has this field just as `policy` does. Another value is neither replaced nor removed.
fn holder(site: &Scope<'_>, policy: &Manifest, field: &str) -> Result<Option<Manifest>, FatalError> {
    let pointer = format!("/spec/{field}");
    match site.gateway_policies(&policy.id.kind).into_iter().find(|own| own.value.has(&pointer)) {
        Some(own) if own.value.at(&pointer) != policy.value.at(&pointer) => Err(own
            .obstacle(format!("has another {field}"))
            .hint("remove that with `site unset`, or edit it in its file")),
        found => Ok(found),
    }
}

pub(super) fn set(site: &mut Scope<'_>, file: &Path, text: &str) -> Result<(), FatalError> {
    for policy in read(site, file, text)? {
        for field in policy.settings() {
            holder(site, &policy, field)?;
            let pointer = format!("/spec/{field}");
            let value = policy.value.at(&pointer).clone();
            if policy.id.kind == TRAFFIC_POLICY {
                traffic::set(site, &pointer, |own| own.set(&pointer, value))?;
            } else {
                let own = access::site_policy(site)?;
                site.update(&own, |own| own.set(&pointer, value))?;
                access::extend_to_routes(site, &own, field)?;
            }
        }
    }
    Ok(())
}

/// Returns the protections that the removed fields may have given.
pub(super) fn unset(
    site: &mut Scope<'_>,
    file: &Path,
    text: &str,
) -> Result<Vec<ProtectionCategory>, FatalError> {
    let mut removed = Vec::new();
    for policy in read(site, file, text)? {
        for field in policy.settings() {
            let Some(own) = holder(site, &policy, field)? else {
                site.note_absent(field);
                continue;
            };
            access::unset_fields(site, &own.id, &[&format!("/spec/{field}")])?;
            removed.extend_from_slice(protections_of(field));
        }
    }
    Ok(removed)
}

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

/// What the policies of a file refer to. The user has written those objects, so they stay when the settings go.
pub(super) fn referents(file: &Path, text: &str) -> Vec<ObjectId> {
    File::existing(file, text.into()).manifests().flat_map(super::removal::referents_of).collect()
}
