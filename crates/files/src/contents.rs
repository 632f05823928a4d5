//! Parses the bytes of one manifest file into objects and diagnostics.
//!
//! Each object goes through *admission*, the validation that an API server would do, and is admitted or *rejected*. A
//! rejected object does not affect the others. But some errors, such as invalid YAML, make the whole file *unusable*.
//!
//! A *protecting* policy is one that can restrict requests, for example by authentication. Such a policy is remembered
//! even if it is rejected or its file is unusable, so that its targets are blocked instead of being served without it.

mod definition;
pub(crate) mod explain;
mod non_objects;
mod sops;
mod templates;

use crate::checkout::{Deployment, UnknownFields};
use crate::kustomize::{Kustomization, in_namespace};
use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_FILE_BYTES, MAX_OBJECT_NODES, MAX_REJECTED_NODES};
use crate::missing_namespaces::NamespaceUse;
use crate::positions::{Layouts, Source, at};
use crate::rules::{NOT_A_MANIFEST, NOT_AN_OBJECT, NOT_YAML, TOO_LARGE, TOO_MANY_REJECTED};
use crate::yaml::{self, Content, InvalidDocument, Location, Node, ParseError, Scalar};
use crate::{encoding, invisible, test_file};
pub(crate) use definition::Definition;
use portcullis_api::diagnostic::{CappedDiagnostics, with_separators};
use portcullis_api::pod::Pod;
use portcullis_api::{AdmissionResult, Diagnostic, FieldPath, Kind, Object, ObjectKey, Position, admit};
use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The label that an API server gives every Namespace.
pub(crate) const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// The parsed contents of a file.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) definitions: Vec<Definition>,
    pub(crate) diagnostics: Vec<Diagnostic>,
    /// Whether the kind or name of some document could not be read. An object that the file had before and now lacks
    /// may be that document, and so must not count as deleted.
    pub(crate) has_unidentified: bool,
    /// The first document that is neither a Kubernetes object nor an error. It may be all that is left of a
    /// truncated file.
    pub(crate) non_object: Option<Position>,
    /// If the file is a kustomization, its patch files, relative to its directory.
    pub(crate) patches: Vec<PathBuf>,
    /// When a GitOps checkout is read: the fields that have a made-up value, because the value of a variable is not
    /// known.
    pub(crate) unknown: UnknownFields,
    /// Which namespaces the objects name, and whether any leaves its namespace out.
    pub(crate) namespace_use: NamespaceUse,
}

/// Why a file cannot be used.
#[derive(Debug)]
pub(crate) struct UnusableFile {
    pub(crate) diagnostics: Vec<Diagnostic>,
    /// The protecting policies among the file's readable documents. Their targets must not be served unprotected.
    pub(crate) policies: Vec<Definition>,
}

impl UnusableFile {
    /// A file that is unusable for the reasons in `diagnostics`. Each of `policies` is a definition and the YAML that
    /// it came from.
    fn new(diagnostics: Vec<Diagnostic>, policies: Vec<(Definition, Node)>) -> Self {
        let policies =
            policies.into_iter().map(|(policy, node)| policy.unusable(&node, &diagnostics)).collect();
        Self { diagnostics, policies }
    }
}

impl From<Diagnostic> for UnusableFile {
    fn from(diagnostic: Diagnostic) -> Self {
        Self { diagnostics: vec![diagnostic], policies: Vec::new() }
    }
}

