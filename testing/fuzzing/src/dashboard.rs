//! The dashboard's paths and queries: none causes a panic or a server error, every response has the
//! Content-Security-Policy, and no input becomes markup.

use std::sync::LazyLock;

use portcullis_dashboard::Dashboard;
use portcullis_inspect::overview::Observer;
use portcullis_inspect::{Offline, ServingOptions};

use crate::MANIFESTS;

/// The start of an element that is in the seeds, and in no template.
const INJECTED: &str = "<fuzz";

static DASHBOARD: LazyLock<Dashboard> = LazyLock::new(|| {
    let offline = Offline::read(&[MANIFESTS.into()], false, ServingOptions::default());
    assert_eq!(offline.admission, []);
    Dashboard::new(Observer::offline(&offline))
});

/// The input is a request target.
pub(crate) fn run(input: &[u8]) {
    let target = String::from_utf8_lossy(input);
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let response = DASHBOARD.respond(path, query);
    let body = std::str::from_utf8(response.body()).expect("every response is text");
    assert!(!response.status().is_server_error(), "{body}");
    assert!(response.headers().contains_key("content-security-policy"));
    assert!(!body.contains(INJECTED), "{body}");
}
