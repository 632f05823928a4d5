//! Loads a configuration from files or a cluster and resolves it once, without serving it. Commands such as `check`,
//! `status`, `explain` and `translate` all start from the result, an `Offline`.
//!
//! *Resolution* is the controller's step that turns Kubernetes objects into the proxy's configuration, statuses and
//! diagnostics. The *engine* is the proxy that it resolves for: the native one or Envoy.

mod cluster;
mod consequences;
mod for_cluster;
mod input;
pub(crate) mod over_limit;
mod parents;
mod patches;
pub(crate) mod references;
mod rendered;
#[cfg(test)]
pub(crate) mod sample;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, Object, Severity};
use portcullis_cluster::ConnectOptions;
use portcullis_controller_core::{FatalError, Snapshot, acknowledgements, bootstrap};
use portcullis_files::limits::MAX_DIAGNOSTICS_PER_RULE;
use portcullis_files::{LoadResult, SourceMap};
use portcullis_resolve::{
    CAUSES, Capability, ENVOY_CONTROLLER, Engine, MeshOptions, RateLimitService, Resolved, Resolver,
};
use portcullis_store::Store;

use crate::trace::Mesh;
pub use cluster::ClusterSource;
pub(crate) use consequences::listener_index;
use consequences::without_consequences;
pub(crate) use for_cluster::{ForCluster, placeholders, placeholders_for_hosts};
pub(crate) use input::ResolvedInput;
pub use input::{ManifestInput, ManifestTarget};
pub(crate) use parents::{gateway_of, remove_findings_of_other_controllers, unserved_routes};
use references::References;
pub use rendered::Rendered;

/// The codes of resolution's diagnostics about automatic certificates.
pub(crate) const ACME_CODES: std::ops::RangeInclusive<&str> = "PC0620"..="PC0626";

/// A configuration, resolved as if every port could be bound.
pub struct Offline {
    /// The objects.
    pub(crate) store: Store,
    /// The positions of the objects in their files.
    pub(crate) sources: SourceMap,
    /// Parse and admission diagnostics.
    pub admission: Vec<Diagnostic>,
    /// The resolution of the accepted objects.
    pub resolver: Resolver,
}

/// The options of a serving process that change what objects resolve to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServingOptions {
    /// The service that counts global rate limits.
    pub rate_limit_service: Option<RateLimitService>,
    /// Whether EnvoyPatchPolicies are enabled.
    pub applies_patches: bool,
    /// Whether the Lua scripts and Wasm modules of policies are refused.
    pub refuses_lua_and_wasm: bool,
    /// The settings of the mesh, if it is on.
    pub mesh: Option<MeshOptions>,
}

impl Offline {
    /// Reads the objects of a cluster once, for a controller that also serves the classes with these `controllerName`s.
    ///
    /// # Errors
    /// If the cluster cannot be reached, or listed within 30 seconds.
    pub fn read_cluster(
        access: &ConnectOptions,
        controller_names: &[Arc<str>],
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        Self::read_source(&ClusterSource::new(access, controller_names), options)
    }

    /// Reads the objects of a cluster once, for one of the installations in it.
    ///
    /// # Errors
    /// As for [`read_cluster`](Self::read_cluster).
    pub fn read_source(source: &ClusterSource, options: ServingOptions) -> Result<Self, FatalError> {
        cluster::read(source, options)
    }

    /// Reads these ConfigMaps from a cluster, and adds those that exist to the store. The initial read of a cluster
    /// only keeps the ConfigMaps that some object refers to, so any others must be fetched with this method.
    ///
    /// # Errors
    /// If the cluster cannot be read.
    pub fn read_config_maps(
        &mut self,
        access: &ConnectOptions,
        keys: Vec<portcullis_api::ObjectKey>,
    ) -> Result<(), FatalError> {
        cluster::add_config_maps(access, keys, &mut self.store)
    }

