//! Loads one *side* of a `diff`, the old or the new configuration, from files, standard input, a git revision or a
//! cluster. `Configuration` holds the result, and provides the lookups that the rest of `diff` needs.
//!
//! Manifests often refer to objects that they do not contain, such as Secrets that are kept out of git. Such objects
//! are replaced by *placeholders*, so that the routes that need them can still be compared.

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
    /// A path in a revision of the working directory's git repository.
    Git {
        /// The revision, in any form that git accepts.
        revision: String,
        /// The path, relative to the working directory. It need not exist in the work tree.
        path: PathBuf,
    },
    /// The cluster of a kubeconfig context, or of the current one.
    Cluster(Option<String>),
}

impl Input {
    /// Parses `cluster:[CONTEXT]`, `git:REVISION[:PATH]` or a path. `other_argument` is the argument for the other side. A
    /// revision without a path takes its path from there.
    pub fn parse(text: &str, other_argument: &str) -> Input {
        if let Some(context) = text.strip_prefix("cluster:") {
            let context = if context.is_empty() { None } else { Some(context.to_owned()) };
            return Input::Cluster(context);
        }
        let Some(rest) = text.strip_prefix("git:") else { return Input::Path(text.into()) };
        let (revision, path) =
            rest.split_once(':').unwrap_or_else(|| (rest, path_in_argument(other_argument)));
        Input::Git { revision: revision.to_owned(), path: path.into() }
    }
}

/// The path that the argument for one side names, or `.` if it names none.
fn path_in_argument(argument: &str) -> &str {
    if let Some(rest) = argument.strip_prefix("git:") {
        return rest.split_once(':').map_or(".", |(_, path)| path);
    }
    if argument == "-" || argument.starts_with("cluster:") { "." } else { argument }
}

/// How one side of a comparison is read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReadOptions<'o> {
    /// Says how to connect to a cluster and which controller's objects to read. Its `envoy` flag also applies to files.
    pub source: &'o ClusterSource,
    /// The options of the process that serves the configuration.
    pub serving: ServingOptions,
    /// A shell command that renders the manifests, such as `kustomize build`. It runs in the given directory, and its
    /// output is read in place of that directory's files.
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
    /// Whether the objects are meant for a cluster, where something else may create what they refer to.
    is_for_cluster: bool,
    /// Whether the objects were read from a live cluster, and not from manifests.
    is_live_cluster: bool,
    /// The temporary files, if the side is a git revision.
    checkout: Option<Arc<Checkout>>,
    /// The file or directory that was read or rendered.
    path: Option<PathBuf>,
    /// The default namespace that `--namespace` names.
    supplied_namespace: Option<String>,
    /// The files that the side was read from. `None` for a cluster.
    pub(super) files: Option<Files>,
    /// The fields whose values are unknown, because variables or patches set them.
    pub(super) unknown: UnknownFields,
    /// The Secrets that are only assumed to exist: they are placeholders, whose real content is unknown.
    assumed: BTreeSet<ObjectKey>,
}

/// A Secret that is added to a side because the side refers to it but does not contain it.
struct SuppliedSecret {
    secret: Object,
    /// Whether the Secret comes from the work tree. Otherwise it is a placeholder.
    is_real: bool,
}

