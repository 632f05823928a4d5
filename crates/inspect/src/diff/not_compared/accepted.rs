//! Decides whether a change that is not compared is accepted: by the repository's list, or without an entry.
//!
//! No entry covers a change that shows a sign of routing. Otherwise a change could put anything into an accepted path.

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

/// The API groups of operators for storage, databases, monitoring, scaling and upgrades, with their subdomains.
const KNOWN_GROUPS: [&str; 24] = [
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

/// A file or object that differs and is not compared, but fails nothing.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(in crate::diff) struct Accepted {
    #[serde(flatten)]
    pub(in crate::diff) ground: Ground,
    #[serde(flatten)]
    pub(in crate::diff) item: NotCompared,
}

/// Why a change is accepted.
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

/// The lists in effect, each with the path from the start of its own paths to the compared directory.
pub(super) struct Lists<'a>(pub(super) Vec<(&'a Acceptance, PathBuf)>);

impl Lists<'_> {
    pub(super) fn for_path(&self, name: &Path) -> Option<Ground> {
        let entry = self.0.iter().find_map(|(list, to_side)| list.entry_for_path(&to_side.join(name)))?;
        Some(Ground::Path(entry.to_owned()))
    }

    fn for_kind(&self, (group, kind): (&str, &str)) -> Option<Ground> {
        let entry = self.0.iter().find_map(|(list, _)| list.entry_for_kind(group, kind))?;
        Some(Ground::Kind(entry.to_owned()))
    }
}

pub(super) fn is_schedule(field: &FieldPath, document: &Document) -> bool {
    let is_of_flux = document.kind().is_some_and(|(group, _)| group.ends_with(".toolkit.fluxcd.io"));
    is_of_flux && SCHEDULE_FIELDS.iter().any(|name| field.is_within(&FieldPath::of("spec").field(name)))
}

/// A document that differs, and that is not compared.
pub(super) struct Candidate<'a> {
    pub(super) pair: &'a Both<Option<Document>>,
    /// The file's name below the compared directory.
    pub(super) name: &'a Path,
    pub(super) fields: &'a [FieldPath],
    pub(super) loaded: &'a Both<Loaded<'a>>,
}

impl Candidate<'_> {
    /// `None` if the change needs a review.
    pub(super) fn ground(&self, reason: Reason, lists: &Lists<'_>) -> Option<Ground> {
        if reason == Reason::ChartVersion && lists.0.iter().any(|(list, _)| list.has_chart_versions) {
            return Some(Ground::ChartVersions);
        }
        let is_for_another_tool =
            matches!(reason, Reason::ChartVersion | Reason::NotRendered | Reason::OtherKind);
        if !is_for_another_tool || self.versions().any(|(_, document)| document.is_of_own_kind()) {
            return None;
        }
        if self.all_fields(is_schedule) {
            return Some(Ground::Schedule);
        }
        if self.all_fields(|field, document| {
            is_known(document) && !routing_words::is_in_field_names(field, document)
        }) {
            return Some(Ground::KnownKind);
        }

        let ground =
            self.by_entry(lists).or_else(|| self.is_unreferenced().then_some(Ground::Unreferenced))?;
        if self.concerns_routing() {
            return None;
        }
        Some(ground)
    }

    fn versions(&self) -> impl Iterator<Item = (&Loaded<'_>, &Document)> {
        let sides = self.pair.sides().into_iter();
        sides.filter_map(|(side, document)| Some((self.loaded.get(side), document.as_ref()?)))
    }

    fn all_fields(&self, holds: impl Fn(&FieldPath, &Document) -> bool) -> bool {
        self.versions().all(|(_, document)| self.fields.iter().all(|field| holds(field, document)))
    }

    fn by_entry(&self, lists: &Lists<'_>) -> Option<Ground> {
        // An object may keep its name, and change its group.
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

    fn is_unreferenced(&self) -> bool {
        let is_plain = |document: &Document| {
            document.kind().is_none() && !routing_words::has_routing_objects(&document.content.to_string())
        };
        self.versions().all(|(_, document)| is_plain(document))
            && !self.loaded.old.may_refer_to(self.name)
            && !self.loaded.new.may_refer_to(self.name)
    }

    fn concerns_routing(&self) -> bool {
        if self.versions().any(|(_, document)| document.content.is_null()) {
            let text = |side| {
                let document = self.pair.get(side).as_ref();
                document
                    .map(|document| self.loaded.get(side).text_of(&document.position.file))
                    .unwrap_or_default()
            };
            if routing_words::is_in_text(&text(Side::Old), &text(Side::New)) {
                return true;
            }
        }
        self.versions().any(|(loaded, document)| {
            // A patch's target may override its kind. Only a release's values have words to go by.
            let is_patch = loaded.tooling.inclusions.is_routing_patch(self.name)
                && document.text("/kind") != Some("HelmRelease");
            let is_data = !document.is_kustomization() && loaded.supplies_data(self.name);
            is_patch
                || is_data
                || self.fields.iter().any(|field| self.field_concerns_routing(field, document, loaded))
        })
    }

    fn field_concerns_routing(&self, field: &FieldPath, document: &Document, loaded: &Loaded<'_>) -> bool {
        let inclusions = &loaded.tooling.inclusions;
        if is_schedule(field, document) {
            return false;
        }
        if !document.is_kustomization() {
            let deployed =
                loaded.directory().map(|root| application_paths(document, root)).unwrap_or_default();
            return deployed.iter().any(|path| inclusions.may_patch_routing(path))
                || routing_words::is_in_field(field, document);
        }

        let top = match field.steps().first() {
            Some(Step::Field(name)) => &**name,
            _ => "",
        };
        if RESOURCE_LISTS.contains(&top) && top != "components" {
            return self.changed_entries(top).into_iter().any(|entry| self.entry_concerns_routing(entry));
        }
        let may_change_objects = match top {
            "helmCharts" => false,
            "configMapGenerator" | "secretGenerator" => loaded.supplies_data(self.name),
            _ => loaded.supplies_data(self.name) || inclusions.may_patch_routing(directory_of(self.name)),
        };
        may_change_objects || routing_words::is_in_field(field, document)
    }

    /// The entries of a kustomization's list that only one side has.
    fn changed_entries(&self, list: &str) -> Vec<&str> {
        let listed = self.pair.map(|document| {
            document.iter().flat_map(|document| entries(document, list)).collect::<BTreeSet<&str>>()
        });
        listed.old.symmetric_difference(&listed.new).copied().collect()
    }

    /// What is not among the compared files, such as a URL, may contain anything.
    fn entry_concerns_routing(&self, entry: &str) -> bool {
        let Some(path) = resolve(directory_of(self.name), entry) else { return true };
        let sides = [&self.loaded.old, &self.loaded.new];
        !sides.iter().any(|loaded| loaded.tooling.has_manifests_at(&path))
            || sides.iter().any(|loaded| loaded.tooling.inclusions.reaches_routing(&path))
    }
}

fn is_known(document: &Document) -> bool {
    let Some((group, _)) = document.kind() else { return false };
    let is_within =
        |known: &&str| group.strip_suffix(known).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    KNOWN_GROUPS.iter().any(is_within)
}