    /// Reads files and directories, for Envoy if `envoy` is set or a GatewayClass selects it.
    pub fn read(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Self {
        Self::new(portcullis_files::load(paths), envoy, options)
    }

    /// Resolves loaded files, for Envoy if `envoy` is set or a GatewayClass selects it.
    #[doc(hidden)]
    pub fn new(loaded: LoadResult, envoy: bool, options: ServingOptions) -> Self {
        let engine = |store: &Store| if envoy { bootstrap::engine() } else { selected_engine(store) };
        Self::from_loaded(loaded, options, engine)
    }

    /// Resolves loaded files, for the engine that they select.
    pub(crate) fn from_files(loaded: LoadResult) -> Self {
        Self::from_loaded(loaded, ServingOptions::default(), selected_engine)
    }

    /// Resolves loaded files for a given engine.
    pub(crate) fn for_engine(engine: Engine, loaded: LoadResult, options: ServingOptions) -> Self {
        Self::from_loaded(loaded, options, |_| engine)
    }

    /// Reads manifests that are not in a file yet, for the native engine.
    pub(crate) fn read_text(text: &str) -> Self {
        let loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
        Self::from_loaded(loaded, ServingOptions::default(), |_| Engine::native_from_files())
    }

    /// Resolves objects that are in no file, for an engine with all of its options.
    pub(crate) fn from_store(store: Store, engine: Engine) -> Self {
        let resolver = Resolver::new(engine.assuming_bound(), &store);
        Self { store, sources: SourceMap::default(), admission: Vec::new(), resolver }
    }

    /// Resolves loaded files. `choose_engine` is called once the objects are in the store.
    pub(crate) fn from_loaded(
        mut loaded: LoadResult,
        options: ServingOptions,
        choose_engine: impl FnOnce(&Store) -> Engine,
    ) -> Self {
        let mut store = Store::new();
        store.apply(loaded.take_changes());
        let resolver = resolve(choose_engine(&store), options, &mut store);
        Self { store, sources: loaded.sources, admission: loaded.diagnostics, resolver }
    }

    /// Reads a manifest through a temporary file, whose path is returned.
    #[cfg(test)]
    pub(crate) fn of(text: &str) -> (Self, PathBuf) {
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        std::fs::write(file.path(), text).unwrap();
        (Self::read(&[file.path().to_owned()], false, ServingOptions::default()), file.path().to_owned())
    }

    /// The number of accepted objects that are defined in files. Namespaces that were only implied by other objects do
    /// not count. Pods only count if there is an InferencePool, because nothing else reads them.
    pub(crate) fn defined_object_count(&self) -> usize {
        let has_pools = self.store.list(Kind::InferencePool).next().is_some();
        let used_objects =
            self.store.objects().filter(|object| has_pools || !matches!(object, Object::Pod(_)));
        used_objects.filter(|object| self.sources.locate(&object.key(), &FieldPath::ROOT).is_some()).count()
    }

    /// All diagnostics with their positions; see [`diagnostics`].
    pub(crate) fn diagnostics(&self) -> Vec<Diagnostic> {
        diagnostics(
            &self.store,
            &self.sources,
            &self.admission,
            self.resolver.resolved(),
            self.resolver.engine(),
        )
    }

    /// The problems that no status condition shows, and that a user who only reads statuses would therefore miss. They
    /// are the warnings without a condition, and also the errors of Ingresses, IngressClasses and ConfigMaps, which
    /// have no conditions at all. Acknowledged warnings are left out.
    pub fn warnings_without_conditions(&self) -> Vec<Diagnostic> {
        let resolved = self.resolver.resolved();
        let mut warnings = Vec::new();
        for (key, diagnostics) in &resolved.diagnostics {
            for diagnostic in diagnostics.iter() {
                let is_in_status = has_condition_reason(diagnostic) && resolved.statuses.contains_key(key);
                // Warnings about automatic certificates are returned by `acme_warnings` instead.
                let is_about_acme = ACME_CODES.contains(&diagnostic.rule.code);
                if is_in_status || is_about_acme || !is_warning_or_ingress_error(diagnostic) {
                    continue;
                }
                if !self.acknowledges(diagnostic) {
                    warnings.push(self.sources.with_position(diagnostic.clone()));
                }
            }
        }
        portcullis_files::cap_diagnostics(warnings)
    }

    /// Whether the user has accepted this warning, with an annotation on the object that it is about.
    pub(crate) fn acknowledges(&self, warning: &Diagnostic) -> bool {
        acknowledgements::reason(warning, &self.store, self.resolver.resolved()).is_some()
    }

    /// Whether the files define any object twice.
    pub fn has_duplicates(&self) -> bool {
        self.admission.iter().any(|diagnostic| *diagnostic.rule == portcullis_files::rules::DUPLICATE)
    }

    pub(crate) fn mesh(&self) -> Mesh<'_> {
        Mesh { store: &self.store, sources: &self.sources, model: &self.resolver.resolved().model }
    }

    /// A copy in the form in which a running process publishes its state, so that the same code can display both.
    pub(crate) fn snapshot(&self) -> Snapshot {
        Snapshot {
            store: self.store.clone(),
            sources: self.sources.clone(),
            admission: self.admission.as_slice().into(),
            resolved: self.resolver.resolved().clone(),
            acme_requests: self.resolver.acme_requests(),
            engine: self.resolver.engine().clone(),
            port_offset: 0,
        }
    }
}

