//! The `check` command, which validates manifests.
//!
//! It collects diagnostics from three sources: admission (is each object valid by itself?), resolution (do the objects
//! fit together?) and the lints (is something valid, but probably a mistake?).

mod ingress_summary;
mod no_objects;

use std::net::SocketAddr;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, Severity};
use portcullis_controller_core::FatalError;
use portcullis_files::rules::{NOT_CHECKED, PROTECTION_NOT_CHECKED};
use portcullis_resolve::Capability;
use serde_json::Value;

use crate::acknowledged::{self, Acknowledged};
use crate::offline::{ForCluster, ManifestInput, Offline, ResolvedInput};
use crate::overview::{backend_diagnostics, traffic};
use crate::render::{self, Paint, diagnostics_text, tally};
use crate::{admin, lint, rules};

/// The result of a check.
#[derive(Debug)]
pub struct Report {
    /// The diagnostics, ordered by position and then severity. The number of diagnostics with the same code is capped.
    pub diagnostics: Vec<Diagnostic>,
    /// The warnings that the user has accepted with an annotation on the object. They are not in `diagnostics`.
    pub(crate) acknowledged: Vec<Acknowledged>,
    /// The number of objects that passed admission.
    objects: usize,
    /// The line that counts the Ingresses, if there are any.
    ingresses: String,
}

/// What [`Report::check`] checks.
pub struct CheckOptions<'a> {
    input: ManifestInput<'a>,
    admin: Option<SocketAddr>,
}

impl<'a> CheckOptions<'a> {
    /// Checks these manifests alone.
    #[must_use]
    pub fn new(input: ManifestInput<'a>) -> CheckOptions<'a> {
        CheckOptions { input, admin: None }
    }

    /// Also queries the `portcullis run` process with this admin address, and reports what only that process knows:
    /// ports that are taken, backends that are down, failed ACME orders, and listeners without a valid certificate. The
    /// address is ignored if the manifests are meant for a cluster.
    #[must_use]
    pub fn admin(self, admin: SocketAddr) -> CheckOptions<'a> {
        CheckOptions { admin: Some(admin), ..self }
    }
}

impl Report {
    /// Checks manifests.
    ///
    /// # Errors
    /// If the admin endpoint cannot be queried, or no placeholder certificate can be generated for a cluster.
    pub fn check(options: CheckOptions<'_>) -> Result<Self, FatalError> {
        match (options.input.resolve()?, options.admin) {
            (ResolvedInput::Files(offline), None) => Ok(Self::check_offline(&offline)),
            (ResolvedInput::Files(offline), Some(admin)) => Self::check_running(*offline, admin),
            (ResolvedInput::Cluster(cluster), _) => Ok(Self::from_cluster(&cluster)),
        }
    }

    /// Checks a configuration for `portcullis run` that is resolved already.
    pub(crate) fn check_offline(offline: &Offline) -> Self {
        Self::new(findings(offline, Timestamp::now().as_second()), offline)
    }

    /// Checks manifests for `portcullis run` that are not in a file yet.
    pub(crate) fn for_text(text: &str) -> Self {
        let offline = Offline::read_text(text);
        Self::new(findings(&offline, Timestamp::now().as_second()), &offline)
    }

    /// Checks a configuration together with the state of the process that serves it.
    fn check_running(mut offline: Offline, admin: SocketAddr) -> Result<Self, FatalError> {
        let live_endpoints = admin::endpoints(admin)?;
        offline.read_acme_states(admin)?;
        offline.read_unavailable_ports(admin);

        let now = Timestamp::now().as_second();
        let mut diagnostics = findings(&offline, now);
        let expired = lint::listeners_without_valid_certificate(&offline.resolver.resolved().model, now);
        diagnostics.extend(expired.into_iter().map(|finding| offline.sources.with_position(finding)));

        // The lint about missing endpoints only sees the manifests. The running process knows the real state of each
        // backend, so `backend_diagnostics` below replaces that lint.
        diagnostics.retain(|finding| *finding.rule != lint::NO_ENDPOINTS);
        let traffic_diagnostics = traffic::diagnostics(admin);
        let faults = admin::endpoint_faults(admin);
        diagnostics.extend(backend_diagnostics(&offline, &live_endpoints, &faults, &traffic_diagnostics));
        diagnostics
            .extend(traffic_diagnostics.into_iter().map(|finding| offline.sources.with_position(finding)));
        Ok(Self::new(sorted(diagnostics), &offline))
    }

