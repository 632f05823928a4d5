//! Checks which release of the Gateway API a cluster's CRDs come from. Each CRD states that in its `bundle-version`
//! annotation.

use std::fmt::Write;
use std::ops::RangeInclusive;

use portcullis_api::FieldPath;

use crate::base::causes::BUNDLE_VERSION_UNKNOWN;
use crate::base::finding::Finding;
use crate::base::view::View;

/// The supported releases: v1.4 to v1.7, with any patch version.
const SUPPORTED_MINOR_VERSIONS: RangeInclusive<u32> = 4..=7;

/// Reports CRDs whose bundle version is missing or unsupported.
///
/// Source: `GatewayClassConditionStatusSupportedVersion` field documentation.
pub(super) fn check_version(view: &View<'_>) -> Option<Finding> {
    let versions = view.bundle_versions()?;
    if versions.is_empty() {
        return Some(finding("the CRDs' version is unknown, because they cannot be read".to_owned()));
    }

    // The message names the first unsupported CRD, and counts the others.
    let mut unsupported =
        versions.iter().filter(|(_, version)| !version.as_deref().is_some_and(is_supported_version));
    let (kind, version) = unsupported.next()?;
    let mut message = match version {
        Some(version) => {
            format!("the CRD of {kind} has version {version}, but only v1.4 to v1.7 are supported")
        }
        None => format!("the CRD of {kind} has no bundle version annotation"),
    };
    let others = unsupported.count();
    if others > 0 {
        let _ = write!(message, "; {others} other Gateway API CRDs also have no supported version");
    }
    Some(finding(message))
}

fn finding(message: String) -> Finding {
    Finding::new(&BUNDLE_VERSION_UNKNOWN, FieldPath::default(), message)
}

/// Whether a bundle version, such as `v1.7.0`, is supported.
fn is_supported_version(version: &str) -> bool {
    let minor = version.strip_prefix("v1.").and_then(|rest| rest.split('.').next());
    minor.and_then(|minor| minor.parse().ok()).is_some_and(|minor| SUPPORTED_MINOR_VERSIONS.contains(&minor))
}