/// Whether a diagnostic has a reason under which a status condition reports it.
fn has_condition_reason(diagnostic: &Diagnostic) -> bool {
    CAUSES.iter().any(|cause| cause.rule == *diagnostic.rule && !cause.reason.is_empty())
}

/// Whether a diagnostic is a warning, or an error on a kind that has no status conditions: an Ingress, an IngressClass
/// or a ConfigMap.
fn is_warning_or_ingress_error(diagnostic: &Diagnostic) -> bool {
    match diagnostic.severity() {
        Severity::Error => diagnostic
            .object
            .as_ref()
            .is_some_and(|key| matches!(key.kind, Kind::Ingress | Kind::IngressClass | Kind::ConfigMap)),
        severity => severity == Severity::Warning,
    }
}

/// All diagnostics with their positions: parsing and admission first, then resolution. Those caused by another
/// diagnostic are omitted.
pub(crate) fn diagnostics(
    store: &Store,
    sources: &SourceMap,
    admission: &[Diagnostic],
    resolved: &Resolved,
    engine: &Engine,
) -> Vec<Diagnostic> {
    let references = References::new(store, admission);
    let all = resolved.diagnostics.values().flat_map(|diagnostics| diagnostics.iter().cloned());
    let mut resolution = without_consequences(all.collect(), store);
    if engine.is_envoy() {
        resolution.extend(over_limit::diagnostics(&resolved.model));
    }

    // `References::explain` suggests similar names, for which it reads every object of a kind. That is too costly for
    // thousands of diagnostics. Only the first few of each file and code will be shown, so only those get a suggestion.
    let mut counts: HashMap<_, usize> = HashMap::new();
    let mut diagnostics = admission.to_vec();
    for diagnostic in resolution {
        let diagnostic = sources.with_position(diagnostic);
        let file = diagnostic.position.as_ref().map(|position| Arc::clone(&position.file));
        let count = counts.entry((file, diagnostic.rule.code)).or_default();
        *count += 1;
        if *count <= MAX_DIAGNOSTICS_PER_RULE {
            diagnostics.push(references.explain(diagnostic));
        } else {
            diagnostics.push(diagnostic);
        }
    }
    diagnostics
}

/// Resolves a store as a process with these options would. If EnvoyPatchPolicies are enabled, their patches are tried
/// too, and the store is resolved again so that it reports those that fail.
fn resolve(engine: Engine, options: ServingOptions, store: &mut Store) -> Resolver {
    let ServingOptions { rate_limit_service, applies_patches, refuses_lua_and_wasm, mesh } = options;
    let engine = Engine { rate_limit_service, applies_patches, refuses_lua_and_wasm, mesh, ..engine };
    let mut resolver = Resolver::new(engine.assuming_bound(), store);

    let has_patches = store.list(Kind::EnvoyPatchPolicy).next().is_some();
    if has_patches && applies_patches && resolver.engine().has(Capability::Patches) {
        let changes = store.apply(patches::reports(&resolver.resolved().model));
        resolver.update(store, &changes);
    }
    resolver
}

fn selected_engine(store: &Store) -> Engine {
    if selects_envoy(store) { bootstrap::engine() } else { Engine::native_from_files() }
}

/// Whether any GatewayClass selects Envoy.
fn selects_envoy(store: &Store) -> bool {
    store.list(Kind::GatewayClass).any(|class| {
        matches!(class, Object::GatewayClass(class) if class.spec.controller_name.as_str() == ENVOY_CONTROLLER)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error is reported on the EnvoyProxy, before any Envoy is started.
    #[test]
    fn an_invalid_bootstrap_is_rejected() {
        let messages = |bootstrap: &str| {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("all.yaml");
            let proxy = format!(
                "{{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: EnvoyProxy, metadata: {{name: p}}, spec: \
                 {{bootstrap: {bootstrap}}}}}"
            );
            let class = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: c}, spec: \
                         {controllerName: portcullis.dev/gateway-controller, parametersRef: \
                         {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}}";
            std::fs::write(&file, format!("{proxy}\n---\n{class}\n")).unwrap();
            let found = Offline::read(&[file], true, ServingOptions::default()).diagnostics();
            let refused = found.iter().find(|found| found.rule.code == "PC0358");
            refused.map(|found| found.message.clone())
        };
        assert_eq!(
            messages("{type: Merge, value: 'node: {id: x}'}").as_deref(),
            Some("spec.bootstrap: node must not be changed")
        );
        assert!(
            messages("{type: Merge, value: '{'}")
                .unwrap()
                .starts_with("spec.bootstrap: value is not valid YAML: ")
        );
        assert_eq!(messages("{type: Merge, value: 'stats_flush_interval: 3s'}"), None);
    }
}
