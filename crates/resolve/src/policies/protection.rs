//! What a policy protects.

use portcullis_api::policy::PolicySpec;
use portcullis_api::{Kind, ObjectKey};

use crate::view::View;

/// The kinds of Envoy Gateway's policies that can protect.
pub(super) const PROTECTING: [Kind; 3] =
    [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy, Kind::ClientTrafficPolicy];

/// The traffic that a policy protects, from the narrowest to the widest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protection {
    /// Connections to listeners that would accept a TLS version below 1.3.
    TlsFloor,
    /// Connections to listeners that terminate TLS.
    ClientCertificates,
    /// All traffic of its targets.
    Everything,
}

/// One version of a policy.
pub(super) struct Version<'a> {
    pub(super) spec: &'a PolicySpec,
    pub(super) protection: Option<Protection>,
}

/// The version that admission accepts and the one that it rejects: files keep the last good one, and both protect.
pub(super) fn versions<'a>(view: &View<'a>, key: &ObjectKey) -> impl Iterator<Item = Version<'a>> + use<'a> {
    let admitted = view.object(key).and_then(|object| object.policy());
    let admitted = admitted.map(|spec| Version { spec, protection: protection(key.kind, spec) });
    // Only policies that protect are salvaged.
    let widest = match key.kind {
        Kind::ClientTrafficPolicy => Protection::ClientCertificates,
        _ => Protection::Everything,
    };
    let rejected = view.salvaged(key).and_then(|object| object.policy());
    admitted.into_iter().chain(rejected.map(|spec| Version { spec, protection: Some(widest) }))
}

fn protection(kind: Kind, spec: &PolicySpec) -> Option<Protection> {
    match kind {
        Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy => Some(Protection::Everything),
        Kind::ClientTrafficPolicy if spec.tls_setting("clientValidation").is_some() => {
            Some(Protection::ClientCertificates)
        }
        // No listener accepts less than TLS 1.2.
        Kind::ClientTrafficPolicy => {
            spec.tls_setting("minVersion").filter(|version| *version == "1.3").map(|_| Protection::TlsFloor)
        }
        _ => None,
    }
}
