//! From the bytes of a file to the objects in it.

mod explain;
mod mention;
mod non_objects;
mod sops;
mod templates;

use crate::kustomize::{Kustomization, in_namespace};
use crate::limits::{MAX_DIAGNOSTICS_PER_RULE, MAX_FILE_BYTES, MAX_OBJECT_NODES, MAX_REJECTED_NODES};
use crate::positions::{Layouts, at};
use crate::rules::{NOT_A_MANIFEST, NOT_AN_OBJECT, NOT_YAML, TOO_LARGE, TOO_MANY_REJECTED};
use crate::yaml::{self, Content, Damaged, Fault, Node, Place, Scalar};
use crate::{encoding, invisible};
pub(crate) use mention::Mention;
use portcullis_api::diagnostic::{Capped, grouped};
use portcullis_api::{Admitted, Diagnostic, FieldPath, Kind, Object, Position, admit};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The label that an API server gives every Namespace.
pub(crate) const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// What a file says.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) mentions: Vec<Mention>,
    pub(crate) diagnostics: Vec<Diagnostic>,
    /// Some document could not be told apart: any object missing here may be the one it was.
    pub(crate) anonymous: bool,
    /// The first document that is not a Kubernetes object and no error. It may be all that is left of the file.
    pub(crate) non_object: Option<Position>,
    /// The patch files that it names as a kustomization, relative to its folder.
    pub(crate) patches: Vec<PathBuf>,
}

/// Why a file cannot be used.
#[derive(Debug)]
pub(crate) struct Unusable {
    pub(crate) diagnostics: Vec<Diagnostic>,
    /// The protecting policies in those of its documents that could be read: their targets must not be served open.
    pub(crate) policies: Vec<Mention>,
}

impl From<Diagnostic> for Unusable {
    fn from(diagnostic: Diagnostic) -> Self {
        Self { diagnostics: vec![diagnostic], policies: Vec::new() }
    }
}

/// Reads a file; an error is all that keeps it from being read, with what is wrong in the rest of it.
/// `namespace` is for objects that name none, in place of `default`.
pub(crate) fn read(file: &Arc<PathBuf>, bytes: &[u8], namespace: Option<&str>) -> Result<Contents, Unusable> {
    if bytes.len() as u64 > MAX_FILE_BYTES {
        let message = format!("larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(diagnostic(file, Fault::of(&TOO_LARGE, Place::START, message)).into());
    }
    let text = encoding::decode(bytes).map_err(|fault| diagnostic(file, fault))?;
    let mut documents = Documents::new(file, namespace);
    yaml::parse(&text, |document| match document {
        Ok(node) => documents.document(&node),
        Err(damaged) => documents.damaged(damaged),
    });
    let (diagnostics, mut faults) = (documents.diagnostics.into_vec(), documents.faults.into_vec());
    let unusable = |diagnostics: Vec<Diagnostic>| {
        let policies =
            documents.policies.into_iter().map(|(policy, node)| policy.unusable(&node, &diagnostics));
        Unusable { policies: policies.collect(), diagnostics }
    };
    let Some(first) = faults.first_mut() else { return Ok(Contents { diagnostics, ..documents.contents }) };
    if let Some(position) = first.position.clone().filter(|_| first.rule == &NOT_YAML) {
        let lines = lines_up_to(&text, position.line);
        if let Some(template) = templates::unparsed(file, &text, &lines) {
            return Err(unusable(vec![template.at(position)]));
        }
        explain::syntax_error(first, &lines);
    }
    Err(unusable(diagnostics.into_iter().chain(faults).collect()))
}

fn diagnostic(file: &Arc<PathBuf>, fault: Fault) -> Diagnostic {
    let diagnostic = Diagnostic::new(fault.rule, FieldPath::ROOT, fault.message).at(at(file, fault.place));
    Diagnostic { hint: fault.hint, ..diagnostic }
}

/// A line and the two before it, with their numbers: a parser may notice an error a little after its cause.
fn lines_up_to(text: &str, last: u32) -> Vec<(u32, &str)> {
    (1..=last).zip(text.lines()).skip_while(|(number, _)| last - number > 2).collect()
}

/// Whether a text names an API group of the Gateway API or of Envoy Gateway.
pub(crate) fn mentions_gateway_api(text: &str) -> bool {
    text.contains("gateway.networking.") || text.contains("gateway.envoyproxy.")
}

/// A folder as an argument of a command in a hint.
pub(crate) fn folder_argument(folder: Option<&Path>) -> std::path::Display<'_> {
    folder.filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")).display()
}

