//! Detects unrendered input: Helm charts, other `{{ }}` templates, and `${VAR}` placeholders. The user then gets one
//! error that says how to render the file, instead of many confusing ones. An *action* is a `{{ }}` or `{% %}`
//! expression of a template.
//!
//! Both syntaxes are also legitimate text, for example in a ConfigMap, so they count only where they make a file or
//! object invalid. The exception is a policy's target, where they count even if the object is valid (see
//! `replace_errors`).

use crate::rules::{HELM_CHART, PLACEHOLDER, TEMPLATE};
use crate::yaml::{Content, Node};
use portcullis_api::admission::rules::UNKNOWN_FIELD;
use portcullis_api::{Diagnostic, FieldPath, Kind};
use std::path::Path;

/// The fields by which a policy names what it protects.
const TARGETS: [&str; 3] = ["targetRef", "targetRefs", "targetSelectors"];

/// The warning for a chart's `Chart.yaml`, if this is one.
pub(super) fn chart(file: &Path, node: &Node) -> Option<Diagnostic> {
    let is_named_chart = file.file_stem().is_some_and(|stem| stem.eq_ignore_ascii_case("Chart"));
    if !is_named_chart || node.get("kind").is_some() || node.get("name").is_none() {
        return None;
    }
    let message = "a Helm chart, whose templates are not rendered";
    Some(Diagnostic::new(&HELM_CHART, FieldPath::ROOT, message).with_hint(helm_hint(file.parent())))
}

/// The single diagnostic for a file that is not valid YAML because it is a template. `lines` lead up to its first
/// syntax error.
pub(super) fn syntax_error_cause(file: &Path, text: &str, lines: &[(u32, &str)]) -> Option<Diagnostic> {
    let (_, failing_line) = lines.last()?;
    let in_chart = chart_of(file).is_some();

    // An action in the first column is a sure sign, on any line of the file. An indented one could be text in a block
    // scalar, so it counts only in the lines that lead up to the error.
    let is_template = failing_line.contains("{{")
        || lines.iter().any(|(_, line)| starts_with_action(line.trim_start()))
        || text.lines().any(starts_with_action)
        || (in_chart && text.contains("{{"));
    if !is_template {
        return placeholder(failing_line).map(|name| unsubstituted(file, FieldPath::ROOT, name));
    }

    // `TEMPLATE` is an error. `HELM_CHART` is only a warning, and is used here even if the file is not in a chart.
    let diagnostic = if may_render_routing(text, in_chart) {
        Diagnostic::new(&TEMPLATE, FieldPath::ROOT, "a template that has not been rendered")
    } else {
        Diagnostic::new(&HELM_CHART, FieldPath::ROOT, "a template that has not been rendered, and is skipped")
    };
    Some(with_template_hint(diagnostic, file))
}

/// Whether a line begins with an action of a Go or Jinja template.
fn starts_with_action(line: &str) -> bool {
    line.starts_with("{{") || line.starts_with("{%")
}

/// Whether a template may produce an object, such as a route or policy, whose absence silently changes how traffic is
/// served. Skipping such a template is an error. Services, Secrets and the like do not count, because a reference to a
/// missing one fails closed.
fn may_render_routing(text: &str, in_chart: bool) -> bool {
    if super::mentions_gateway_api(text) {
        return true;
    }

    let written_kinds = text.lines().filter_map(|line| line.strip_prefix("kind:"));
    let mut kinds = written_kinds.map(|kind| kind.trim().trim_matches(['"', '\''])).peekable();
    if kinds.peek().is_none() {
        // A chart's template without a kind of its own may include anything.
        return in_chart;
    }
    kinds.any(|kind| kind.contains("{{") || is_routing_kind(kind))
}

/// Whether the absence of an object of this kind changes how traffic is served.
fn is_routing_kind(name: &str) -> bool {
    // The kinds that do not count. Ingresses are among them because most charts have an Ingress template, usually for
    // another controller.
    const NON_ROUTING: [Kind; 6] = [
        Kind::Service,
        Kind::Secret,
        Kind::ConfigMap,
        Kind::EndpointSlice,
        Kind::Ingress,
        Kind::IngressClass,
    ];
    Kind::ALL.iter().any(|kind| kind.as_str() == name && !NON_ROUTING.contains(kind))
}