impl Configuration {
    /// Reads a configuration.
    ///
    /// # Errors
    /// If a path or revision does not exist, the command for rendering fails, or the cluster cannot be read.
    pub fn load(input: &Input, read_options: &ReadOptions<'_>) -> Result<Configuration, FatalError> {
        let ReadOptions { source, render, for_cluster, ref loader, .. } = *read_options;
        let serving = read_options.serving.clone();
        let (given_path, checkout) = match input {
            Input::Path(path) => (path, None),
            Input::Git { revision, path } => {
                let extent = if render.is_some() { Extent::Repository } else { Extent::Path };
                (path, Some(Arc::new(check_out(revision, path, extent)?)))
            }
            Input::Cluster(context) => {
                let access =
                    ConnectOptions { context: context.clone(), ..source.access.clone() }.or_current_context();
                let offline = Offline::read_source(&ClusterSource { access, ..source.clone() }, serving);
                let offline = offline.map_err(|error| FatalError::usage(error.to_string()))?;
                return Ok(Configuration {
                    is_for_cluster: for_cluster,
                    ..Self::from_cluster_objects(offline)
                });
            }
        };

        let path = checkout
            .as_ref()
            .map_or_else(|| given_path.clone(), |checkout| checkout.directory.join(given_path));
        let is_standard_input = path.as_os_str() == "-";
        let files = if let Some(command) = render
            && !is_standard_input
        {
            if !path.is_dir() {
                return Err(FatalError::usage(format!(
                    "--render runs in {}, which must be a directory on both sides",
                    given_path.display()
                )));
            }
            Files::Stream(Rendered::by_command(command, &path)?)
        } else {
            Files::open(path.clone())?
        };

        let (loaded, unknown) = files.load(loader, for_cluster);
        if loaded.diagnostics.iter().any(|diagnostic| diagnostic.rule == &MISSING) {
            return Err(FatalError::usage(format!("{}: no such file or directory", given_path.display())));
        }

        let resolved = if for_cluster {
            Self::for_cluster(ForCluster::new((loaded, unknown), source.envoy, serving)?)
        } else {
            Self::from_files(Offline::new(loaded, source.envoy, serving))
        };

        // Standard input and pipes have no path that could be read again.
        let path = if path.is_dir() || path.is_file() { Some(path) } else { None };
        let supplied_namespace = loader.namespace().map(str::to_owned);
        Ok(Configuration { checkout, path, supplied_namespace, files: Some(files), ..resolved })
    }

    /// A configuration from manifests that are meant for a cluster.
    fn for_cluster(cluster: ForCluster) -> Configuration {
        let admission = cluster.adjust(cluster.offline.admission.clone());
        Configuration {
            is_for_cluster: true,
            assumed: cluster.assumed_secrets(),
            unknown: cluster.unknown,
            ..Self::from_files(Offline { admission, ..cluster.offline })
        }
    }