/// Takes the documents of one file.
struct Documents<'a> {
    file: &'a Arc<PathBuf>,
    namespace: Option<&'a str>,
    contents: Contents,
    layouts: Layouts,
    diagnostics: Capped,
    /// What keeps the whole file from being used.
    faults: Capped,
    /// The policies that can protect, in case the file turns out to be unusable.
    policies: Vec<(Mention, Node)>,
    rejected_nodes: usize,
    /// Whether the last document was an object of a kind that is read.
    follows_object: bool,
}

impl<'a> Documents<'a> {
    fn new(file: &'a Arc<PathBuf>, namespace: Option<&'a str>) -> Self {
        Self {
            file,
            namespace,
            contents: Contents::default(),
            layouts: Layouts::default(),
            diagnostics: Capped::new(MAX_DIAGNOSTICS_PER_RULE),
            faults: Capped::new(MAX_DIAGNOSTICS_PER_RULE),
            policies: Vec::new(),
            rejected_nodes: 0,
            follows_object: false,
        }
    }

    fn fault(&mut self, fault: Fault) {
        self.faults.push(diagnostic(self.file, fault));
    }

    /// Takes a document that makes its file unusable. If it is a protecting policy, its targets are kept.
    fn damaged(&mut self, Damaged { faults, rest }: Damaged) {
        faults.into_iter().for_each(|fault| self.fault(fault));
        let Some(node) = rest.filter(|_| self.rejected_nodes <= MAX_REJECTED_NODES) else { return };
        let kind = node.get("kind").and_then(Node::as_str);
        if !Kind::ALL.iter().any(|known| known.can_protect() && Some(known.as_str()) == kind) {
            return;
        }
        let Admitted { key, diagnostics, .. } = admit(in_namespace(node.to_json(), self.namespace));
        let source = self.layouts.source(self.file, &node);
        self.count_rejected(node.count(), node.place);
        self.policies
            .extend(Mention::rejected(key, &diagnostics, &node, &source).pop().map(|one| (one, node)));
    }

    fn report(&mut self, diagnostic: Diagnostic, node: &Node) {
        self.diagnostics.push(diagnostic.at(at(self.file, node.place)));
    }

    /// Takes a document: another tool's file, or objects.
    fn document(&mut self, node: &Node) {
        let follows_object = std::mem::take(&mut self.follows_object);
        if let Some(Kustomization { diagnostic, patches }) = Kustomization::of(self.file, node) {
            self.contents.patches.extend(patches);
            self.report(diagnostic, node);
        } else if let Some(chart) = templates::chart(self.file, node) {
            self.report(chart, node);
        } else if non_objects::is_untyped(node) && !non_objects::is_damaged_object(node, follows_object) {
            let message = "not a Kubernetes object: it has neither apiVersion nor kind";
            self.report(Diagnostic::new(&NOT_A_MANIFEST, FieldPath::ROOT, message), node);
            self.note_non_object(node);
        } else {
            self.objects(node);
        }
    }

    fn note_non_object(&mut self, node: &Node) {
        self.contents.non_object.get_or_insert_with(|| at(self.file, node.place));
        self.contents.anonymous = true;
    }

    /// Takes an object, or a `List` of them.
    fn objects(&mut self, node: &Node) {
        if self.rejected_nodes > MAX_REJECTED_NODES {
            return;
        }
        if let Some((items, kind, version)) = list_items(node) {
            return items.iter().for_each(|item| self.objects(&of_list(item, kind, version)));
        }
        match &node.content {
            Content::Mapping(_) => self.object(node),
            content => {
                self.report(not_a_mapping(content), node);
                self.contents.anonymous = true;
            }
        }
    }

