//! SecurityPolicy, from manifests to responses, on both engines.

mod api_key_auth;
mod attachment;
mod auth_response_headers;
mod authorization;
mod basic_auth;
mod cors;
mod csrf;
mod ext_auth;
mod forged_credentials;
mod https_login;
mod jwt;
mod listener_filters;
mod oidc;
mod requirements;
mod revoked_tunnels;
mod secrets;
mod skipped_authentication;

use portcullis_e2e::{Engine, Engines, program};

/// Asserts that no log, and no form of `translate`, has any of these secrets.
#[track_caller]
fn assert_not_disclosed(engines: &Engines, secrets: &[&str]) {
    let file = engines.file(Engine::Native);
    let translated = ["xds", "model"].map(|form| {
        let output = program::output(["translate", "--to", form, file.to_str().unwrap()]);
        assert!(!output.stdout.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    });
    for text in translated.into_iter().chain(Engine::ALL.map(|engine| engines.log(engine))) {
        let line = text.lines().find(|line| secrets.iter().any(|secret| line.contains(secret)));
        assert_eq!(line, None);
    }
}
