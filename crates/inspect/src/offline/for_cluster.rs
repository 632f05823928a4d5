//! `check --for cluster`: resolves manifests as a Kubernetes cluster would see them.
//!
//! Manifests for a cluster are incomplete by design, so checking them as they are would report many false errors. This
//! module fills the gaps:
//! - Each Gateway is assumed to get its own proxies, and the addresses that it requests ([`addresses`]).
//! - Objects that are referenced but missing are replaced by placeholders ([`external`]), so that everything else is
//!   validated as if they existed.
//! - If Kustomize or Flux will still change some fields, findings that depend on those fields are downgraded to "not
//!   checked" ([`unrendered`]).

mod addresses;
#[cfg(test)]
mod checkout_tests;
mod external;
mod noise;
#[cfg(test)]
mod tests;
mod unrendered;

use std::collections::BTreeSet;

use portcullis_api::listener::FromNamespaces;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, Severity};
use portcullis_controller_core::{FatalError, bootstrap};
use portcullis_files::{LoadResult, UnknownFields, not_checked};
use portcullis_model::UpstreamScope;
use portcullis_resolve::{Engine, Source};
use portcullis_store::{Change, Store};

use super::parents::named_listeners;
use super::{Offline, ServingOptions, resolve, selects_envoy};
use crate::lint::EXTERNAL_OBJECT;
use external::{CertificateNames, External};

/// The parent of a ListenerSet or of a route does not exist.
const PARENT_MISSING: [&str; 2] = ["PC0344", "PC0404"];
/// The Gateway does not allow ListenerSets from this namespace.
const SET_NOT_ALLOWED: &str = "PC0340";
/// No listener allows the route.
const ROUTE_NOT_ALLOWED: &str = "PC0402";
/// None of the listeners that the route is attached to is served.
const ROUTE_NOT_SERVED: &str = "PC0405";
/// A policy's target, or the section that it names, does not exist.
const POLICY_TARGET_MISSING: &str = "PC0451";
/// A value of a policy, or the object that it refers to, is invalid.
const POLICY_INVALID: &str = "PC0510";
/// The list of host owners has no entry.
const HOST_OWNERS_EMPTY: &str = "PC0394";
/// The listener's TLS options exclude the certificate's key.
const KEY_EXCLUDED: &str = "PC0608";
/// The certificate of an Ingress is not valid for its host.
const INGRESS_CERTIFICATE_UNUSABLE: &str = "PC0906";

/// Manifests resolved for a cluster.
pub(crate) struct ForCluster {
    /// The objects, placeholders included.
    pub(crate) offline: Offline,
    /// The objects that are referenced but missing.
    external: External,
    /// One diagnostic for each object that is referenced but missing.
    missing_object_findings: Vec<Diagnostic>,
    /// The fields whose values are unknown, because variables or patches set them.
    pub(crate) unknown: UnknownFields,
}

/// Valid placeholder objects for all objects that are referenced, but missing from the store.
pub(crate) fn placeholders(store: &Store) -> Result<Vec<Object>, FatalError> {
    External::find(store).placeholders(CertificateNames::None)
}

/// Like `placeholders`, but each certificate has the names that Ingresses use it for.
pub(crate) fn placeholders_for_hosts(store: &Store) -> Result<Vec<Object>, FatalError> {
    External::find(store).placeholders(CertificateNames::IngressHosts)
}

impl ForCluster {
    /// Resolves manifests that are fully rendered, for Envoy if `envoy` is set or a GatewayClass selects it.
    pub(crate) fn from_rendered(
        loaded: LoadResult,
        envoy: bool,
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        Self::new((loaded, UnknownFields::new()), envoy, options)
    }

    /// Resolves manifests that may have unknown fields, for Envoy if `envoy` is set or a GatewayClass selects it.
    pub(crate) fn new(
        (loaded, unknown): (LoadResult, UnknownFields),
        envoy: bool,
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        let mut store = Store::new();
        store.apply(loaded.objects.into_iter().map(Change::Put));

        // Find the missing objects before adding the placeholders, which would hide them.
        let external = External::find(&store);
        let missing_object_findings = external.findings(&store, &loaded.diagnostics);
        let engine = engine(envoy || selects_envoy(&store));

        let placeholders = external.placeholders(CertificateNames::IngressHosts)?;
        store.apply(placeholders.into_iter().map(Change::Put));
        store.apply(addresses::reports(&store));
        let resolver = resolve(engine, options, &mut store);
        let offline = Offline { store, sources: loaded.sources, admission: loaded.diagnostics, resolver };
        Ok(Self { offline, external, missing_object_findings, unknown })
    }

    /// The Secrets that are placeholders.
    pub(crate) fn assumed_secrets(&self) -> BTreeSet<ObjectKey> {
        self.external.keys().filter(|key| key.kind == Kind::Secret).cloned().collect()
    }

    /// Keeps the diagnostics that apply in a cluster, and adds those about missing objects.
    pub(crate) fn adjust(&self, diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
        let relevant = diagnostics.into_iter().filter(|finding| !self.is_irrelevant(finding));
        let mut kept: Vec<Diagnostic> =
            relevant.map(|finding| noise::reworded(self.downgrade_if_labels_unknown(finding))).collect();

        // The routes and ListenerSets that may or may not be accepted, depending on namespace labels that the files
        // lack. They are recognized by the `EXTERNAL_OBJECT` note that `downgrade_if_labels_unknown` has just given them.
        let undecided: BTreeSet<ObjectKey> = kept
            .iter()
            .filter(|finding| finding.rule == &EXTERNAL_OBJECT)
            .filter_map(|finding| finding.object.clone())
            .collect();
        kept.retain(|finding| !self.is_caused_by_undecided_set(finding, &undecided));

        kept.extend(
            self.missing_object_findings
                .iter()
                .cloned()
                .map(|finding| self.offline.sources.with_position(finding)),
        );
        kept.into_iter().map(|finding| self.downgrade_if_unrendered(finding)).collect()
    }

