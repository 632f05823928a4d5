//! Decides which of the changes that `diff` cannot compare are *accepted*, which means that they do not fail the
//! command.
//!
//! The user can list the kinds and paths to accept, and a few harmless changes are accepted without being listed.
//!
//! Listing a kind or path is not enough if the change shows a sign of affecting *routing* (routes, Gateways or their
//! policies). Otherwise anyone could get a route past the review by putting it under an accepted path.
//!
//! A *side* is the old or the new configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use portcullis_api::FieldPath;
use portcullis_api::field_path::Step;
use serde::Serialize;

use super::documents::Document;
use super::inclusions::{RESOURCE_LISTS, application_paths, directory_of, entries, resolve};
use super::loaded::Loaded;
use super::{NotCompared, Reason, routing_words};
use crate::diff::acceptance::Acceptance;
use crate::diff::{Both, Side};

/// The API groups of operators that have nothing to do with routing: storage, databases, monitoring, scaling and
/// upgrades. Subdomains of these groups count too.
const NON_ROUTING_GROUPS: [&str; 24] = [
    "cnpg.io",
    "dragonflydb.io",
    "grafana.integreatly.org",
    "image.toolkit.fluxcd.io",
    "k8s.mariadb.com",
    "k8up.io",
    "karpenter.k8s.aws",
    "karpenter.sh",
    "keda.sh",
    "longhorn.io",
    "mongodb.com",
    "monitoring.grafana.com",
    "nfd.k8s-sigs.io",
    "notification.toolkit.fluxcd.io",
    "objectbucket.io",
    "openebs.io",
    "opentelemetry.io",
    "postgres-operator.crunchydata.com",
    "rabbitmq.com",
    "rook.io",
    "tuppr.home-operations.com",
    "upgrade.cattle.io",
    "velero.io",
    "volsync.backube",
];
/// The fields of Flux's objects that only say when something is applied.
const SCHEDULE_FIELDS: [&str; 7] =
    ["dependsOn", "healthCheckExprs", "healthChecks", "interval", "retryInterval", "timeout", "wait"];

/// A file or object that differs and is not compared, but does not fail the command.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(in crate::diff) struct Accepted {
    #[serde(flatten)]
    pub(in crate::diff) ground: Ground,
    #[serde(flatten)]
    pub(in crate::diff) item: NotCompared,
}

/// Why a change is accepted. The method `words` gives the explanation for the output. `Kind` and `Path` hold the list's
/// entry that matched.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase", tag = "acceptedBy", content = "entry")]
pub(in crate::diff) enum Ground {
    Kind(String),
    Path(String),
    ChartVersions,
    KnownKind,
    Unreferenced,
    Schedule,
}

impl Ground {
    pub(in crate::diff) fn words(&self) -> &'static str {
        match self {
            Ground::Kind(_) => "the repository accepts its kind",
            Ground::Path(_) => "the repository accepts its path",
            Ground::ChartVersions => "the repository accepts new versions of charts",
            Ground::KnownKind => "its controller is not about routing",
            Ground::Unreferenced => "no manifest refers to it",
            Ground::Schedule => "it only changes when Flux applies something",
        }
    }

    pub(in crate::diff) fn entry(&self) -> Option<&str> {
        match self {
            Ground::Kind(entry) | Ground::Path(entry) => Some(entry),
            _ => None,
        }
    }
}

/// The lists of accepted changes that are in effect: from the command line, and from the repository's file.
#[derive(Default)]
pub(super) struct Lists<'a>(Vec<List<'a>>);

struct List<'a> {
    acceptance: &'a Acceptance,
    /// The list's paths are relative to its own base directory. This is the path from there to the compared directory.
    path_to_side: PathBuf,
}

impl<'a> Lists<'a> {
    pub(super) fn add(&mut self, acceptance: &'a Acceptance, path_to_side: PathBuf) {
        self.0.push(List { acceptance, path_to_side });
    }

    /// The first entry that accepts a file. `name` is relative to the compared directory.
    pub(super) fn for_path(&self, name: &Path) -> Option<Ground> {
        let entry =
            self.0.iter().find_map(|list| list.acceptance.entry_for_path(&list.path_to_side.join(name)))?;
        Some(Ground::Path(entry.to_owned()))
    }

    /// The first entry that accepts a kind.
    fn for_kind(&self, (group, kind): (&str, &str)) -> Option<Ground> {
        let entry = self.0.iter().find_map(|list| list.acceptance.entry_for_kind(group, kind))?;
        Some(Ground::Kind(entry.to_owned()))
    }

