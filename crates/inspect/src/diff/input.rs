//! Reads one side of a comparison: files, standard input, a git revision or a cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_cluster::ConnectOptions;
use portcullis_controller_core::{FatalError, object_key};
use portcullis_files::rules::{MISSING, NAMESPACE_MISSING};
use portcullis_files::{LoadResult, Loader, UnknownFields};
use portcullis_model::{Endpoint, EndpointsKey, Model, Origin, Transport};
use portcullis_resolve::{HostOwners, Restrictions};
use portcullis_store::{AcmeKey, Bucket, Change, each_target};

use super::files::Files;
use super::git::{Checkout, Extent, check_out, ignored_files};
use super::{Side, Source};
use crate::offline::{ClusterSource, ForCluster, Offline, Rendered, ServingOptions, placeholders};
use crate::origin::origin;
use crate::trace::Mesh;

/// Where a configuration is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A file or directory, or `-` for standard input.
    Path(PathBuf),
    /// A path in a revision of the git repository of the working directory, relative to that.
    Git {
        /// As git takes it.
        revision: String,
        /// It need not exist in the work tree.
        path: PathBuf,
    },
    /// The cluster of a kubeconfig context, or of the current one.
    Cluster(Option<String>),
}

impl Input {
    /// Parses `cluster:[CONTEXT]`, `git:REVISION[:PATH]` or a path. A revision without a path gets that of `other`.
    pub fn parse(text: &str, other: &str) -> Input {
        if let Some(context) = text.strip_prefix("cluster:") {
            return Input::Cluster((!context.is_empty()).then(|| context.to_owned()));
        }
        let Some(rest) = text.strip_prefix("git:") else { return Input::Path(text.into()) };
        let default = || match other.strip_prefix("git:") {
            Some(rest) => rest.split_once(':').map_or(".", |(_, path)| path),
            None if other == "-" || other.starts_with("cluster:") => ".",
            None => other,
        };
        let (revision, path) = rest.split_once(':').unwrap_or_else(|| (rest, default()));
        Input::Git { revision: revision.to_owned(), path: path.into() }
    }
}

/// How one side of a comparison is read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReadOptions<'o> {
    /// The installation whose objects are read from a cluster. Files are resolved for Envoy if it says so.
    pub source: &'o ClusterSource,
    /// The options of the process that serves the configuration.
    pub serving: ServingOptions,
    /// The shell command whose output stands for a directory.
    pub render: Option<&'o str>,
    /// Whether the files are a cluster's manifests, as for `check --for cluster`.
    pub for_cluster: bool,
    /// Supplies the default namespace.
    pub loader: Loader,
}

impl<'o> ReadOptions<'o> {
    /// Reads files as they are, for `portcullis run` with the default options.
    #[must_use]
    pub fn new(source: &'o ClusterSource) -> ReadOptions<'o> {
        ReadOptions {
            source,
            serving: ServingOptions::default(),
            render: None,
            for_cluster: false,
            loader: Loader::default(),
        }
    }
}

/// One side of a comparison.
pub struct Configuration {
    offline: Offline,
    is_for_cluster: bool,
    is_cluster: bool,
    checkout: Option<Arc<Checkout>>,
    /// The file or directory that was read or rendered.
    path: Option<PathBuf>,
    /// What `--namespace` names.
    supplied_namespace: Option<String>,
    /// What it was read from, unless that is a cluster.
    pub(super) files: Option<Files>,
    /// What variables and patches set.
    pub(super) unknown: UnknownFields,
    /// The Secrets that are placeholders, whose content is unknown.
    assumed: BTreeSet<ObjectKey>,
}

impl Configuration {
    /// Reads a configuration.
    ///
    /// # Errors
    /// If a path or revision does not exist, the command for rendering fails, or the cluster cannot be read.
    pub fn load(input: &Input, reading: &ReadOptions<'_>) -> Result<Configuration, FatalError> {
        let ReadOptions { source, render, for_cluster, ref loader, .. } = *reading;
        let options = reading.serving.clone();
        let (given, checkout) = match input {
            Input::Path(path) => (path, None),
            Input::Git { revision, path } => {
                let extent = if render.is_some() { Extent::Repository } else { Extent::Path };
                (path, Some(Arc::new(check_out(revision, path, extent)?)))
            }
            Input::Cluster(context) => {
                let access =
                    ConnectOptions { context: context.clone(), ..source.access.clone() }.or_current_context();
                let offline = Offline::read_source(&ClusterSource { access, ..source.clone() }, options);
                let offline = offline.map_err(|error| FatalError::usage(error.to_string()))?;
                return Ok(Configuration {
                    is_for_cluster: for_cluster,
                    ..Self::of_cluster_objects(offline)
                });
            }
        };
        let path = checkout.as_ref().map_or_else(|| given.clone(), |checkout| checkout.directory.join(given));
        let files = match render.filter(|_| path.as_os_str() != "-") {
            Some(command) if path.is_dir() => Files::Stream(Rendered::by_command(command, &path)?),
            Some(_) => {
                return Err(FatalError::usage(format!(
                    "--render runs in {}, which must be a directory on both sides",
                    given.display()
                )));
            }
            None => Files::open(path.clone())?,
        };

        let (loaded, unknown) = files.load(loader, for_cluster);
        if loaded.diagnostics.iter().any(|found| found.rule == &MISSING) {
            return Err(FatalError::usage(format!("{}: no such file or directory", given.display())));
        }
        let resolved = if for_cluster {
            Self::for_cluster(ForCluster::new((loaded, unknown), source.envoy, options)?)
        } else {
            Self::of_files(Offline::new(loaded, source.envoy, options))
        };
        let path = Some(path).filter(|path| path.is_dir() || path.is_file());
        let supplied_namespace = loader.namespace().map(str::to_owned);
        Ok(Configuration { checkout, path, supplied_namespace, files: Some(files), ..resolved })
    }

