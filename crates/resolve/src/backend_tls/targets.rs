//! Which policy governs a backend.

use std::sync::Arc;

use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::names::SectionName;
use portcullis_api::references::PolicyTargetRef;
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::UpstreamTls;

use super::meaning::Meaning;
use super::own::OwnTls;
use crate::age::Seniority;
use crate::memo::Query;
use crate::view::View;

/// What a policy targets: a backend, or a port of it by name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Target {
    pub(super) backend: ObjectKey,
    pub(super) section: Option<Arc<str>>,
}

impl Target {
    /// What a reference means in a policy of this namespace; nothing for kinds that are no backends.
    ///
    /// A `Backend` has no names for its ports: whichever section is named, it is the whole.
    pub(super) fn of(reference: &PolicyTargetRef, namespace: &Arc<str>) -> Option<Target> {
        let kind = Kind::of(reference.group.as_str(), reference.kind.as_str())?;
        let backend = ObjectKey::new(kind, namespace, reference.name.shared());
        Self::within(backend, reference.section_name.as_ref().map(SectionName::shared))
    }

    fn within(backend: ObjectKey, section: Option<Arc<str>>) -> Option<Target> {
        let section = match backend.kind {
            Kind::Service => section,
            Kind::Backend => None,
            _ => return None,
        };
        Some(Target { backend, section })
    }
}

/// The policies that target exactly this, in order of precedence: the oldest, then by `namespace/name`. One that
/// admission refuses is among them: whoever wrote it wanted TLS.
///
/// Source: `BackendTLSPolicySpec.targetRefs` field documentation; GEP-713, "Conflict resolution".
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Claimants {
    pub(super) target: Target,
}

impl Query for Claimants {
    type Value = Vec<ObjectKey>;

    fn compute(&self, view: &View<'_>) -> Vec<ObjectKey> {
        let keys = view.attached(Kind::BackendTlsPolicy, &self.target.backend);
        let read =
            |key: &ObjectKey| all_targets(view, key).contains(&self.target).then(|| seniority(view, key));
        let mut claimants: Vec<Seniority> = keys.iter().filter_map(read).collect();
        claimants.sort();
        claimants.into_iter().map(|claimant| claimant.key).collect()
    }
}

fn seniority(view: &View<'_>, policy: &ObjectKey) -> Seniority {
    if let Some(admitted) = view.backend_tls_policy(policy) {
        return Seniority::of(policy, &admitted.metadata);
    }
    let written = view.refusal(policy).and_then(|refusal| refusal.written.get("metadata"));
    let metadata: Option<ObjectMeta> =
        written.and_then(|written| serde_json::from_value(written.clone()).ok());
    Seniority::of(policy, &metadata.unwrap_or_default())
}

/// What a policy targets: its admitted version, and a rejected one as far as that can be read.
pub(super) fn all_targets(view: &View<'_>, key: &ObjectKey) -> Vec<Target> {
    let policy = view.backend_tls_policy(key);
    let references = policy.iter().flat_map(|policy| &policy.spec.target_refs);
    let rejected = view.refusal(key).map(|refusal| refusal.targets(key)).unwrap_or_default();
    let rejected = rejected.into_iter().filter_map(|(backend, section)| Target::within(backend, section));
    references.filter_map(|reference| Target::of(reference, &key.namespace)).chain(rejected).collect()
}

/// A policy that was meant for a backend and misses it: the target's kind or group is misspelt, or the backend has no
/// port of that name. Ports that no policy governs get no traffic then, for any of them may have been meant.
fn misdirected(view: &View<'_>, backend: &ObjectKey) -> Option<ObjectKey> {
    let has_port = |name: &Arc<str>| {
        let service = view.service(backend);
        let ports = service.iter().filter_map(|service| service.spec.as_ref()?.ports.as_ref()).flatten();
        ports.into_iter().any(|port| port.name.as_deref() == Some(&**name))
    };
    view.attached(Kind::BackendTlsPolicy, backend).into_iter().find(|policy| {
        let mut targets = all_targets(view, policy);
        targets.retain(|target| target.backend == *backend);
        targets.is_empty() || !targets.iter().filter_map(|target| target.section.as_ref()).all(has_port)
    })
}

/// How TLS is spoken to a backend's port, by the port's name; nothing if no policy governs it and it demands none itself,
/// and why it cannot be spoken if what demands it cannot be enforced.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BackendTls {
    pub(crate) backend: ObjectKey,
    pub(crate) port: Option<Arc<str>>,
}

impl Query for BackendTls {
    type Value = Option<Result<Arc<UpstreamTls>, Arc<str>>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        if self.backend.kind == Kind::Backend
            && let Some(own) = view.get(&OwnTls { backend: self.backend.clone() }).as_ref()
        {
            let backend = &self.backend;
            return Some(own.tls.clone().ok_or_else(|| cannot_be_spoken(backend)));
        }
        let Some(policy) = governing(view, &self.backend, self.port.clone()) else {
            let policy = misdirected(view, &self.backend)?;
            return Some(Err(format!("a target of {policy} names {} incorrectly", self.backend).into()));
        };
        let meaning = view.get(&Meaning { policy: policy.clone() });
        Some(meaning.tls.clone().ok_or_else(|| cannot_be_spoken(&policy)))
    }
}

/// The policy that governs a backend's port, by the port's name: one for the port goes before one for the whole.
pub(super) fn governing(view: &View<'_>, backend: &ObjectKey, port: Option<Arc<str>>) -> Option<ObjectKey> {
    let first = |section: Option<Arc<str>>| {
        let target = Target { backend: backend.clone(), section };
        view.get(&Claimants { target }).first().cloned()
    };
    let section = port.filter(|port| !port.is_empty());
    section.and_then(|port| first(Some(port))).or_else(|| first(None))
}

fn cannot_be_spoken(demanding: &ObjectKey) -> Arc<str> {
    format!("{demanding} demands TLS that cannot be spoken").into()
}