/// Parses a file into its objects. A file with route tests, which may lie among the manifests, has no objects.
///
/// `namespace` replaces `default` for objects that name none. `deployment` is given when a GitOps checkout is read, and
/// supplies the namespace and variables that Flux or kustomize would apply.
///
/// The error has the diagnostics that make the file unusable, and also those for the rest of the file.
pub(crate) fn read(
    file: &Arc<PathBuf>,
    bytes: &[u8],
    namespace: Option<&str>,
    deployment: Option<&Deployment>,
) -> Result<Contents, UnusableFile> {
    let decoded = decode(bytes);
    let is_test_file = match &decoded {
        Ok(text) => test_file::is_test_file(text),
        Err(error) => error.rule != &TOO_LARGE && test_file::is_test_file(&String::from_utf8_lossy(bytes)),
    };
    if is_test_file {
        return Ok(Contents::default());
    }

    let text = decoded.map_err(|parse_error| diagnostic(file, parse_error))?;
    let mut documents = DocumentCollector { deployment, ..DocumentCollector::new(file, namespace) };
    yaml::parse(&text, |document| match document {
        Ok(node) => documents.document(&node),
        Err(invalid_document) => documents.invalid_document(invalid_document),
    });

    let mut diagnostics = documents.diagnostics.into_vec();
    let mut parse_errors = documents.parse_errors.into_vec();
    let Some(first_error) = parse_errors.first_mut() else {
        return Ok(Contents { diagnostics, ..documents.contents });
    };

    // The text around the first syntax error may show its cause.
    if first_error.rule == &NOT_YAML
        && let Some(position) = first_error.position.clone()
    {
        let lines = lines_up_to(&text, position.line);
        if let Some(template) = templates::syntax_error_cause(file, &text, &lines) {
            return Err(UnusableFile::new(vec![template.at(position)], documents.policies));
        }
        explain::syntax_error(first_error, &lines);
    }
    diagnostics.extend(parse_errors);
    Err(UnusableFile::new(diagnostics, documents.policies))
}

/// Decodes a file's text. Fails if the file exceeds the size limit, or is not text.
pub(crate) fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, ParseError> {
    if bytes.len() as u64 > MAX_FILE_BYTES {
        let message = format!("larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(ParseError::with_rule(&TOO_LARGE, Location::START, message));
    }
    encoding::decode(bytes)
}

/// The diagnostic for a parse error in `file`.
pub(crate) fn diagnostic(file: &Arc<PathBuf>, parse_error: ParseError) -> Diagnostic {
    let diagnostic = Diagnostic::new(parse_error.rule, FieldPath::ROOT, parse_error.message)
        .at(at(file, parse_error.location));
    Diagnostic { hint: parse_error.hint, ..diagnostic }
}

/// The line `last` and the two before it, with their numbers. A parser may notice an error slightly after its cause.
pub(crate) fn lines_up_to(text: &str, last: u32) -> Vec<(u32, &str)> {
    (1..=last).zip(text.lines()).skip_while(|(number, _)| last - number > 2).collect()
}

/// Whether a text names an API group of the Gateway API or of Envoy Gateway.
pub(crate) fn mentions_gateway_api(text: &str) -> bool {
    text.contains("gateway.networking.") || text.contains("gateway.envoyproxy.")
}

/// Formats a directory as a command argument in a hint.
pub(crate) fn folder_argument(folder: Option<&Path>) -> std::path::Display<'_> {
    folder.filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")).display()
}

/// Collects the documents of one file.
struct DocumentCollector<'a> {
    file: &'a Arc<PathBuf>,
    namespace: Option<&'a str>,
    deployment: Option<&'a Deployment>,
    /// What has been collected so far, apart from the diagnostics.
    contents: Contents,
    /// Records where in the file each field is, so that diagnostics can point to it.
    layouts: Layouts,
    diagnostics: CappedDiagnostics,
    /// Errors that make the whole file unusable.
    parse_errors: CappedDiagnostics,
    /// The protecting policies, kept in case the file turns out to be unusable.
    policies: Vec<(Definition, Node)>,
    /// The number of YAML nodes in the objects rejected so far. Rejected objects are kept in memory as they were
    /// written, so past `MAX_REJECTED_NODES`, no more objects are read.
    rejected_nodes: usize,
    /// Whether the previous document was an object of a supported kind. If so, a document without a kind may be that
    /// object's second half, cut off by a stray `---`.
    follows_object: bool,
}

