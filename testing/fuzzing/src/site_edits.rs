//! `site` and its YAML editor, on a user's file; and the values of its options.

use std::fs;

use portcullis_inspect::init::BackendAddress;
use portcullis_inspect::render::Paint;
use portcullis_inspect::site::{
    Application, ByteSize, Edit, ForwardAuth, Plan, RateLimit, Request, Settings, SiteChange, Timeout,
};

const SITE: &str = "\
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: a}, spec: {controllerName: a.test/a}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec: {gatewayClassName: a, listeners: [{name: http, protocol: HTTP, port: 80, hostname: a.test}]}
---
{apiVersion: v1, kind: Service, metadata: {name: app}, spec: {ports: [{port: 80}]}}
";

/// An edit loses no object and leaves no error, and a second one changes nothing.
pub(crate) fn run(input: &[u8]) {
    parse_values(String::from_utf8_lossy(input).lines().next().unwrap_or_default());

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("site.yaml"), SITE).unwrap();
    fs::write(folder.path().join("own.yaml"), input).unwrap();
    let objects = || portcullis_files::load(&[folder.path().into()]).objects.len();

    let host = "a.test".parse().unwrap();
    let settings = Settings { upload_limit: "1MB".parse().ok(), ..Settings::default() };
    let edits = [Edit::Header("x-note".into(), "a: \"b\" #c".into())];
    let plan =
        || Plan::for_site(folder.path(), SiteChange::new(Request::Set(&host, &settings)).edits(&edits));
    let Ok(first) = plan() else { return };
    let before = objects();
    first.write(Paint::PLAIN).unwrap();
    assert_eq!(objects(), before);
    assert_eq!(plan().unwrap().preview(Paint::PLAIN), "Nothing to change.\n");
}

fn parse_values(text: &str) {
    if let Ok(address) = text.parse::<BackendAddress>() {
        assert_eq!(format!("/a={text}").parse::<Application>().unwrap().address, address);
    }
    let _ = text.parse::<ForwardAuth>();
    let _ = text.parse::<ByteSize>();
    let _ = text.parse::<RateLimit>();
    let _ = text.parse::<Timeout>();
}