    fn accepts_chart_versions(&self) -> bool {
        self.0.iter().any(|list| list.acceptance.has_chart_versions)
    }
}

/// Whether the field only says when Flux applies something.
pub(super) fn is_schedule(field: &FieldPath, document: &Document) -> bool {
    let is_flux_object = document.kind().is_some_and(|(group, _)| group.ends_with(".toolkit.fluxcd.io"));
    is_flux_object && SCHEDULE_FIELDS.iter().any(|name| field.is_within(&FieldPath::of("spec").field(name)))
}

/// A document that differs and is not compared, and so is a candidate for acceptance.
pub(super) struct Candidate<'a> {
    /// The old and the new version of the document.
    pub(super) pair: &'a Both<Option<Document>>,
    /// The file's name below the compared directory.
    pub(super) name: &'a Path,
    /// The fields that differ.
    pub(super) fields: &'a [FieldPath],
    /// What each side has loaded, and what deployment tools will do with its files.
    pub(super) loaded: &'a Both<Loaded<'a>>,
}

impl Candidate<'_> {
    /// Why the change is accepted. `None` if it needs a review. `reason` is why it is not compared.
    pub(super) fn ground(&self, reason: Reason, lists: &Lists<'_>) -> Option<Ground> {
        if reason == Reason::ChartVersion && lists.accepts_chart_versions() {
            return Some(Ground::ChartVersions);
        }

        // Only input to other tools can be accepted. A Gateway API kind, or another kind that Portcullis reads, never is.
        let is_for_another_tool =
            matches!(reason, Reason::ChartVersion | Reason::NotRendered | Reason::OtherKind);
        if !is_for_another_tool || self.versions().any(|(_, document)| document.is_of_own_kind()) {
            return None;
        }

        // A change to Flux's timing, or to an object of a known operator, is accepted even if no list names it.
        if self.all_fields(is_schedule) {
            return Some(Ground::Schedule);
        }
        if self.all_fields(is_harmless_field_of_known_kind) {
            return Some(Ground::KnownKind);
        }

        let ground = match self.ground_from_lists(lists) {
            Some(ground) => ground,
            None if self.is_unreferenced() => Ground::Unreferenced,
            None => return None,
        };
        if self.concerns_routing() {
            return None;
        }
        Some(ground)
    }

    /// The versions of the document that exist, each with its side. The old one comes first.
    fn versions(&self) -> impl Iterator<Item = (&Loaded<'_>, &Document)> {
        let sides = self.pair.sides().into_iter();
        sides.filter_map(|(side, document)| Some((self.loaded.get(side), document.as_ref()?)))
    }

    /// Whether a condition holds for every changed field in every version.
    fn all_fields(&self, condition: impl Fn(&FieldPath, &Document) -> bool) -> bool {
        self.versions().all(|(_, document)| self.fields.iter().all(|field| condition(field, document)))
    }

    /// The entry of a list that accepts the document's kind, or else its path.
    fn ground_from_lists(&self, lists: &Lists<'_>) -> Option<Ground> {
        // The kinds of both versions must be accepted, because an object may keep its name and change its group.
        let by_kind: Option<Vec<Ground>> =
            self.versions().map(|(_, document)| lists.for_kind(document.kind()?)).collect();
        if let Some(ground) = by_kind.and_then(|mut grounds| grounds.pop()) {
            return Some(ground);
        }

        // Rendered output has no paths.
        if self.versions().any(|(loaded, _)| loaded.directory().is_none()) {
            return None;
        }
        lists.for_path(self.name)
    }

    /// Whether this file contains no Kubernetes objects, and no manifest on either side might refer to it.
    fn is_unreferenced(&self) -> bool {
        let is_plain_file = self.versions().all(|(_, document)| {
            document.kind().is_none() && !routing_words::has_routing_objects(&document.content.to_string())
        });
        is_plain_file && !self.loaded.old.may_refer_to(self.name) && !self.loaded.new.may_refer_to(self.name)
    }

    /// Whether the change shows any sign of affecting routes, Gateways or policies.
    fn concerns_routing(&self) -> bool {
        // A file that is not YAML has no fields, so its text is searched.
        let is_unparsed = self.versions().any(|(_, document)| document.content.is_null());
        if is_unparsed
            && routing_words::text_change_suggests_routing(
                &self.file_text(Side::Old),
                &self.file_text(Side::New),
            )
        {
            return true;
        }
        self.versions().any(|(loaded, document)| self.version_concerns_routing(document, loaded))
    }

    /// The text of the document's file. Empty on a side without the document.
    fn file_text(&self, side: Side) -> String {
        let Some(document) = self.pair.get(side) else { return String::new() };
        self.loaded.get(side).text_of(&document.position.file)
    }

    fn version_concerns_routing(&self, document: &Document, loaded: &Loaded<'_>) -> bool {
        // The kind written in a patch does not show what is patched, because the kustomization's `target` can override
        // that kind. So every patch that could apply to routing counts. The exception is a patch of a HelmRelease,
        // which is judged by its fields like any other document.
        let is_routing_patch = loaded.tooling.inclusions.is_routing_patch(self.name)
            && document.text("/kind") != Some("HelmRelease");

        // The file supplies a ConfigMap or Secret that is in use.
        let is_data_in_use = !document.is_kustomization() && loaded.supplies_data(self.name);
        is_routing_patch
            || is_data_in_use
            || self.fields.iter().any(|field| self.field_concerns_routing(field, document, loaded))
    }

    fn field_concerns_routing(&self, field: &FieldPath, document: &Document, loaded: &Loaded<'_>) -> bool {
        if is_schedule(field, document) {
            return false;
        }
        if document.is_kustomization() {
            return self.kustomization_field_concerns_routing(field, document, loaded);
        }

        // An object of Flux or Argo CD can patch whatever it deploys. So any of its fields may affect routing if the
        // directories that it deploys contain routing objects.
        let deployed = loaded.directory().map_or_default(|root| application_paths(document, root));
        let deploys_routing = deployed.iter().any(|path| loaded.tooling.inclusions.may_patch_routing(path));
        deploys_routing || routing_words::field_suggests_routing(field, document)
    }

    fn kustomization_field_concerns_routing(
        &self,
        field: &FieldPath,
        document: &Document,
        loaded: &Loaded<'_>,
    ) -> bool {
        let top_field = match field.steps().first() {
            Some(Step::Field(name)) => &**name,
            _ => "",
        };

        // An entry in `resources` or `bases` only adds its own objects, so only the changed entries matter. An entry in
        // `components` can also patch other objects, so that list falls through to the stricter check below.
        if RESOURCE_LISTS.contains(&top_field) && top_field != "components" {
            return self
                .changed_entries(top_field)
                .into_iter()
                .any(|entry| self.entry_concerns_routing(entry));
        }

        let may_change_objects = match top_field {
            // A chart only adds objects of its own.
            "helmCharts" => false,
            "configMapGenerator" | "secretGenerator" => loaded.supplies_data(self.name),
            _ => {
                loaded.supplies_data(self.name)
                    || loaded.tooling.inclusions.may_patch_routing(directory_of(self.name))
            }
        };
        may_change_objects || routing_words::field_suggests_routing(field, document)
    }

    /// The entries of a kustomization's list that only one side has.
    fn changed_entries(&self, list: &str) -> Vec<&str> {
        let listed: Both<BTreeSet<&str>> = self.pair.map(|document| match document {
            Some(document) => entries(document, list).into_iter().collect(),
            None => BTreeSet::new(),
        });
        listed.old.symmetric_difference(&listed.new).copied().collect()
    }

    /// Whether an entry in a kustomization's resources may lead to routes, Gateways or policies.
    fn entry_concerns_routing(&self, entry: &str) -> bool {
        // If the entry points outside the compared files (a URL, for example), its content is unknown, so assume the
        // worst.
        let Some(path) = resolve(directory_of(self.name), entry) else { return true };
        let sides = [&self.loaded.old, &self.loaded.new];
        let is_among_compared_files = sides.iter().any(|loaded| loaded.tooling.has_manifests_at(&path));
        if !is_among_compared_files {
            return true;
        }

        sides.iter().any(|loaded| loaded.tooling.inclusions.reaches_routing(&path))
    }
}

/// Whether the document's API group is among `NON_ROUTING_GROUPS`, and the names in this field do not suggest routing.
fn is_harmless_field_of_known_kind(field: &FieldPath, document: &Document) -> bool {
    let Some((group, _)) = document.kind() else { return false };
    let is_known = NON_ROUTING_GROUPS.iter().any(|known| is_within_domain(group, known));
    is_known && !routing_words::field_names_suggest_routing(field, document)
}

/// Whether `group` is `domain` or a subdomain of it.
fn is_within_domain(group: &str, domain: &str) -> bool {
    group.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}
