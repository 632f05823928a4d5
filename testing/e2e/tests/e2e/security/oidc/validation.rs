//! Settings that make a policy invalid.

use std::fs;

use portcullis_e2e::{manifests, program};
use serde_json::{Value, json};

use super::mock_provider::MockProvider;
use super::{common_manifests, plain_settings, protected_hosts};

const REDIRECT_FORM: &str =
    "redirectURL: must be an http or https URL with a plain path other than /, and without a query";
const REDIRECT_OPERATOR: &str =
    "redirectURL: the only supported operator is %REQ()% with a header, :authority or :scheme";

/// Fields of `oidc`, and the error that they cause.
fn cases() -> Vec<(Value, &'static str)> {
    let provider = |token| json!({"issuer": "https://a.test", "authorizationEndpoint": "https://a.test", "tokenEndpoint": token});
    vec![
        (json!({"redirectURL": "/callback"}), REDIRECT_FORM),
        (json!({"redirectURL": "https://a.test/"}), REDIRECT_FORM),
        (json!({"redirectURL": "https://a.test/callback?a=b"}), REDIRECT_FORM),
        (json!({"redirectURL": "https://a.test/a;Domain=b"}), REDIRECT_FORM),
        (json!({"redirectURL": "https://%ENVIRONMENT(HOME)%/callback"}), REDIRECT_OPERATOR),
        (json!({"redirectURL": "https://%REQ(:path)%/callback"}), REDIRECT_OPERATOR),
        (
            json!({"redirectURL": "https://%NONSENSE%/callback"}),
            "redirectURL: %NONSENSE% is not a command operator",
        ),
        (json!({"logoutPath": "logout"}), "logoutPath: must be an absolute path without a query"),
        (json!({"logoutPath": "/oauth2/callback"}), "logoutPath: must differ from the path of redirectURL"),
        (
            json!({"clientID": "a&b"}),
            "clientID: the client ID must have only visible ASCII other than # and &",
        ),
        (
            json!({"cookieNames": {"idToken": "a;b"}}),
            "cookieNames.idToken: \"a;b\" is not a valid cookie name",
        ),
        (
            json!({"cookieNames": {"idToken": "AccessToken-7b09f056"}}),
            "cookieNames: two cookies have the same name",
        ),
        (json!({"csrfTokenTTL": "500ms"}), "csrfTokenTTL: must be at least 1s"),
        (
            json!({"forwardIDToken": {"header": "Cookie"}}),
            "forwardIDToken.header: cookie cannot carry a token",
        ),
        (
            json!({"passThroughAuthHeader": true}),
            "passThroughAuthHeader: needs a provider in spec.jwt that takes tokens from a header",
        ),
        (
            json!({"provider": provider("https://user@a.test/")}),
            "provider.tokenEndpoint: must be an http or https URL without a user name or a fragment",
        ),
    ]
}

#[test]
fn check_names_each_invalid_setting() {
    let (provider, folder) = (MockProvider::start(), tempfile::tempdir().unwrap());
    let (file, common) =
        (folder.path().join("all.yaml"), manifests::http_gateway(80) + &common_manifests(&provider));
    for (fields, error) in cases() {
        let mut oidc = plain_settings(&provider);
        oidc.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        fs::write(&file, common.clone() + &protected_hosts("app", &["a.test"], &json!({"oidc": oidc})))
            .unwrap();
        let output = program::output(["check".as_ref(), file.as_os_str()]);
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(
            output.status.code() == Some(1) && text.contains(&format!("spec.oidc.{error}")),
            "{fields}: {text}"
        );
    }
}
