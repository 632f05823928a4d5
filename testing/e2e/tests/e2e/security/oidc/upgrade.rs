//! The key that an earlier release stored, and the sessions that it began.

use std::collections::BTreeMap;
use std::path::Path;

use portcullis_e2e::{Case, Engine, Engines, manifests, program};
use portcullis_workspace::releases;
use serde_json::json;

use super::{Client, MockProvider, PLAIN, common_manifests, plain_settings, protected_hosts};

#[test]
#[ignore = "needs the binaries of earlier releases"]
fn a_session_of_a_release_stays_valid_with_its_state_directory_only() {
    for commit in [releases::SECOND, releases::FOURTH, releases::FIFTH] {
        check_upgrade_from(commit);
    }
}

fn check_upgrade_from(commit: &str) {
    let provider = MockProvider::start();
    let (state, empty) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let yaml = common_manifests(&provider)
        + &protected_hosts("plain", &[PLAIN], &json!({"oidc": plain_settings(&provider)}));
    let start = |program: &Path, state: &Path| {
        let options = |_| vec!["--state-dir", state.to_str().unwrap()];
        let manifests = |_, port| manifests::http_gateway(port) + &yaml;
        let engines = Engines::start_binary(program, &[Engine::Native], options, manifests).unwrap();
        engines.eventually(&Case::get("a login", "/").header("host", PLAIN).status(302));
        engines
    };
    let old = start(&program::released(commit), state.path());
    let client = Client {
        engines: &old,
        provider: &provider,
        engine: Engine::Native,
        host: PLAIN,
        cookies: BTreeMap::new(),
    };
    let client = client.logged_in();
    provider.revoke_all();
    for (state, expected) in [(&state, 200), (&empty, 302)] {
        let new = start(program::binary(), state.path());
        assert_eq!(Client { engines: &new, ..client.clone() }.get("/").status, expected);
    }
}
