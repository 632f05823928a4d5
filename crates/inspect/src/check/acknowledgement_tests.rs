use serde_json::json;

use super::*;
use crate::diff::{Configuration, Diff};
use crate::offline::sample;
use crate::overview::Overview;

/// A route to a Backend that is not verified, with this value of the annotation.
fn insecure_backend(acknowledgement: &str) -> String {
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "nas"},
        "spec": {
            "parentRefs": [{"name": "web"}],
            "rules": [{"backendRefs": [{"group": "gateway.envoyproxy.io", "kind": "Backend", "name": "nas"}]}],
        },
    });
    let backend = json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "Backend",
        "metadata": {"name": "nas", "annotations": {"portcullis.dev/acknowledge": acknowledgement}},
        "spec": {"endpoints": [{"fqdn": {"hostname": "nas.test", "port": 443}}], "tls": {"insecureSkipVerify": true}},
    });
    format!("{}{route}\n---\n{backend}\n", sample::gateway("{name: l, protocol: HTTP, port: 80}"))
}

fn findings_of(manifests: &str) -> Vec<String> {
    let report = Report::for_text(manifests);
    let describe = |found: &Diagnostic| match found.rule.code {
        "PC0780" | "PC0741" => found.message.clone(),
        code => code.to_owned(),
    };
    report.diagnostics.iter().map(describe).collect()
}

#[test]
fn only_a_line_with_a_warnings_code_and_a_reason_acknowledges_it() {
    for (annotation, expected) in [
        ("PC0519: self-signed", &[][..]),
        ("# why\r\n\r\n  PC0519 : see https://wiki.test/a: b\r\n", &[]),
        ("", &["PC0519"]),
        ("PC0519", &["the acknowledgement of PC0519 has no reason", "PC0519"]),
        ("PC0519:  ", &["the acknowledgement of PC0519 has no reason", "PC0519"]),
        ("PC519: x", &["\"PC519\" is not the code of a warning", "PC0519"]),
        ("*: all", &["\"*\" is not the code of a warning", "PC0519"]),
        ("PC0519: x\nPC0702: y", &["PC0781"]),
        ("PC0519: x\nPC0730: y", &["PC0730 cannot be acknowledged: it is not a warning"]),
        ("PC0519: x\nPC0710: y", &["PC0710 cannot be acknowledged: it reports a failure, not a choice"]),
        ("PC0519: x\nPC0780: y", &["PC0780 cannot be acknowledged: it reports a failure, not a choice"]),
        (
            "PC0519: x\nPC0743: y",
            &["PC0743 cannot be acknowledged: another namespace bears the consequences"],
        ),
    ] {
        assert_eq!(findings_of(&insecure_backend(annotation)), expected, "{annotation:?}");
    }

    let misspelt = insecure_backend("PC0519: x").replace("/acknowledge", "/acknowledged");
    let message =
        "portcullis.dev/acknowledged does not belong here: the annotation is portcullis.dev/acknowledge";
    assert_eq!(findings_of(&misspelt), [message, "PC0519"]);
}

#[test]
fn an_acknowledged_warning_is_shown_apart_in_every_format() {
    let manifests = insecure_backend("PC0519: self-signed");
    let report = Report::for_text(&manifests);

    let text = report.text(false, Paint::PLAIN);
    assert!(text.starts_with("acknowledged[PC0519]: the Backend's certificate is not verified"), "{text}");
    assert!(
        text.ends_with("\n  reason: self-signed\n4 objects: nothing to report; 1 acknowledged warning\n"),
        "{text}"
    );

    let json = report.json();
    assert_eq!(json["diagnostics"], json!([]));
    assert_eq!(
        [&json["acknowledged"][0]["code"], &json["acknowledged"][0]["reason"]],
        ["PC0519", "self-signed"]
    );

    let result = &report.sarif()["runs"][0]["results"][0];
    assert_eq!(result["suppressions"], json!([{"kind": "inSource", "justification": "self-signed"}]));
    assert_eq!(result["level"], "note");

    let offline = Offline::read_text(&manifests);
    assert_eq!(offline.warnings_without_conditions(), []);
    let overview = Overview::of_offline(&offline);
    assert_eq!(overview.problems.len(), 0);
    assert_eq!(Vec::from_iter(overview.acknowledged_warnings().iter().map(|it| &it.reason)), ["self-signed"]);
}

#[test]
fn a_policy_cannot_acknowledge_that_it_replaces_that_of_another_namespaces_gateway() {
    let refusal = "PC0483 cannot be acknowledged: another namespace bears the consequences";
    for (namespace, expected) in [("default", &[][..]), ("shop", &[refusal, "PC0483"])] {
        let gateway =
            sample::gateway("{name: l, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}");
        let manifests = format!(
            "{gateway}apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: r, namespace: {namespace}}}
spec:
  parentRefs: [{{name: web, namespace: default}}]
  rules: [{{filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https}}}}]}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{name: office}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}]
  authorization: {{rules: [{{action: Allow, principal: {{clientCIDRs: [10.0.0.0/8]}}}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {{name: open, namespace: {namespace}, annotations: {{portcullis.dev/acknowledge: 'PC0483: public'}}}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}}]
  cors: {{allowOrigins: ['https://a.test']}}
"
        );
        assert_eq!(findings_of(&manifests), expected, "{namespace}");
    }
}

#[test]
fn diff_reports_a_new_acknowledgement_but_not_a_new_reason() {
    let compare = |old: &str, new: &str| {
        let [old, new] =
            [old, new].map(|text| Configuration::from_files(Offline::read_text(&insecure_backend(text))));
        Diff::of_inputs(&old, &new).unwrap()
    };

    for old in ["", "PC0519"] {
        let diff = compare(old, "PC0519: self-signed");
        assert!(diff.has_new_acknowledgement() && !diff.loses_protection() && !diff.has_uncompared_input());
        let text = diff.text(Paint::PLAIN);
        assert!(text.contains("\n  + PC0519: self-signed\n      Backend/default/nas, -:"), "{text}");
    }
    for new in ["PC0519: another reason", ""] {
        assert_eq!(compare("PC0519: self-signed", new).text(Paint::PLAIN), "");
    }
}
