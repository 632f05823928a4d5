//! Tests of explanations of InferencePools, on manifests.

use super::text::text;
use super::{Explainer, RequestQuery};
use crate::Offline;
use crate::offline::sample;
use crate::render::Paint;

#[test]
fn a_pool_shows_its_picker_with_its_tls_and_failure_mode() {
    let picker = "the endpoint picker Service default/picker:9002";
    let members = "10.1.0.1:8000 ready";
    for (edits, expected) in [
        (
            &[][..],
            format!(
                "{picker} (TLS, not verified) chooses the endpoint; if it fails, so does the request|{members}"
            ),
        ),
        (
            &[
                ("FailClose", "FailOpen"),
                ("appProtocol: http2", "appProtocol: kubernetes.io/h2c"),
                ("service-name: picker", "a: b"),
            ],
            format!("{picker} (plaintext) chooses the endpoint; if it fails, the proxy chooses|{members}"),
        ),
        (
            &[("service-name: picker", "a: b")],
            format!(
                "{picker} (TLS, not verified) chooses the endpoint; if it fails, so does the request|{members}|\
                 503 (picker_failed): its endpoint picker has no available endpoint"
            ),
        ),
    ] {
        let manifests = edits.iter().fold(sample::pool(), |text, (old, new)| text.replace(old, new));
        let (offline, _) = Offline::of(&manifests);
        let query = RequestQuery::new("GET", "http://a.test/", &[]).unwrap();
        let shown = text(&Explainer::new(&offline.resolver.resolved().model).explain(&query), Paint::PLAIN);
        let lines = shown.lines().map(str::trim).skip_while(|line| !line.starts_with(picker));
        assert_eq!(
            lines.take(expected.split('|').count()).collect::<Vec<_>>().join("|"),
            expected,
            "{shown}"
        );
    }
}