    /// Turns an error or warning into "not checked" if it depends on a field whose value is unknown.
    fn downgrade_if_unrendered(&self, finding: Diagnostic) -> Diagnostic {
        if finding.severity() == Severity::Info
            || is_from_loading(&finding)
            || !unrendered::depends_on_unknown(&finding, &self.offline.store, &self.unknown)
        {
            return finding;
        }

        let message =
            format!("it depends on a variable, a patch or an overlay; as written, {}", finding.message);
        let may_protect = false;
        not_checked(Diagnostic { message, ..finding }, may_protect)
    }

    /// Whether a diagnostic is about a placeholder or otherwise does not apply in a cluster.
    fn is_irrelevant(&self, finding: &Diagnostic) -> bool {
        let store = &self.offline.store;
        if noise::is_noise(finding, store) {
            return true;
        }
        let is_about_placeholder = finding.object.as_ref().is_some_and(|key| self.external.contains(key));
        if is_about_placeholder && !is_from_loading(finding) {
            return true;
        }

        // The following diagnostics are dropped if they are caused by a missing object. That includes an "invalid"
        // policy, since a placeholder Secret or ConfigMap may lack the key that the policy reads.
        match finding.rule.code {
            POLICY_TARGET_MISSING | POLICY_INVALID | INGRESS_CERTIFICATE_UNUSABLE => {
                self.external.is_policy_target_of(finding, store)
            }
            HOST_OWNERS_EMPTY => self.host_list_of(finding).is_some_and(|list| self.external.contains(&list)),
            code if PARENT_MISSING.contains(&code) || code == KEY_EXCLUDED => {
                self.external.is_target_of(finding, store)
            }
            _ => false,
        }
    }

    /// The ConfigMap in which the diagnostic's Gateway lists which namespaces own which hosts.
    fn host_list_of(&self, finding: &Diagnostic) -> Option<ObjectKey> {
        let Object::Gateway(gateway) = self.offline.store.get(finding.object.as_ref()?)? else { return None };
        gateway.host_owners()
    }

    /// Turns a "not allowed by the selector" error into a note if the files do not define the object's namespace,
    /// since its labels are then unknown.
    fn downgrade_if_labels_unknown(&self, finding: Diagnostic) -> Diagnostic {
        let Some(object) = &finding.object else { return finding };
        if !self.depends_on_labels(&finding) {
            return finding;
        }
        let namespace = ObjectKey::new(Kind::Namespace, "", &*object.namespace);
        if self.offline.sources.locate(&namespace, &FieldPath::ROOT).is_some() {
            return finding;
        }

        let message = format!(
            "{namespace} is not in these files; its labels must match the parent's namespace selector"
        );
        Diagnostic { rule: &EXTERNAL_OBJECT, message, hint: None, ..finding }
    }

    /// Whether a diagnostic says that a route or ListenerSet is not allowed,
    /// and its parent selects namespaces by labels.
    fn depends_on_labels(&self, finding: &Diagnostic) -> bool {
        match finding.rule.code {
            ROUTE_NOT_ALLOWED => {
                let Some((_, listeners)) = named_listeners(&self.offline.store, finding) else {
                    return false;
                };
                listeners
                    .iter()
                    .any(|(_, listener)| listener.allowed_routes.namespaces.from == FromNamespaces::Selector)
            }
            SET_NOT_ALLOWED => {
                let Some(Object::Gateway(gateway)) = self.parent_of_set(finding) else { return false };
                let allowed = gateway.spec.allowed_listeners.as_ref();
                allowed.is_some_and(|allowed| allowed.namespaces.from == FromNamespaces::Selector)
            }
            _ => false,
        }
    }

    /// The Gateway that the diagnostic's ListenerSet attaches to.
    fn parent_of_set(&self, finding: &Diagnostic) -> Option<&Object> {
        let store = &self.offline.store;
        let key = finding.object.as_ref()?;
        let Object::ListenerSet(set) = store.get(key)? else { return None };
        let parent = &set.spec.parent_ref;
        let namespace = parent.namespace.as_deref().unwrap_or(&key.namespace);
        store.get(&ObjectKey::new(Kind::Gateway, namespace, parent.name.as_str()))
    }

    /// Whether a route's diagnostic is caused by a ListenerSet whose acceptance cannot be determined.
    fn is_caused_by_undecided_set(&self, finding: &Diagnostic, undecided: &BTreeSet<ObjectKey>) -> bool {
        finding.rule.code == ROUTE_NOT_SERVED
            && named_listeners(&self.offline.store, finding)
                .is_some_and(|(parent, _)| undecided.contains(&parent))
    }
}

/// Whether a diagnostic comes from reading files (`PC01xx`) or from admission (`PC02xx`).
fn is_from_loading(finding: &Diagnostic) -> bool {
    finding.rule.code.starts_with("PC01") || finding.rule.code.starts_with("PC02")
}

/// The resolution settings for a cluster, in which each Gateway gets its own *fleet* of proxies. `Source::Files` makes
/// every GatewayClass count as ours, so that manifests written for another controller can be checked unchanged.
fn engine(envoy: bool) -> Engine {
    let scope = UpstreamScope::Network { allowed: [].into(), unix: false };
    let base_engine = if envoy {
        bootstrap::with_validation(Engine::envoy_fleets(scope))
    } else {
        Engine::native_fleets(scope)
    };
    Engine { source: Source::Files, ..base_engine }
}