    fn for_cluster(cluster: ForCluster) -> Configuration {
        let admission = cluster.adjust(cluster.offline.admission.clone());
        Configuration {
            is_for_cluster: true,
            assumed: cluster.assumed_secrets(),
            unknown: cluster.unknown,
            ..Self::of_files(Offline { admission, ..cluster.offline })
        }
    }

    /// A cluster's manifests with other objects, but with the same options and positions.
    pub(super) fn with_objects(&self, objects: Vec<Object>) -> Result<Configuration, FatalError> {
        let engine = self.offline.resolver.engine();
        let options = ServingOptions {
            rate_limit_service: engine.rate_limit_service.clone(),
            refuses_lua_and_wasm: engine.refuses_lua_and_wasm,
            ..ServingOptions::default()
        };
        let sources = self.offline.sources.clone();
        let loaded = LoadResult { objects, rejected: Vec::new(), diagnostics: Vec::new(), sources };
        Ok(Configuration {
            is_cluster: self.is_cluster,
            checkout: self.checkout.clone(),
            assumed: self.assumed.clone(),
            ..Self::for_cluster(ForCluster::of_rendered(loaded, engine.is_envoy(), options)?)
        })
    }

    /// A configuration that is compared as a cluster is: without the endpoints of Services, and certificates by their Secrets.
    pub(crate) fn of_cluster_objects(offline: Offline) -> Configuration {
        Configuration { is_for_cluster: true, is_cluster: true, ..Self::of_files(offline) }
    }

    #[cfg(test)]
    pub(super) fn of(text: &str) -> Configuration {
        let loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
        let options = ServingOptions {
            mesh: Some(portcullis_resolve::MeshOptions::default()),
            ..ServingOptions::default()
        };
        Self::of_files(Offline::from_loaded(loaded, options, |_| {
            portcullis_resolve::Engine::native_from_files()
        }))
    }

    pub(crate) fn of_files(offline: Offline) -> Configuration {
        Configuration {
            offline,
            is_for_cluster: false,
            is_cluster: false,
            checkout: None,
            path: None,
            supplied_namespace: None,
            files: None,
            unknown: UnknownFields::new(),
            assumed: BTreeSet::new(),
        }
    }

    pub(crate) fn offline(&self) -> &Offline {
        &self.offline
    }

    pub(super) fn checkout(&self) -> Option<&Checkout> {
        self.checkout.as_deref()
    }

    /// `None` for a cluster or a stream.
    pub(super) fn path(&self) -> Option<&Path> {
        self.path.as_deref()
    }

    pub(super) fn supplied_namespace(&self) -> Option<&str> {
        self.supplied_namespace.as_deref()
    }

    /// Changes an object without reading the others again.
    #[cfg(test)]
    pub(super) fn apply(&mut self, change: Change) {
        let changes = self.offline.store.apply([change]);
        self.offline.resolver.update(&self.offline.store, &changes);
    }