/// Replaces the errors that placeholders and template actions cause in an object with a single error that names the
/// cause. Returns whether it added that error.
///
/// A placeholder in the name of a policy's target passes validation, but is an error here too. The policy would
/// otherwise attach to nothing, and its intended target would be unprotected.
pub(super) fn replace_errors(file: &Path, object: &Node, diagnostics: &mut Vec<Diagnostic>) -> bool {
    let mut first_cause = None;
    diagnostics.retain(|diagnostic| {
        let Some(cause) = unrendered_cause(file, object, diagnostic) else { return true };
        first_cause.get_or_insert(cause);
        false
    });

    let Some(cause) = first_cause.or_else(|| unrendered_target(file, object)) else { return false };
    diagnostics.insert(0, cause);
    true
}

/// If `diagnostic` is an error about a value of `object` that is unrendered, the error that says so.
fn unrendered_cause(file: &Path, object: &Node, diagnostic: &Diagnostic) -> Option<Diagnostic> {
    let is_about_value =
        diagnostic.is_error() && diagnostic.rule != &UNKNOWN_FIELD && !diagnostic.path.is_root();
    if !is_about_value {
        return None;
    }
    // The error may be about an entry such as `{type, value}` as a whole, so look one level below its path too.
    let depth = 1;
    find_unrendered(file, object.at(&diagnostic.path)?, &diagnostic.path, depth)
}

/// The error for the first unrendered value in the targets of a policy of the Gateway API or of Envoy Gateway.
fn unrendered_target(file: &Path, object: &Node) -> Option<Diagnostic> {
    /// Three levels reach the deepest value of a target: `targetSelectors[i].matchLabels.key`.
    const DEPTH: usize = 3;

    let api_version = object.get("apiVersion")?.as_str()?;
    if !super::mentions_gateway_api(api_version) {
        return None;
    }
    let spec = object.get("spec")?;
    TARGETS
        .into_iter()
        .find_map(|field| find_unrendered(file, spec.get(field)?, &FieldPath::of("spec").field(field), DEPTH))
}

/// The error for the first unrendered scalar at most `depth` levels below a node.
fn find_unrendered(file: &Path, node: &Node, path: &FieldPath, depth: usize) -> Option<Diagnostic> {
    match &node.content {
        Content::Scalar(scalar) => unrendered_scalar(file, &scalar.text, path),
        _ if depth == 0 => None,
        Content::Sequence(items) => items
            .iter()
            .enumerate()
            .find_map(|(index, item)| find_unrendered(file, item, &path.index(index), depth - 1)),
        Content::Mapping(entries) => entries
            .iter()
            .find_map(|entry| find_unrendered(file, &entry.value, &path.field(&entry.key), depth - 1)),
    }
}

/// The error for a scalar at `path`, if its `text` has a placeholder or a template action.
fn unrendered_scalar(file: &Path, text: &str, path: &FieldPath) -> Option<Diagnostic> {
    if let Some(name) = placeholder(text) {
        return Some(unsubstituted(file, path.clone(), name));
    }

    let (_, after_opening) = text.split_once("{{")?;
    if !after_opening.contains("}}") {
        return None;
    }
    let message = "a template action that has not been rendered";
    Some(with_template_hint(Diagnostic::new(&TEMPLATE, path.clone(), message), file))
}

/// The variable name of the first `${NAME}` or `${NAME:=default}`. The default is omitted because it may be a
/// secret.
fn placeholder(text: &str) -> Option<&str> {
    for rest in text.split("${").skip(1) {
        let Some(name_end) = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_') else { continue };
        let (name, after) = rest.split_at(name_end);
        let is_valid_name = name.starts_with(|c: char| !c.is_ascii_digit());
        if is_valid_name && after.contains('}') {
            return Some(name);
        }
    }
    None
}

/// The error for the variable `name`, which is still in the field at `path`.
fn unsubstituted(file: &Path, path: FieldPath, name: &str) -> Diagnostic {
    let hint = format!("substitute variables first: envsubst < {} | portcullis check -", file.display());
    Diagnostic::new(&PLACEHOLDER, path, format!("${{{name}}} has not been substituted")).with_hint(hint)
}

/// The directory of the chart that a template file belongs to, following Helm's layout.
fn chart_of(file: &Path) -> Option<&Path> {
    file.ancestors().find(|folder| folder.ends_with("templates"))?.parent()
}

/// Adds the hint on how to render `file`: with Helm if it is in a chart.
fn with_template_hint(diagnostic: Diagnostic, file: &Path) -> Diagnostic {
    match chart_of(file) {
        Some(chart) => diagnostic.with_hint(helm_hint(Some(chart))),
        None => diagnostic.with_hint(TEMPLATE.hint),
    }
}

fn helm_hint(chart: Option<&Path>) -> String {
    format!("render it first: helm template {} | portcullis check -", super::folder_argument(chart))
}