impl<'a> DocumentCollector<'a> {
    fn new(file: &'a Arc<PathBuf>, namespace: Option<&'a str>) -> Self {
        Self {
            file,
            namespace,
            deployment: None,
            contents: Contents::default(),
            layouts: Layouts::default(),
            diagnostics: CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE),
            parse_errors: CappedDiagnostics::new(MAX_DIAGNOSTICS_PER_RULE),
            policies: Vec::new(),
            rejected_nodes: 0,
            follows_object: false,
        }
    }

    fn parse_error(&mut self, parse_error: ParseError) {
        self.parse_errors.push(diagnostic(self.file, parse_error));
    }

    /// Handles a document that makes its file unusable. If the readable `rest` of the document is a protecting policy,
    /// that policy is remembered, so that its targets can be blocked.
    fn invalid_document(&mut self, InvalidDocument { parse_errors, rest }: InvalidDocument) {
        for parse_error in parse_errors {
            self.parse_error(parse_error);
        }
        if self.rejected_nodes > MAX_REJECTED_NODES {
            return;
        }

        let Some(node) = rest else { return };
        let kind = node.get("kind").and_then(Node::as_str);
        if !Kind::ALL.iter().any(|known| known.can_protect() && Some(known.as_str()) == kind) {
            return;
        }

        let AdmissionResult { key, diagnostics, .. } = admit(in_namespace(node.to_json(), self.namespace));
        let source = self.layouts.source(self.file, &node);
        self.count_rejected(node.count(), node.location);
        if let Some(policy) = Definition::rejected(key, &diagnostics, &node, &source).pop() {
            self.policies.push((policy, node));
        }
    }

    /// Records a diagnostic at the position of `node`.
    fn report(&mut self, diagnostic: Diagnostic, node: &Node) {
        self.diagnostics.push(diagnostic.at(at(self.file, node.location)));
    }

    /// Handles a valid YAML document: either another tool's file, or objects.
    fn document(&mut self, node: &Node) {
        let follows_object = std::mem::take(&mut self.follows_object);
        if let Some(Kustomization { diagnostic, patches }) = Kustomization::parse(self.file, node) {
            self.contents.patches.extend(patches);
            self.report(diagnostic, node);
        } else if let Some(chart) = templates::chart(self.file, node) {
            self.report(chart, node);
        } else if non_objects::is_untyped(node) && !non_objects::is_damaged_object(node, follows_object) {
            let message = "not a Kubernetes object: it has neither apiVersion nor kind";
            self.report(Diagnostic::new(&NOT_A_MANIFEST, FieldPath::ROOT, message), node);
            self.record_non_object(node);
        } else {
            self.objects(node);
        }
    }

    /// Records a document that is not a Kubernetes object, and so may be what is left of one.
    fn record_non_object(&mut self, node: &Node) {
        self.contents.non_object.get_or_insert_with(|| at(self.file, node.location));
        self.contents.has_unidentified = true;
    }

    /// Handles an object, or a `List` of objects.
    fn objects(&mut self, node: &Node) {
        if self.rejected_nodes > MAX_REJECTED_NODES {
            return;
        }

        if let Some(ObjectList { items, kind, version }) = object_list(node) {
            for item in items {
                self.objects(&standalone_item(item, kind, version));
            }
            return;
        }
        match &node.content {
            Content::Mapping(_) => self.object(node),
            content => {
                self.report(not_a_mapping(content), node);
                self.contents.has_unidentified = true;
            }
        }
    }

    /// Validates one object and records its definitions and diagnostics, whether it is accepted or rejected.
    fn object(&mut self, node: &Node) {
        let node_count = node.count();
        if node_count > MAX_OBJECT_NODES {
            return self.parse_error(ParseError::object_too_large(node.location));
        }

        let source = self.layouts.source(self.file, node);
        let admitted = match self.deployment {
            Some(deployment) => deployment.admit(node.to_json(), self.namespace, &mut self.contents.unknown),
            None => admit(in_namespace(node.to_json(), self.namespace)),
        };
        let admitted = with_root_cause(admitted, self.file, node, self.deployment.is_some());

        self.follows_object = admitted.key.is_some();
        self.record_namespace(node, admitted.key.as_ref());
        if admitted.key.is_none() && admitted.diagnostics.iter().any(Diagnostic::is_error) {
            self.contents.has_unidentified = true;
        } else if node.get("metadata").is_none() {
            // A file that is cut off inside `kind` seems to end with an object of an unsupported kind. Only the missing
            // `metadata` shows that.
            self.record_non_object(node);
        }

        let definitions = match (admitted.key, admitted.object) {
            (Some(key), Some(object)) => {
                vec![Definition::admitted(key, with_server_metadata(object), source.clone())]
            }
            (key, _) => Definition::rejected(key, &admitted.diagnostics, node, &source),
        };
        self.diagnostics.extend(admitted.diagnostics.into_iter().map(|diagnostic| {
            let position = source.locate(&diagnostic.path);
            explain::with_cause(diagnostic, node).at(position)
        }));

        if definitions.iter().any(|definition| definition.object.is_none()) {
            self.count_rejected(node_count, node.location);
        }

        // If a rejected document has several definitions, the last one is the one that blocks its targets.
        if let Some(policy) = definitions.last()
            && policy.key.kind.can_protect()
        {
            self.policies.push((policy.clone(), node.clone()));
        }
        self.contents.definitions.extend(definitions);
        if let Some(pod) = self.pod(node, source) {
            self.contents.definitions.push(pod);
        }
    }

    /// Records the file's first object that names a namespace other than `default`, and its first object that needs a
    /// namespace but has none. A mix of both suggests that the user forgot a namespace, which is warned about later.
    fn record_namespace(&mut self, node: &Node, key: Option<&ObjectKey>) {
        let namespace_use = &mut self.contents.namespace_use;
        let written = node.get("metadata").and_then(|metadata| metadata.get("namespace")?.as_str());
        if let Some(written) = written.filter(|name| !name.is_empty()) {
            if written != "default"
                && namespace_use.named.is_none()
                && portcullis_api::names::Namespace::new(written).is_ok()
            {
                namespace_use.named = Some(written.to_owned());
            }
            return;
        }

        let has_default_namespace =
            self.namespace.is_some() || self.deployment.is_some_and(Deployment::sets_namespace);
        if let Some(key) = key
            && key.kind.is_namespaced()
            && !has_default_namespace
        {
            namespace_use.defaulted.get_or_insert_with(|| (key.clone(), at(self.file, node.location)));
        }
    }

    /// The definition of a Pod that has an IP address. `None` for any other object.
    ///
    /// Admission ignores Pods, but they are needed as the members of InferencePools, so they are read here.
    ///
    /// In a GitOps checkout, Pods are ignored, since the real cluster has its own.
    fn pod(&self, node: &Node, source: Source) -> Option<Definition> {
        if self.deployment.is_some() || node.get("kind").and_then(Node::as_str) != Some(Kind::Pod.as_str()) {
            return None;
        }
        let pod = Object::from(Pod::from_manifest(&in_namespace(node.to_json(), self.namespace))?);
        Some(Definition::admitted(pod.key(), pod, source))
    }

    /// Counts the `nodes` of a rejected object, and makes the file unusable once there are too many.
    fn count_rejected(&mut self, nodes: usize, location: Location) {
        self.rejected_nodes += nodes;
        if self.rejected_nodes > MAX_REJECTED_NODES {
            let limit = with_separators(MAX_REJECTED_NODES);
            let message =
                format!("the rejected objects up to here have more than {limit} nodes; reading stops");
            self.parse_error(ParseError::with_rule(&TOO_MANY_REJECTED, location, message));
        }
    }
}