    /// Checks manifests that are meant to be applied to a Kubernetes cluster.
    fn from_cluster(cluster: &ForCluster) -> Self {
        let diagnostics = cluster.adjust(findings(&cluster.offline, Timestamp::now().as_second()));
        Self::new(sorted(diagnostics), &cluster.offline)
    }

    /// Builds the report: adds the warnings about mistaken acknowledgements and about an empty input, sets the
    /// acknowledged warnings apart, and caps the rest.
    fn new(mut diagnostics: Vec<Diagnostic>, offline: &Offline) -> Self {
        let resolved = offline.resolver.resolved();
        let acknowledgement_mistakes =
            lint::acknowledgements::lint(&offline.store, resolved, &rules::all(), &diagnostics);
        diagnostics.extend(
            acknowledgement_mistakes.into_iter().map(|mistake| offline.sources.with_position(mistake)),
        );

        let objects = offline.defined_object_count();
        if objects == 0 {
            diagnostics.extend(no_objects::warning(&diagnostics));
        }

        // The Ingresses are counted before the acknowledged warnings are removed. Otherwise an Ingress whose warnings
        // are all acknowledged would be counted as fully served.
        let ingresses = ingress_summary::summary(&offline.store, &diagnostics);
        let acknowledged = acknowledged::take(&mut diagnostics, &offline.store, resolved);
        Self {
            diagnostics: sorted(portcullis_files::cap_diagnostics(diagnostics)),
            acknowledged,
            objects,
            ingresses,
        }
    }

    /// The diagnostics and a summary line. Notes are only counted unless `notes` is set.
    pub fn text(&self, notes: bool, paint: Paint) -> String {
        text(&self.diagnostics, &self.acknowledged, notes, self.objects, paint) + &self.ingresses
    }

    /// The output of `check -o json`.
    pub fn json(&self) -> Value {
        render::json_with_acknowledged(&self.diagnostics, &self.acknowledged)
    }

    /// The output of `check -o sarif`.
    pub fn sarif(&self) -> Value {
        render::sarif_with_acknowledged(&self.diagnostics, &self.acknowledged)
    }
}

/// The diagnostics of loading, resolution and all lints, ordered by position and then severity.
fn findings(offline: &Offline, now: i64) -> Vec<Diagnostic> {
    let resolved = offline.resolver.resolved();
    let engine = offline.resolver.engine();
    let mut diagnostics = offline.diagnostics();

    let mut lints = lint::lint(&offline.store, resolved, now, &mut diagnostics);
    lints.extend(lint::path_aliases::lint(&resolved.model, &engine.source));
    lints.extend(lint::lint_fleets(&offline.store, &offline.resolver));

    // `NamespaceBudgets` tells the two engines apart here: the native proxy has that capability, and Envoy does not.
    if engine.has(Capability::NamespaceBudgets) {
        lints.extend(lint::lint_for_native(&resolved.model));
    } else {
        lints.extend(lint::unlimited_on_envoy(&offline.store, resolved));
    }
    if !engine.has(Capability::DetectedClientInChecks) {
        lints.extend(lint::peer_address_on_envoy(&resolved.model));
    }

    diagnostics.extend(lints.into_iter().map(|finding| offline.sources.with_position(finding)));
    sorted(diagnostics)
}