    /// Supplies the Secrets that a side refers to and lacks because they are kept out of git: from the other side if that is a
    /// work tree with them, and otherwise as placeholders. Without its certificate, a site would not be compared at all.
    ///
    /// Returns their names, without the placeholders of a cluster's manifests, where those are the rule. A Secret that is only
    /// missing from one of two like sides stays missing.
    ///
    /// # Errors
    /// If no placeholder certificate can be generated.
    pub fn supply_secrets(sides: &mut [Configuration; 2]) -> Result<BTreeSet<String>, FatalError> {
        let (mut names, mut additions) = (BTreeSet::new(), [Vec::new(), Vec::new()]);
        let [old, new] = &*sides;
        for ((own, other), added) in [(old, new), (new, old)].into_iter().zip(&mut additions) {
            let reads_work_tree = own.checkout.is_some() && other.checkout.is_none() && !other.is_cluster;
            for placeholder in own.placeholder_secrets()? {
                let key = placeholder.key();
                let (secret, is_real) =
                    match other.offline.store.get(&key).filter(|_| !other.assumed.contains(&key)) {
                        Some(real) if reads_work_tree => (real.clone(), true),
                        Some(_) => continue,
                        None => (placeholder, false),
                    };
                names.extend((is_real || !own.is_for_cluster).then(|| key.to_string()));
                added.push((secret, is_real));
            }
        }
        for (Configuration { offline, assumed, .. }, added) in sides.iter_mut().zip(additions) {
            for (secret, is_real) in &added {
                if *is_real {
                    assumed.remove(&secret.key());
                } else {
                    assumed.insert(secret.key());
                }
            }
            let changes = offline.store.apply(added.into_iter().map(|(secret, _)| Change::Put(secret)));
            offline.resolver.update(&offline.store, &changes);
        }
        Ok(names)
    }

    /// If this is the work tree and `other` a revision, the files that are kept out of git.
    pub(super) fn ignored_files(&self, other: &Configuration) -> BTreeSet<PathBuf> {
        let is_work_tree = self.checkout.is_none() && other.checkout.is_some();
        let directory = self.files.as_ref().and_then(Files::directory).filter(|_| is_work_tree);
        directory.map(ignored_files).unwrap_or_default()
    }

    /// One for each Secret that it refers to and lacks.
    fn placeholder_secrets(&self) -> Result<Vec<Object>, FatalError> {
        let store = &self.offline.store;
        if self.is_for_cluster {
            return Ok(self.assumed.iter().filter_map(|key| store.get(key)).cloned().collect());
        }
        Ok(placeholders(store)?.into_iter().filter(|object| object.key().kind == Kind::Secret).collect())
    }

    /// The names of the Secrets that are only assumed to exist.
    pub fn assumed_secrets(&self) -> impl Iterator<Item = String> {
        self.assumed.iter().map(ToString::to_string)
    }

    pub(super) fn is_assumed(&self, secret: &Origin) -> bool {
        !self.assumed.is_empty() && object_key(secret).is_some_and(|key| self.assumed.contains(&key))
    }

    /// The errors of the files and objects that could not be loaded, and so are missing from the comparison.
    pub fn errors(&self) -> Vec<Diagnostic> {
        let errors = self.offline.admission.iter().filter(|found| found.is_error());
        errors.map(|error| self.diagnostic_as_given(error)).collect()
    }

    /// The warnings about rendered objects whose namespace is not known, so that their policies may not be found.
    #[doc(hidden)]
    pub fn missing_namespaces(&self) -> Vec<Diagnostic> {
        let warnings = self.offline.admission.iter().filter(|found| found.rule == &NAMESPACE_MISSING);
        warnings.map(|warning| self.diagnostic_as_given(warning)).collect()
    }

    pub(super) fn diagnostic_as_given(&self, found: &Diagnostic) -> Diagnostic {
        Diagnostic { position: found.position.as_ref().map(|it| self.as_given(it)), ..found.clone() }
    }

    /// Whether it serves nothing at all, which suggests that its Gateway is elsewhere.
    pub fn is_without_listeners(&self) -> bool {
        self.model().ports.is_empty() && self.model().fleets.values().all(|ports| ports.is_empty())
    }

    pub(crate) fn model(&self) -> &Model {
        &self.offline.resolver.resolved().model
    }

    /// In a cluster the endpoints of Services and pools come and go, so there they are left out.
    pub(super) fn compares_endpoints(&self, backend: &Origin) -> bool {
        !self.is_for_cluster
            || ![Kind::Service, Kind::InferencePool].map(Kind::as_str).contains(&&*backend.kind)
    }

    /// Those of a Service's port, or of a Backend, whose key has no port.
    pub(super) fn compared_endpoints(&self, backend: &Origin, port: Option<u16>) -> Option<&[Endpoint]> {
        let keys = [port.unwrap_or(0), 0].into_iter().flat_map(|port| {
            [Transport::Tcp, Transport::Udp].map(|transport| EndpointsKey {
                origin: backend.clone(),
                port,
                transport,
            })
        });
        let found = keys
            .filter(|_| self.compares_endpoints(backend))
            .find_map(|key| self.model().endpoints.get(&key));
        found.map(|found| found.endpoints.as_slice())
    }

