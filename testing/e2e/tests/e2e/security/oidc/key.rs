//! The key in the state directory, and that commands show no secret.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use portcullis_e2e::{Case, Engine, Engines, files, manifests, program};
use serde_json::json;

use super::mock_provider::MockProvider;
use super::{CLIENT_SECRET, PLAIN, common_manifests, plain_settings, protected_hosts};
use crate::io_retries::wait_for_failures;

fn protected(provider: &MockProvider) -> String {
    common_manifests(provider)
        + &protected_hosts("plain", &[PLAIN], &json!({"oidc": plain_settings(provider)}))
}

fn start_native(state: &Path, yaml: &str) -> Engines {
    let options = |_| vec!["--state-dir", state.to_str().unwrap()];
    Engines::start_each(&[Engine::Native], options, |_, port| manifests::http_gateway(port) + yaml).unwrap()
}

#[test]
fn the_key_is_created_when_a_policy_needs_it_and_only_its_owner_can_read_it() {
    let provider = MockProvider::start();
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state");
    let engines = start_native(&state, "");
    assert!(!state.exists());
    files::replace(
        &engines.file(Engine::Native),
        &(manifests::http_gateway(engines.port) + &protected(&provider)),
    );
    engines.eventually(&Case::get("a login", "/").header("host", PLAIN).status(302));
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&state), mode(&state.join("oidc-key.json"))), (0o700, 0o600));
}

#[test]
fn a_key_of_a_later_version_is_kept_and_the_policy_fails_closed() {
    let (provider, state) = (MockProvider::start(), tempfile::tempdir().unwrap());
    let (file, content) = (state.path().join("oidc-key.json"), r#"{"version": 2, "key": ""}"#);
    fs::write(&file, content).unwrap();
    let engines = start_native(state.path(), &protected(&provider));
    engines.check(&[Case::get("no key", "/").header("host", PLAIN).status(500)]);
    let message = format!("{}: version 2 is not supported", file.display());
    portcullis_testkit::wait_for("the cause is logged", || engines.log(Engine::Native).contains(&message));
    assert_eq!(fs::read_to_string(file).unwrap(), content);
}

#[test]
fn a_key_that_cannot_be_created_is_tried_again_without_an_edit() {
    let (provider, folder) = (MockProvider::start(), tempfile::tempdir().unwrap());
    let state = folder.path().join("state");
    fs::write(&state, "").unwrap();
    let engines = start_native(&state, &protected(&provider));
    engines.check(&[Case::get("no key", "/").header("host", PLAIN).status(500)]);
    wait_for_failures(engines.process(Engine::Native), &["load_oidc_key"]);
    fs::remove_file(&state).unwrap();
    engines.eventually(&Case::get("a login", "/").header("host", PLAIN).status(302));
    wait_for_failures(engines.process(Engine::Native), &[]);
}

#[test]
fn translate_shows_the_filter_without_its_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    fs::write(&file, manifests::http_gateway(80) + &protected(&MockProvider::start())).unwrap();
    for form in ["model", "xds"] {
        let output = program::output(["translate", file.to_str().unwrap(), "--to", form]);
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(text.contains("OauthHMAC-5107eaa5"), "{form}: {}", String::from_utf8_lossy(&output.stderr));
        // Envoy's bytes would be in base64.
        assert!(!text.contains(CLIENT_SECRET) && !text.contains("dGhlK2NsaWVudC9zZWNyZXQ"), "{form}");
    }
}