/// Sorts diagnostics by their position in the files, then worst first, and removes duplicates. Those without a position
/// come last.
fn sorted(mut diagnostics: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let position_key = |diagnostic: &Diagnostic| (diagnostic.position.is_none(), diagnostic.position.clone());
    diagnostics.sort_by(|one, other| {
        position_key(one).cmp(&position_key(other)).then_with(|| other.severity().cmp(&one.severity()))
    });
    // If several IngressClasses share a ConfigMap, a problem in that ConfigMap is reported once for each class.
    diagnostics.dedup();
    diagnostics
}

/// Formats the diagnostics and a summary line. Notes need no action, so they are only counted unless `shows_notes`.
fn text(
    diagnostics: &[Diagnostic],
    acknowledged: &[Acknowledged],
    shows_notes: bool,
    objects: usize,
    paint: Paint,
) -> String {
    let is_shown = |finding: &&Diagnostic| shows_notes || finding.severity() > Severity::Info;
    let shown: Vec<Diagnostic> = diagnostics.iter().filter(is_shown).cloned().collect();
    let summary = match tally(diagnostics) {
        nothing if nothing.is_empty() => paint.good("nothing to report").to_string(),
        tally if shown.len() < diagnostics.len() => format!("{tally} (use --notes to show notes)"),
        tally => tally,
    };

    let has_rejections = diagnostics.iter().any(|finding| finding.is_error() && is_admission(finding));
    let rejection_note =
        if has_rejections { "; references to rejected objects count as missing" } else { "" };
    let unchecked = match unchecked_count(diagnostics) {
        0 => String::new(),
        count => format!("; {count} not checked without rendering"),
    };
    let plural = if objects == 1 { "object" } else { "objects" };
    let acknowledged_note = match acknowledged.len() {
        0 => String::new(),
        1 => "; 1 acknowledged warning".to_owned(),
        count => format!("; {count} acknowledged warnings"),
    };

    let entries = render::acknowledged_text(acknowledged, paint) + &diagnostics_text(&shown, paint);
    format!("{entries}{objects} {plural}: {summary}{acknowledged_note}{unchecked}{rejection_note}\n")
}

/// How many things cannot be checked until the input is rendered (by Helm or Kustomize). When diagnostics are capped,
/// one diagnostic stands for all the omitted ones, and so it counts as that many.
fn unchecked_count(diagnostics: &[Diagnostic]) -> usize {
    diagnostics
        .iter()
        .filter(|finding| [&NOT_CHECKED, &PROTECTION_NOT_CHECKED].contains(&finding.rule))
        .map(|finding| finding.omitted.max(1))
        .sum()
}

/// Whether this is an admission diagnostic (`PC02xx`). Nothing can refer to an object that fails admission.
fn is_admission(finding: &Diagnostic) -> bool {
    // PC0253 has a code in the admission range, but the policy that it is about does pass admission. The diagnostic
    // keeps its code because published codes never change.
    finding.rule.code.starts_with("PC02") && finding.rule.code != "PC0253"
}

