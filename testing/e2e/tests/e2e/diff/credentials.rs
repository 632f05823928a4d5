//! A credential that is written in a route or policy is compared, but not printed.

use portcullis_e2e::manifests::{ingress, ingress_class, policy, route};

use super::{portcullis, sides};

/// Each has the credential `made-up-one`.
fn manifests() -> Vec<String> {
    let matching =
        |conditions: &str| route("other", "").replace("matches: [{", &format!("matches: [{{{conditions}, "));
    let header = "{name: X-Auth-Token, value: made-up-one}";
    let limit = "limit: {requests: 1, unit: Hour}";
    vec![
        matching("headers: [{name: Authorization, value: Bearer made-up-one}]"),
        matching("headers: [{name: X-Origin-Verify, value: made-up-one-9f86d081884c7d659a}]"),
        ingress_class(&[])
            + &ingress(
                "other",
                &[("auth-url", "http://auth.test/check?token=made-up-one")],
                &["Prefix a.test/other app"],
            ),
        matching("headers: [{name: X-Api-Key, type: RegularExpression, value: 'made-up-one('}]"),
        policy(
            "ClientTrafficPolicy",
            "Gateway",
            "web",
            "headers: {lateResponseHeaders: {set: [{name: x-session, value: made-up-one}]}}",
        ),
        matching("queryParams: [{name: api_key, value: made-up-one}]"),
        route(
            "other",
            &format!(
                "filters: [{{type: RequestHeaderModifier, requestHeaderModifier: {{set: [{header}]}}}}]"
            ),
        ),
        policy(
            "ClientTrafficPolicy",
            "Gateway",
            "web",
            &format!("headers: {{earlyRequestHeaders: {{set: [{header}]}}}}"),
        ),
        policy(
            "BackendTrafficPolicy",
            "Gateway",
            "web",
            &format!(
                "rateLimit: {{local: {{rules: [{{clientSelectors: [{{headers: [{header}]}}], {limit}}}]}}}}"
            ),
        ),
    ]
}

#[test]
fn no_view_prints_a_credential() {
    for text in manifests() {
        let folder = sides("a.yaml", &text, ("made-up-one", "made-up-two"));
        for line in [
            "diff --for cluster old new",
            "explain http://a.test/other new",
            "explain http://a.test/shop new",
            "status new",
            "translate --to model new",
            "translate --to xds new",
        ] {
            for format in ["", " -o json"] {
                let (_, output, errors) = portcullis(folder.path(), &format!("{line}{format}"));
                assert!(
                    ["HTTPRoute", "Ingress"].iter().any(|kind| output.contains(kind))
                        && !output.contains("made-up"),
                    "{line}: {text}{output}{errors}"
                );
            }
        }
    }
}

#[test]
fn the_error_of_an_invalid_header_value_does_not_quote_it() {
    let filter =
        r#"{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "made-up-one\n"}]}}"#;
    let folder = sides("a.yaml", &route("other", &format!("filters: [{filter}]")), ("one", "two"));
    let (code, output, errors) = portcullis(folder.path(), "diff old new");
    let text = output + &errors;
    assert_eq!((code, text.contains("PC0208"), text.contains("made-up")), (1, true, false), "{text}");
}
