//! Images from a registry.

use portcullis_store::{DownloadRequest, DownloadSource, ImageReference, RegistryLogin, ServerTrust};
use portcullis_testkit::TestCa;
use portcullis_testkit::file_server::{FileServer, sha256};

use super::{MODULE, gzip, outcome, request, tar};
use crate::registry::may_use_plaintext;

const WASM_LAYER: &str = "application/vnd.module.wasm.content.layer.v1+wasm";
const TAR_LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
const DENIED: &str = "the server responded with 401 Unauthorized";

fn image(registry: &FileServer, repository: &str, version: &str) -> DownloadRequest {
    let registry = registry.address.to_string().into();
    request(DownloadSource::WasmImage(ImageReference {
        registry,
        repository: repository.into(),
        version: version.into(),
    }))
}

#[tokio::test]
async fn both_image_formats_are_pulled_and_every_digest_is_verified() {
    let (registry, module) = (FileServer::start(), MODULE.as_bytes());
    let artifact = registry.image("a/b", "artifact", WASM_LAYER, module);
    registry.image(
        "a/b",
        "compat",
        TAR_LAYER,
        &gzip(&tar(&[("other.wasm", "text"), ("./plugin.wasm", MODULE)])),
    );
    registry.image("a/b", "empty", TAR_LAYER, &gzip(&tar(&[("other.wasm", MODULE)])));
    let other = sha256(b"other");
    let entry = |digest: &str, platform: &str| {
        format!(r#"{{"digest":"sha256:{digest}","platform":{{"architecture":"{platform}"}}}}"#)
    };
    let index = format!(r#"{{"manifests":[{},{}]}}"#, entry(&other, "unknown"), entry(&artifact, "wasm"));
    let index = registry.manifest("a/b", "index", &index);
    registry.manifest("a/b", "traversal", r#"{"layers":[{"digest":"sha256:../../x"}]}"#);
    let forged_manifest = registry.manifest("a/b", &format!("sha256:{other}"), "{}");
    registry.image("a/b", "forged-layer", WASM_LAYER, b"other");
    registry.file(&format!("/v2/a/b/blobs/sha256:{other}"), module);
    let mismatch = |actual: &str| format!("its SHA-256 digest is {actual}, not {other}");
    for (version, checksum, expected) in [
        ("artifact", Some(&artifact), MODULE),
        ("compat", None, MODULE),
        (&format!("sha256:{artifact}"), None, MODULE),
        ("index", Some(&index), MODULE),
        ("index", Some(&artifact), MODULE),
        ("artifact", Some(&other), &mismatch(&artifact)),
        (&format!("sha256:{other}"), None, &mismatch(&forged_manifest)),
        ("forged-layer", None, &mismatch(&sha256(module))),
        ("empty", None, "it is neither a Wasm module nor an archive that has one"),
        ("traversal", None, "the manifest has a digest that is not SHA-256"),
    ] {
        let sha256 = checksum.map(|checksum| checksum.as_str().into());
        assert_eq!(
            outcome(&DownloadRequest { sha256, ..image(&registry, "a/b", version) }).await,
            expected,
            "{version}"
        );
    }
}

#[tokio::test]
async fn a_login_is_sent_as_the_registry_asks() {
    let registry = FileServer::start();
    for repository in ["basic", "token"] {
        registry.image(repository, "v1", WASM_LAYER, MODULE.as_bytes());
    }
    registry.require("/v2/basic/", "Basic right", r#"Basic realm="test""#);
    registry.require("/v2/token/", "Bearer issued", r#"Bearer realm="/auth",service="test""#);
    registry.require("/auth?service=test&scope=repository%3Atoken%3Apull", "Basic right", "Basic");
    registry.file("/auth", br#"{"access_token":"issued"}"#);
    let basic = |credentials: &str| Some(RegistryLogin::Basic(credentials.into()));
    for (repository, login, expected) in [
        ("basic", basic("right"), MODULE),
        ("basic", basic("wrong"), DENIED),
        ("basic", None, DENIED),
        ("token", basic("right"), MODULE),
        ("token", Some(RegistryLogin::Bearer("issued".into())), MODULE),
        ("token", basic("wrong"), DENIED),
        ("token", None, DENIED),
    ] {
        assert_eq!(
            outcome(&DownloadRequest { login, ..image(&registry, repository, "v1") }).await,
            expected,
            "{repository}"
        );
    }
}

#[tokio::test]
async fn credentials_do_not_follow_a_redirect_to_another_server() {
    let (registry, storage) = (FileServer::start(), FileServer::start());
    registry.image("a", "v1", WASM_LAYER, MODULE.as_bytes());
    registry.require("/v2/", "Basic right", "Basic");
    let blob = storage.file("/blob", MODULE.as_bytes());
    registry.redirect(&format!("/v2/a/blobs/sha256:{}", sha256(MODULE.as_bytes())), &blob);
    let request =
        DownloadRequest { login: Some(RegistryLogin::Basic("right".into())), ..image(&registry, "a", "v1") };
    assert_eq!(outcome(&request).await, MODULE);

    storage.require("/blob", "Bearer any", &format!(r#"Bearer realm="{}""#, storage.url("/auth")));
    assert_eq!(outcome(&request).await, DENIED);
    assert_eq!(storage.requests(), ["/blob", "/blob"]);
}

#[tokio::test]
async fn plaintext_is_not_tried_with_a_ca_or_after_a_bad_certificate() {
    let ca = TestCa::default();
    let (secure, plaintext) = (FileServer::start_tls(&ca.issue(&["127.0.0.1"])), FileServer::start());
    let trust = ServerTrust::Given(vec![ca.certificate().der.to_vec()]);
    let with_ca = |registry: &FileServer| {
        registry.image("a", "v1", WASM_LAYER, MODULE.as_bytes());
        DownloadRequest { trust: trust.clone(), ..image(registry, "a", "v1") }
    };
    assert_eq!(outcome(&with_ca(&secure)).await, MODULE);
    assert!(outcome(&with_ca(&plaintext)).await.starts_with("the TLS handshake failed"));
    assert_eq!(plaintext.requests(), [""; 0]);
    assert_eq!(
        outcome(&image(&secure, "a", "v1")).await,
        "the TLS handshake failed: invalid peer certificate: no trusted CA has issued it"
    );
}

#[test]
fn beyond_loopback_plaintext_needs_a_private_address_a_digest_and_no_login() {
    let login = Some(RegistryLogin::Bearer("token".into()));
    for (registry, version, sha256, login, expected) in [
        ("localhost:5000", "v1", None, login.clone(), true),
        ("[::1]", "v1", None, None, true),
        ("10.0.0.1", "v1", None, None, false),
        ("[fd00::1]", "v1", None, None, false),
        ("10.0.0.1", "sha256:a", None, None, true),
        ("[fd00::1]", "v1", Some("a"), None, true),
        ("10.0.0.1", "sha256:a", None, login, false),
        ("192.0.2.1", "sha256:a", None, None, false),
        ("registry.test", "sha256:a", None, None, false),
    ] {
        let image =
            ImageReference { registry: registry.into(), repository: "a".into(), version: version.into() };
        let source = DownloadSource::WasmImage(image.clone());
        let request = DownloadRequest { sha256: sha256.map(Into::into), login, ..request(source) };
        assert_eq!(may_use_plaintext(&image, &request), expected, "{request:?}");
    }
}