    fn object(&mut self, node: &Node) {
        let nodes = node.count();
        if nodes > MAX_OBJECT_NODES {
            return self.fault(Fault::object_too_large(node.place));
        }
        let source = self.layouts.source(self.file, node);
        let admitted = judge(self.file, node, self.namespace);
        self.follows_object = admitted.key.is_some();
        if admitted.key.is_none() && admitted.diagnostics.iter().any(Diagnostic::is_error) {
            self.contents.anonymous = true;
        } else if node.get("metadata").is_none() {
            self.note_non_object(node); // a file that ends within `kind` names a kind that is not read
        }
        let mentions = match (admitted.key, admitted.object) {
            (Some(key), Some(object)) => vec![Mention::admitted(key, completed(object), source.clone())],
            (key, _) => Mention::rejected(key, &admitted.diagnostics, node, &source),
        };
        self.diagnostics.extend(admitted.diagnostics.into_iter().map(|diagnostic| {
            let position = source.locate(&diagnostic.path);
            explain::with_cause(diagnostic, node).at(position)
        }));
        if mentions.iter().any(|mention| mention.object.is_none()) {
            self.count_rejected(nodes, node.place);
        }
        let policy = mentions.last().filter(|mention| mention.key.kind.can_protect());
        self.policies.extend(policy.map(|policy| (policy.clone(), node.clone())));
        self.contents.mentions.extend(mentions);
    }

    fn count_rejected(&mut self, nodes: usize, place: Place) {
        self.rejected_nodes += nodes;
        if self.rejected_nodes > MAX_REJECTED_NODES {
            let limit = grouped(MAX_REJECTED_NODES);
            let message =
                format!("the rejected objects up to here have more than {limit} nodes; reading stops");
            self.fault(Fault::of(&TOO_MANY_REJECTED, place, message));
        }
    }
}

/// Admits an object, unless its text shows that it is not what its author means; then that is the diagnostic.
fn judge(file: &Path, node: &Node, namespace: Option<&str>) -> Admitted {
    let mut admitted = admit(in_namespace(node.to_json(), namespace));
    let document = admitted.diagnostics.first().and_then(|first| first.document.clone());
    let cause = sops::encrypted(file, node, admitted.key.as_ref().map(|key| key.kind))
        .or_else(|| explain::invisible_name(node, &admitted.diagnostics));
    match cause {
        Some(cause) => admitted.diagnostics = vec![cause],
        None if templates::replace_errors(file, node, &mut admitted.diagnostics) => {}
        None => return admitted,
    }
    if let Some(cause) = admitted.diagnostics.first_mut() {
        (cause.object, cause.document) = (admitted.key.clone(), document);
    }
    admitted.object = None;
    admitted
}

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

/// The items of an object whose kind ends in `List`, with the kind and version of items that say none.
fn list_items(node: &Node) -> Option<(&[Node], &str, &str)> {
    /// More than any kind or `apiVersion` has; both are copied into every item.
    const MAX_NAME_BYTES: usize = 320;
    let name = |key| node.get(key)?.as_str().filter(|name| name.len() <= MAX_NAME_BYTES);
    let (kind, version) = (name("kind")?.strip_suffix("List")?, name("apiVersion")?);
    match &node.get("items")?.content {
        Content::Sequence(items) => Some((items, kind, version)),
        Content::Mapping(_) | Content::Scalar(_) => None,
    }
}

/// An item as if it stood alone: API servers leave kind and version out of the items of typed lists.
fn of_list(item: &Node, kind: &str, version: &str) -> Node {
    let place = item.place;
    match &item.content {
        Content::Mapping(entries) if !kind.is_empty() && item.get("kind").is_none() => {
            let written = entries.iter().filter(|entry| &*entry.key != "apiVersion").cloned();
            let implied = [("apiVersion", version), ("kind", kind)].map(|(key, text)| {
                let value = Node { place, content: Content::Scalar(Scalar::text(text)) };
                yaml::Entry { key: key.into(), place, value }
            });
            Node { place, content: Content::Mapping(written.chain(implied).collect()) }
        }
        _ => item.clone(),
    }
}

/// What an API server adds to an object, and files lack.
fn completed(mut object: Object) -> Object {
    let is_namespace = object.kind() == Kind::Namespace;
    let metadata = object.metadata_mut();
    metadata.generation = Some(1);
    if is_namespace {
        let name = metadata.name.clone().unwrap_or_default();
        metadata.labels.get_or_insert_default().insert(NAMESPACE_NAME.to_owned(), name);
    }
    object
}