    /// A configuration of these objects, read as a cluster's manifests,
    /// with the options and source positions of this one.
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
            is_live_cluster: self.is_live_cluster,
            checkout: self.checkout.clone(),
            assumed: self.assumed.clone(),
            ..Self::for_cluster(ForCluster::from_rendered(loaded, engine.is_envoy(), options)?)
        })
    }

    /// A configuration of objects that were read from a cluster. The endpoints of Services are left out of the
    /// comparison, and certificates are compared by their Secrets.
    pub(crate) fn from_cluster_objects(offline: Offline) -> Configuration {
        Configuration { is_for_cluster: true, is_live_cluster: true, ..Self::from_files(offline) }
    }

    #[cfg(test)]
    pub(super) fn of(text: &str) -> Configuration {
        let loaded = portcullis_files::read("-".as_ref(), text.as_bytes());
        let options = ServingOptions {
            mesh: Some(portcullis_resolve::MeshOptions::default()),
            ..ServingOptions::default()
        };
        Self::from_files(Offline::from_loaded(loaded, options, |_| {
            portcullis_resolve::Engine::native_from_files()
        }))
    }

    pub(crate) fn from_files(offline: Offline) -> Configuration {
        Configuration {
            offline,
            is_for_cluster: false,
            is_live_cluster: false,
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

    /// The file or directory that was read. `None` for a cluster or a stream.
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

    /// Adds to each side the Secrets that it refers to but lacks, usually because they are kept out of git. Without its
    /// certificate, an HTTPS site would not be compared at all.
    ///
    /// - If neither side has the Secret, a placeholder is added.
    /// - If the side that lacks it is a git revision, and the other side is a work tree that has it, the real Secret is
    ///   copied.
    /// - In every other case where only one side has the Secret, it stays missing, because the change adds or removes it.
    ///
    /// Returns the names of the added Secrets, to tell the user. Placeholders in manifests for a cluster are left out,
    /// because missing Secrets are normal there.
    ///
    /// # Errors
    /// If no placeholder certificate can be generated.
    pub fn supply_secrets(sides: &mut [Configuration; 2]) -> Result<BTreeSet<String>, FatalError> {
        let [old, new] = sides;
        // Both lists are made first, so that a Secret added to one side is not mistaken for one that the side had.
        let for_old = old.secrets_to_supply(new)?;
        let for_new = new.secrets_to_supply(old)?;

        let mut names = BTreeSet::new();
        for (side, secrets) in [(old, for_old), (new, for_new)] {
            for supplied in &secrets {
                if supplied.is_real || !side.is_for_cluster {
                    names.insert(supplied.secret.key().to_string());
                }
            }
            side.add_secrets(secrets);
        }
        Ok(names)
    }

    /// What to supply for the Secrets that this side refers to and lacks. See `supply_secrets` for the cases.
    fn secrets_to_supply(&self, other: &Configuration) -> Result<Vec<SuppliedSecret>, FatalError> {
        let may_copy_from_work_tree =
            self.checkout.is_some() && other.checkout.is_none() && !other.is_live_cluster;

        let mut supplied = Vec::new();
        for placeholder in self.placeholder_secrets()? {
            let key = placeholder.key();
            let on_other_side =
                if other.assumed.contains(&key) { None } else { other.offline.store.get(&key) };
            match on_other_side {
                Some(real) if may_copy_from_work_tree => {
                    supplied.push(SuppliedSecret { secret: real.clone(), is_real: true });
                }
                // The change itself adds or removes this Secret.
                Some(_) => {}
                None => supplied.push(SuppliedSecret { secret: placeholder, is_real: false }),
            }
        }
        Ok(supplied)
    }

    /// Stores the Secrets, and resolves again.
    fn add_secrets(&mut self, secrets: Vec<SuppliedSecret>) {
        for supplied in &secrets {
            if supplied.is_real {
                self.assumed.remove(&supplied.secret.key());
            } else {
                self.assumed.insert(supplied.secret.key());
            }
        }

        let changes =
            self.offline.store.apply(secrets.into_iter().map(|supplied| Change::Put(supplied.secret)));
        self.offline.resolver.update(&self.offline.store, &changes);
    }

    /// The files of this side that git ignores. Empty unless this side is the work tree and `other` is a revision.
    pub(super) fn ignored_files(&self, other: &Configuration) -> BTreeSet<PathBuf> {
        let is_work_tree = self.checkout.is_none() && other.checkout.is_some();
        if !is_work_tree {
            return BTreeSet::new();
        }
        self.files.as_ref().and_then(Files::directory).map_or_default(ignored_files)
    }

    /// A placeholder for each Secret that this side refers to and lacks. A side that is meant for a cluster got its
    /// placeholders when it was loaded, so those are returned.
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
        let errors = self.offline.admission.iter().filter(|diagnostic| diagnostic.is_error());
        errors.map(|error| self.diagnostic_as_given(error)).collect()
    }

    /// The warnings about rendered objects whose namespace is not known, so that their policies may not be found.
    #[doc(hidden)]
    pub fn missing_namespaces(&self) -> Vec<Diagnostic> {
        let warnings =
            self.offline.admission.iter().filter(|diagnostic| diagnostic.rule == &NAMESPACE_MISSING);
        warnings.map(|warning| self.diagnostic_as_given(warning)).collect()
    }

    /// The diagnostic with its position as the user would name it. See `as_given`.
    pub(super) fn diagnostic_as_given(&self, diagnostic: &Diagnostic) -> Diagnostic {
        Diagnostic {
            position: diagnostic.position.as_ref().map(|position| self.as_given(position)),
            ..diagnostic.clone()
        }
    }

    /// Whether the configuration serves nothing at all, which suggests that its Gateway is defined elsewhere.
    pub fn is_without_listeners(&self) -> bool {
        self.model().ports.is_empty() && self.model().fleets.values().all(|ports| ports.is_empty())
    }

    pub(crate) fn model(&self) -> &Model {
        &self.offline.resolver.resolved().model
    }

    /// Whether the backend's endpoints take part in the comparison. In a cluster the endpoints of Services and pools
    /// come and go, so there they are left out.
    pub(super) fn compares_endpoints(&self, backend: &Origin) -> bool {
        let is_service_or_pool =
            [Kind::Service, Kind::InferencePool].map(Kind::as_str).contains(&&*backend.kind);
        !(self.is_for_cluster && is_service_or_pool)
    }

    /// The endpoints of a Service's port or of a Backend. `None` if they are unknown or not compared.
    pub(super) fn compared_endpoints(&self, backend: &Origin, port: Option<u16>) -> Option<&[Endpoint]> {
        if !self.compares_endpoints(backend) {
            return None;
        }

        // The endpoints of a Backend object are stored under port 0, whatever port the reference names. So try the
        // reference's port first, and then 0.
        for port in [port.unwrap_or(0), 0] {
            for transport in [Transport::Tcp, Transport::Udp] {
                let key = EndpointsKey { origin: backend.clone(), port, transport };
                if let Some(endpoint_set) = self.model().endpoints.get(&key) {
                    return Some(endpoint_set.endpoints.as_slice());
                }
            }
        }
        None
    }

    /// The objects that define a backend's endpoints, and are new or differ from those of `old`. These are a Service's
    /// EndpointSlices, or a Backend itself.
    pub(super) fn endpoints_edited_since(&self, old: &Configuration, backend: &Origin) -> Vec<Origin> {
        if !self.compares_endpoints(backend) {
            return Vec::new();
        }
        let Some(backend_key) = object_key(backend) else { return Vec::new() };

        let store = &self.offline.store;
        let slices = Bucket::endpoints_of(backend_key.clone());
        let mut keys: Vec<&ObjectKey> = store.keys(&slices).collect();
        if backend_key.kind != Kind::Service {
            keys.push(&backend_key);
        }
        keys.into_iter().filter(|key| store.get(key) != old.offline.store.get(key)).map(origin).collect()
    }

    /// The object as the input defines it. `None` if it is missing or only a placeholder.
    pub(super) fn defined(&self, object: &Origin) -> Option<&Object> {
        let key = object_key(object)?;
        let is_defined = match key.kind {
            Kind::Secret => !self.assumed.contains(&key),
            // A side that was read from a cluster has no placeholders. In files, every real object has a position.
            _ => self.is_live_cluster || self.offline.sources.locate(&key, &FieldPath::ROOT).is_some(),
        };
        if is_defined { self.offline.store.get(&key) } else { None }
    }

    /// The Secrets and ConfigMaps that a policy refers to.
    pub(super) fn data_objects(&self, policy: &Origin) -> Vec<Origin> {
        let mut objects = Vec::new();
        if let Some(policy) = object_key(policy).and_then(|key| self.offline.store.get(&key)) {
            each_target(policy, &mut |target| {
                if matches!(target.kind, Kind::Secret | Kind::ConfigMap) {
                    objects.push(origin(&target));
                }
            });
        }
        objects
    }

    /// A copy of the model without the endpoints that are not compared.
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

    /// The namespaces that a Gateway allows to have routes for each hostname. `None` if it has no such list.
    pub(super) fn host_owners(&self, gateway: &Origin) -> Option<Arc<HostOwners>> {
        let key = object_key(gateway).filter(|key| key.kind == Kind::Gateway)?;
        self.offline.resolver.host_owners(&self.offline.store, &key)
    }

    pub(super) fn restrictions(&self, parent: &ObjectKey) -> Arc<Restrictions> {
        self.offline.resolver.restrictions(&self.offline.store, parent)
    }

    /// The object from the store, even if it is a placeholder.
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

    pub(super) fn is_live_cluster(&self) -> bool {
        self.is_live_cluster
    }

    pub(super) fn is_for_cluster(&self) -> bool {
        self.is_for_cluster
    }

    /// Where an object, or one of its rules, is defined.
    pub(super) fn source(&self, side: Side, object: &Origin, rule: Option<usize>) -> Source {
        // The rules that an Ingress is translated to do not correspond to those of its `spec`.
        let is_ingress = *object.kind == *Kind::Ingress.as_str();
        let rule = if is_ingress { None } else { rule };
        let path = rule.map_or(FieldPath::ROOT, |index| FieldPath::of("spec").field("rules").index(index));
        let position = object_key(object).and_then(|key| self.offline.sources.locate(&key, &path));
        Source {
            side,
            object: object.to_string(),
            rule,
            position: position.map(|position| self.as_given(&position).to_string()),
        }
    }

    /// The position as the user would name it. In a git revision, `REVISION:` replaces the temporary directory.
    pub(super) fn as_given(&self, position: &Position) -> Position {
        self.checkout.as_ref().map_or_else(|| position.clone(), |checkout| checkout.as_given(position))
    }
}