    /// A Service's EndpointSlices, or a Backend itself, if they are new or differ from those of `old`.
    pub(super) fn endpoints_edited_since(&self, old: &Configuration, backend: &Origin) -> Vec<Origin> {
        let Some(key) = object_key(backend).filter(|_| self.compares_endpoints(backend)) else {
            return Vec::new();
        };
        let (store, slices) = (&self.offline.store, Bucket::endpoints_of(key.clone()));
        let keys = store.keys(&slices).chain(Some(&key).filter(|key| key.kind != Kind::Service));
        keys.filter(|key| store.get(key) != old.offline.store.get(key)).map(origin).collect()
    }

    /// An object, unless it is a placeholder.
    pub(super) fn defined(&self, object: &Origin) -> Option<&Object> {
        let is_defined = |key: &ObjectKey| match key.kind {
            Kind::Secret => !self.assumed.contains(key),
            _ => self.is_cluster || self.offline.sources.locate(key, &FieldPath::ROOT).is_some(),
        };
        self.offline.store.get(&object_key(object).filter(is_defined)?)
    }

    /// The Secrets and ConfigMaps that a policy refers to.
    pub(super) fn data_objects(&self, policy: &Origin) -> Vec<Origin> {
        let mut found = Vec::new();
        if let Some(policy) = object_key(policy).and_then(|key| self.offline.store.get(&key)) {
            each_target(policy, &mut |target| {
                if matches!(target.kind, Kind::Secret | Kind::ConfigMap) {
                    found.push(origin(&target));
                }
            });
        }
        found
    }

    pub(super) fn compared_model(&self) -> Model {
        let mut model = self.model().clone();
        if self.is_for_cluster {
            let kept = model.endpoints.iter().filter(|(key, _)| self.compares_endpoints(&key.origin));
            model.endpoints =
                Arc::new(kept.map(|(key, endpoints)| (key.clone(), Arc::clone(endpoints))).collect());
        }
        model
    }

    /// The automatic certificates that a running process would order.
    pub(super) fn acme_requests(&self) -> Arc<BTreeSet<AcmeKey>> {
        self.offline.resolver.acme_requests()
    }

    pub(super) fn dns_challenges(&self) -> portcullis_store::DnsChallenges {
        self.offline.resolver.dns_challenges(&self.offline.store)
    }

    /// Those that apply to a Gateway.
    pub(super) fn host_owners(&self, gateway: &Origin) -> Option<Arc<HostOwners>> {
        let key = object_key(gateway).filter(|key| key.kind == Kind::Gateway)?;
        self.offline.resolver.host_owners(&self.offline.store, &key)
    }

    pub(super) fn restrictions(&self, parent: &ObjectKey) -> Arc<Restrictions> {
        self.offline.resolver.restrictions(&self.offline.store, parent)
    }

    /// An object, even a placeholder.
    pub(super) fn object(&self, object: &Origin) -> Option<&Object> {
        self.offline.store.get(&object_key(object)?)
    }

    pub(super) fn has_diagnostic(&self, object: &Origin, code: &str) -> bool {
        let diagnostics =
            object_key(object).and_then(|key| self.offline.resolver.resolved().diagnostics.get(&key));
        diagnostics.is_some_and(|all| all.iter().any(|diagnostic| diagnostic.rule.code == code))
    }

    pub(super) fn mesh(&self) -> Mesh<'_> {
        self.offline.mesh()
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.is_cluster
    }

    pub(super) fn is_for_cluster(&self) -> bool {
        self.is_for_cluster
    }

    /// The rules of an Ingress do not correspond to those of its `spec`.
    pub(super) fn source(&self, side: Side, object: &Origin, rule: Option<usize>) -> Source {
        let rule = rule.filter(|_| *object.kind != *Kind::Ingress.as_str());
        let path = rule.map_or(FieldPath::ROOT, |index| FieldPath::of("spec").field("rules").index(index));
        let position = object_key(object).and_then(|key| self.offline.sources.locate(&key, &path));
        Source {
            side,
            object: object.to_string(),
            rule,
            position: position.map(|it| self.as_given(&it).to_string()),
        }
    }

    pub(super) fn as_given(&self, position: &Position) -> Position {
        self.checkout.as_ref().map_or_else(|| position.clone(), |checkout| checkout.as_given(position))
    }
}