/// Looks in an object's text for a root cause of its errors: encryption, an invisible character, or an unrendered
/// template. If there is one, the object is rejected with that cause in place of the confusing errors that follow from
/// it. Otherwise `admitted` is returned unchanged.
///
/// `is_substituted` says that the object's variables were replaced before admission. `node` still shows them, but they
/// are then no reason to reject an object that was admitted.
fn with_root_cause(
    mut admitted: AdmissionResult,
    file: &Path,
    node: &Node,
    is_substituted: bool,
) -> AdmissionResult {
    let document = admitted.diagnostics.first().and_then(|first| first.document.clone());
    let cause = sops::encrypted(file, node, admitted.key.as_ref().map(|key| key.kind))
        .or_else(|| explain::invisible_name(node, &admitted.diagnostics));

    if let Some(cause) = cause {
        admitted.diagnostics = vec![cause];
    } else {
        if is_substituted && admitted.object.is_some() {
            return admitted;
        }
        let is_template = templates::replace_errors(file, node, &mut admitted.diagnostics);
        if !is_template {
            return admitted;
        }
    }

    if let Some(cause) = admitted.diagnostics.first_mut() {
        cause.object.clone_from(&admitted.key);
        cause.document = document;
    }
    admitted.object = None;
    admitted
}

/// The error for a document that is a scalar or a list, where an object is expected.
fn not_a_mapping(content: &Content) -> Diagnostic {
    let diagnostic = |message: String| Diagnostic::new(&NOT_AN_OBJECT, FieldPath::ROOT, message);
    let message = "a document that is not a mapping";
    match content {
        Content::Scalar(scalar) => match invisible::find(&scalar.text) {
            Some(character) => {
                diagnostic(format!("{message}; it contains {character}")).with_hint(invisible::HINT)
            }
            None => diagnostic(message.to_owned()),
        },
        _ => diagnostic(message.to_owned())
            .with_hint("separate objects with ---, or put them into the items of a List"),
    }
}