#[cfg(test)]
mod acknowledgement_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::offline::sample;

    fn checked(yaml: &str) -> String {
        let (offline, _) = Offline::of(yaml);
        text(&findings(&offline, 0), &[], false, offline.defined_object_count(), Paint::PLAIN)
    }

    fn report_of(yaml: &str, envoy: bool) -> Report {
        let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
        std::fs::write(&file, yaml).unwrap();
        let paths = [file.path().to_owned()];
        Report::check(CheckOptions::new(ManifestInput::paths(&paths).envoy(envoy))).unwrap()
    }

    fn codes_and_count(yaml: &str) -> (Vec<&'static str>, usize) {
        let (offline, _) = Offline::of(yaml);
        (findings(&offline, 0).iter().map(|found| found.rule.code).collect(), offline.defined_object_count())
    }

    #[test]
    fn pods_count_only_beside_a_pool() {
        let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: A_, labels: 1}\nstatus: {podIP: none}\n---\n";
        assert_eq!(
            codes_and_count(&pod.repeat(2)),
            codes_and_count(&pod.replace("Pod", "Binding").repeat(2))
        );
        assert_eq!(codes_and_count(&sample::pool()), (vec!["PC0541"], 7));
    }

    #[test]
    fn a_pod_without_a_valid_address_is_named_beside_a_pool() {
        for status in ["podIP: localhost", "podIP: '10.1.0.1:8000'", "podIp: 10.1.0.1"] {
            let (offline, _) = Offline::of(&sample::pool().replace("podIP: 10.1.0.1", status));
            let found = findings(&offline, 0).into_iter().find(|found| found.rule.code == "PC0201").unwrap();
            assert!(
                found.hint.is_some_and(|hint| hint.ends_with("without a port, in status.podIP")),
                "{status}"
            );
        }
    }

    #[test]
    fn a_pool_without_members_names_its_labels() {
        let (offline, _) = Offline::of(&sample::pool().replace("status: {podIP: 10.1.0.1}", ""));
        let found = findings(&offline, 0).into_iter().find(|found| found.rule.code == "PC0723").unwrap();
        assert_eq!(
            found.message,
            "InferencePool/default/pool has no members: no ready Pod with an address has the labels app=llm"
        );
    }

    #[test]
    fn the_summary_counts_diagnostics_beyond_the_cap() {
        let route = |index| {
            format!(
                "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: r{index}}}\nspec: {{hostnames: [A]}}\n"
            )
        };
        let messages = checked(&(0..250).map(route).collect::<String>());
        assert_eq!(messages.matches("error[PC0208]").count(), 201);
        assert!(
            messages.contains("and 50 more: a string with an invalid format")
                && messages.contains(" 250 errors"),
            "{messages}"
        );
    }

    #[test]
    fn a_setting_without_a_budget_is_a_warning_on_the_envoy_of_another_namespace() {
        let warning =
            "Envoy does not limit what requestBuffer takes from other namespaces on Gateway/default/web";
        for (namespace, envoy, expected) in
            [("shop", true, Some(warning)), ("shop", false, None), ("default", true, None)]
        {
            let gateway = sample::gateway(
                "{name: l, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}",
            );
            let yaml = format!(
                "{gateway}apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: r, namespace: {namespace}}}
spec: {{parentRefs: [{{name: web, namespace: default}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {{name: p, namespace: {namespace}}}
spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}}], requestBuffer: {{limit: 1Gi}}}}
"
            );
            let report = report_of(&yaml, envoy);
            let found = report.diagnostics.iter().find(|found| found.rule.code == "PC0802");
            assert_eq!(found.map(|found| found.message.as_str()), expected, "{namespace} {envoy}");
        }
    }

    #[test]
    fn a_request_buffer_above_the_budget_is_a_warning_on_the_native_proxy() {
        let warning = "warning[PC0740] BackendTrafficPolicy/default/p spec.requestBuffer.limit: the limit is 68157440 \
                       bytes, but a body above 64 MiB, the default of copied-bytes, gets 503";
        for (limit, envoy, expected) in
            [("65Mi", false, Some(warning)), ("64Mi", false, None), ("65Mi", true, None)]
        {
            let policy = format!(
                "{{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: BackendTrafficPolicy, metadata: {{name: p}}, spec: \
                 {{targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}], \
                 requestBuffer: {{limit: {limit}}}}}}}"
            );
            let report = report_of(&(sample::shop() + &sample::ingress("a", "", "/") + &policy), envoy);
            let found = report.diagnostics.into_iter().find(|found| found.rule.code == "PC0740");
            let found = found.map(|found| Diagnostic { position: None, ..found }.to_string());
            assert_eq!(found.as_deref(), expected, "{limit} {envoy}");
        }
    }

    #[test]
    fn a_health_check_that_differs_only_by_many_hostnames_is_noted() {
        let note = "/healthz is checked separately for 5 hostnames of routes";
        for (routes, setting, expected) in
            [(5, "", Some(note)), (4, "", None), (5, ", hostname: app.test", None)]
        {
            let route = |number| {
                format!(
                    "{{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: r{number}}}, spec: \
                     {{parentRefs: [{{name: web}}], hostnames: [h{number}.test], rules: [{{backendRefs: [{{name: app, port: 80}}]}}]}}}}\n---\n"
                )
            };
            let others = format!(
                "{{apiVersion: v1, kind: Service, metadata: {{name: app}}, spec: {{ports: [{{port: 80}}]}}}}\n---\n\
                 {{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: BackendTrafficPolicy, metadata: {{name: p}}, spec: \
                 {{targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}], \
                 healthCheck: {{active: {{type: HTTP, http: {{path: /healthz{setting}}}}}}}}}}}"
            );
            let report =
                report_of(&(sample::shop() + &(0..routes).map(route).collect::<String>() + &others), false);
            let found = report.diagnostics.iter().find(|found| found.rule.code == "PC0742");
            assert_eq!(found.map(|found| found.message.as_str()), expected, "{routes} {setting}");
        }
    }

    #[test]
    fn a_missing_class_and_a_misspelt_list_of_backends_are_warnings() {
        let route = "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: r}, \
                     spec: {parentRefs: [{name: web}], rules: [{backendRef: [{name: app, port: 80}]}]}}";
        let without_class = sample::shop().split_once("---\n").unwrap().1.to_owned();
        for (yaml, expected) in
            [(sample::shop() + route, ["PC0204", "PC0415"]), (without_class, ["PC0303", "PC0901"])]
        {
            let mut found = report_of(&yaml, false).diagnostics;
            found.retain(|found| found.severity() == Severity::Warning);
            let mut codes: Vec<&str> = found.iter().map(|found| found.rule.code).collect();
            codes.sort_unstable();
            assert_eq!(codes, expected);
        }
    }

    #[test]
    fn a_grpc_authorization_service_behind_a_load_balancer_is_a_warning_on_envoy() {
        let warning = "Envoy sends Service/default/auth the load balancer's address as source.address";
        let from_header = "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}}";
        for (client, protocol, envoy, expected) in [
            (from_header, "grpc", true, Some(warning)),
            (from_header, "grpc", false, None),
            (from_header, "http", true, None),
            ("proxyProtocol: {}", "grpc", true, None),
        ] {
            let gateway = sample::gateway("{name: l, protocol: HTTP, port: 80}");
            let target = "targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]";
            let yaml = format!(
                "{gateway}apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: r}}
spec: {{parentRefs: [{{name: web}}], rules: [{{backendRefs: [{{name: auth, port: 80}}]}}]}}
---
apiVersion: v1
kind: Service
metadata: {{name: auth}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: {{name: p}}
spec: {{{target}, {client}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{name: p}}
spec: {{{target}, extAuth: {{{protocol}: {{backendRefs: [{{name: auth, port: 80}}]}}}}}}
"
            );
            let report = report_of(&yaml, envoy);
            let found = report.diagnostics.iter().find(|found| found.rule.code == "PC0803");
            assert_eq!(found.map(|found| found.message.as_str()), expected, "{client} {protocol} {envoy}");
        }
    }

    #[test]
    fn the_summary_counts_accepted_objects() {
        let service = |port| {
            format!(
                "apiVersion: v1\nkind: Service\nmetadata: {{name: a}}\nspec: {{ports: [{{port: {port}}}]}}\n"
            )
        };
        assert_eq!(checked(&service("80")), "1 object: 1 note (use --notes to show notes)\n");
        let rejected = checked(&service("'80'"));
        let last = "\n0 objects: 1 error; references to rejected objects count as missing\n";
        assert!(rejected.ends_with(last), "{rejected}");
    }
}
