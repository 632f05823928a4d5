//! Detects unrendered input: Helm charts, other `{{ }}` templates, and `${VAR}` placeholders.
//!
//! Both syntaxes are also legitimate text, for example in a ConfigMap, so they count only where they make a file or
//! object invalid.

use crate::rules::{HELM_CHART, PLACEHOLDER, TEMPLATE};
use crate::yaml::{Content, Node};
use portcullis_api::admission::rules::UNKNOWN_FIELD;
use portcullis_api::{Diagnostic, FieldPath, Kind};
use std::path::Path;

/// The fields by which a policy names what it protects.
const TARGETS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];

/// The warning for a chart's `Chart.yaml`, if this is one.
pub(super) fn chart(file: &Path, node: &Node) -> Option<Diagnostic> {
    let is_named = file.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("Chart"));
    if !is_named || node.get("kind").is_some() || node.get("name").is_none() {
        return None;
    }
    let message = "a Helm chart, whose templates are not rendered";
    Some(Diagnostic::new(&HELM_CHART, FieldPath::ROOT, message).with_hint(helm_hint(file.parent())))
}

/// The single diagnostic for a file that is not valid YAML because it is a template. `lines` lead up to its first
/// syntax error.
pub(super) fn syntax_error_cause(file: &Path, text: &str, lines: &[(u32, &str)]) -> Option<Diagnostic> {
    let (_, failing) = lines.last()?;
    let is_action = |line: &str| line.starts_with("{{") || line.starts_with("{%");
    let in_chart = chart_of(file).is_some();
    let is_template = failing.contains("{{")
        || lines.iter().any(|(_, line)| is_action(line.trim_start()))
        || text.lines().any(is_action)
        || (in_chart && text.contains("{{"));
    if !is_template {
        return placeholder(failing).map(|name| unsubstituted(file, FieldPath::ROOT, name));
    }
    let diagnostic = if may_render_routing(text, in_chart) {
        Diagnostic::new(&TEMPLATE, FieldPath::ROOT, "a template that has not been rendered")
    } else {
        Diagnostic::new(&HELM_CHART, FieldPath::ROOT, "a template that has not been rendered, and is skipped")
    };
    Some(with_template_hint(diagnostic, file))
}

/// Whether a template may produce an object whose absence changes how traffic is served. Services, Secrets and the
/// like do not count, because references to missing ones fail closed.
fn may_render_routing(text: &str, in_chart: bool) -> bool {
    // Most charts have an Ingress template, usually for another controller.
    let referenced = [
        Kind::Service,
        Kind::Secret,
        Kind::ConfigMap,
        Kind::EndpointSlice,
        Kind::Ingress,
        Kind::IngressClass,
    ];
    let is_routing =
        |name: &str| Kind::ALL.iter().any(|kind| kind.as_str() == name && !referenced.contains(kind));
    let kinds = text.lines().filter_map(|line| line.strip_prefix("kind:"));
    let mut kinds = kinds.map(|kind| kind.trim().trim_matches(['"', '\''])).peekable();
    super::mentions_gateway_api(text)
        || (in_chart && kinds.peek().is_none())
        || kinds.any(|kind| kind.contains("{{") || is_routing(kind))
}

/// Replaces the errors that placeholders and template actions cause in an object with a single one. Returns whether
/// there were any.
///
/// A placeholder in a policy's target counts even though admission accepts it, since the policy would protect
/// nothing.
pub(super) fn replace_errors(file: &Path, object: &Node, diagnostics: &mut Vec<Diagnostic>) -> bool {
    let mut first = None;
    diagnostics.retain(|diagnostic| {
        let is_about_value =
            diagnostic.is_error() && diagnostic.rule != &UNKNOWN_FIELD && !diagnostic.path.is_root();
        let node = object.at(&diagnostic.path).filter(|_| is_about_value);
        let cause = node.and_then(|node| unrendered(file, node, &diagnostic.path, 1));
        let is_kept = cause.is_none();
        first = first.take().or(cause);
        is_kept
    });
    // Three levels reach the deepest value of a target: `targetSelectors[i].matchLabels.key`.
    let unrendered_target = || {
        let spec = object.get("spec")?;
        let mut written = TARGETS.into_iter().filter_map(|field| Some((field, spec.get(field)?)));
        written.find_map(|(field, node)| unrendered(file, node, &FieldPath::of("spec").field(field), 3))
    };
    let is_gateway_api =
        object.get("apiVersion").and_then(Node::as_str).is_some_and(super::mentions_gateway_api);
    let Some(cause) = first.or_else(|| is_gateway_api.then(unrendered_target).flatten()) else {
        return false;
    };
    diagnostics.insert(0, cause);
    true
}

/// The error for the first unrendered scalar at most `depth` levels below a node.
fn unrendered(file: &Path, node: &Node, path: &FieldPath, depth: usize) -> Option<Diagnostic> {
    match &node.content {
        Content::Scalar(scalar) => match placeholder(&scalar.text) {
            Some(name) => Some(unsubstituted(file, path.clone(), name)),
            None => scalar.text.split_once("{{").filter(|(_, rest)| rest.contains("}}")).map(|_| {
                let message = "a template action that has not been rendered";
                with_template_hint(Diagnostic::new(&TEMPLATE, path.clone(), message), file)
            }),
        },
        _ if depth == 0 => None,
        Content::Sequence(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| unrendered(file, item, &path.index(index), depth - 1)),
        Content::Mapping(entries) => entries
            .iter()
            .find_map(|entry| unrendered(file, &entry.value, &path.field(&entry.key), depth - 1)),
    }
}

/// The variable name of the first `${NAME}` or `${NAME:=default}`. The default is omitted because it may be a
/// secret.
fn placeholder(text: &str) -> Option<&str> {
    text.split("${").skip(1).find_map(|rest| {
        let (name, after) = rest.split_at(rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?);
        (name.starts_with(|c: char| !c.is_ascii_digit()) && after.contains('}')).then_some(name)
    })
}

fn unsubstituted(file: &Path, path: FieldPath, name: &str) -> Diagnostic {
    let hint = format!("substitute variables first: envsubst < {} | portcullis check -", file.display());
    Diagnostic::new(&PLACEHOLDER, path, format!("${{{name}}} has not been substituted")).with_hint(hint)
}

/// The directory of the chart that a template file belongs to, following Helm's layout.
fn chart_of(file: &Path) -> Option<&Path> {
    file.ancestors().find(|folder| folder.ends_with("templates"))?.parent()
}

fn with_template_hint(diagnostic: Diagnostic, file: &Path) -> Diagnostic {
    match chart_of(file) {
        Some(chart) => diagnostic.with_hint(helm_hint(Some(chart))),
        None => diagnostic.with_hint(TEMPLATE.hint),
    }
}

fn helm_hint(chart: Option<&Path>) -> String {
    format!("render it first: helm template {} | portcullis check -", super::folder_argument(chart))
}