/// An object whose kind ends in `List`.
struct ObjectList<'n> {
    items: &'n [Node],
    /// The kind of the items that omit theirs. Empty for a plain `List`.
    kind: &'n str,
    /// The `apiVersion` of the items that omit their kind.
    version: &'n str,
}

/// Reads `node` as a list of objects. `None` if it is not one.
fn object_list(node: &Node) -> Option<ObjectList<'_>> {
    /// Longer than any real kind or `apiVersion`. Bounded because both are copied into every item.
    const MAX_NAME_BYTES: usize = 320;
    let name = |key| node.get(key)?.as_str().filter(|name| name.len() <= MAX_NAME_BYTES);

    let kind = name("kind")?.strip_suffix("List")?;
    let version = name("apiVersion")?;
    let Content::Sequence(items) = &node.get("items")?.content else { return None };
    Some(ObjectList { items, kind, version })
}

/// A list item as a standalone object. API servers omit the kind and version from the items of typed lists.
fn standalone_item(item: &Node, kind: &str, version: &str) -> Node {
    let location = item.location;
    match &item.content {
        Content::Mapping(entries) if !kind.is_empty() && item.get("kind").is_none() => {
            let written = entries.iter().filter(|entry| &*entry.key != "apiVersion").cloned();
            let implied = [("apiVersion", version), ("kind", kind)].map(|(key, text)| {
                let value = Node { location, content: Content::Scalar(Scalar::text(text)) };
                yaml::Entry { key: key.into(), location, value }
            });
            Node { location, content: Content::Mapping(written.chain(implied).collect()) }
        }
        _ => item.clone(),
    }
}

/// Adds the metadata that an API server would add.
fn with_server_metadata(mut object: Object) -> Object {
    let is_namespace = object.kind() == Kind::Namespace;
    let metadata = object.metadata_mut();
    metadata.generation = Some(1);
    if is_namespace {
        let name = metadata.name.clone().unwrap_or_default();
        metadata.labels.get_or_insert_default().insert(NAMESPACE_NAME.to_owned(), name);
    }
    object
}
