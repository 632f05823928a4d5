//! The browser's OIDC login against Keycloak, on both engines.

#[path = "../e2e/security/oidc/browser_login.rs"]
mod browser_login;
mod site_session;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use browser_login::{CLIENT_ID, CLIENT_SECRET, PASSWORD, Site, USER};
use portcullis_e2e::{Browser, Engine, ports};
use portcullis_golang::cache_folder;
use portcullis_testkit::wait_within;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tempfile::TempDir;

const VERSION: &str = "26.7.3";
const ARCHIVE_SHA256: &str = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47";
const REALM: &str = "test";

/// It builds itself and creates its database first.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(600);

/// The release archive, downloaded from Maven Central into the cache if needed.
fn archive() -> PathBuf {
    let folder = cache_folder().join("tools");
    let archive = folder.join(format!("keycloak-quarkus-dist-{VERSION}.tar.gz"));
    if !archive.exists() {
        let mut maven = Command::new("mvn");
        maven.args(["--quiet", "--batch-mode", "dependency:copy"]);
        maven.arg(format!("-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"));
        assert!(maven.arg(format!("-DoutputDirectory={}", folder.display())).status().unwrap().success());
    }
    let digest = Sha256::digest(fs::read(&archive).unwrap());
    let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digest, ARCHIVE_SHA256, "{}", archive.display());
    archive
}

fn realm(site: &Site) -> Value {
    json!({
        "realm": REALM,
        "enabled": true,
        "users": [{
            "username": USER,
            "enabled": true,
            "email": "ada@example.test",
            "firstName": "Ada",
            "lastName": "Lovelace",
            "credentials": [{"type": "password", "value": PASSWORD}],
        }],
        "clients": [{
            "clientId": CLIENT_ID,
            "secret": CLIENT_SECRET,
            "redirectUris": [site.redirect_url()],
            "attributes": {"pkce.code.challenge.method": "S256", "post.logout.redirect.uris": site.post_logout_url()},
        }],
    })
}

/// A running Keycloak, killed when dropped.
struct Keycloak {
    process: Child,
    home: TempDir,
}

impl Keycloak {
    fn start(site: &Site) -> Keycloak {
        let home = tempfile::tempdir().unwrap();
        install(home.path(), site);
        let log = File::create(home.path().join("log")).unwrap();
        let process = Command::new(home.path().join("bin/kc.sh"))
            .args(["start-dev", "--import-realm", "--http-host=127.0.0.1"])
            .args([format!("--http-port={}", ports::free()), format!("--https-port={}", site.provider_port)])
            .args(["--https-certificate-file=tls.crt", "--https-certificate-key-file=tls.key"])
            // It runs too briefly for the optimising compiler to pay off.
            .env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1")
            // Its database migrations would otherwise contact their vendor.
            .env("LIQUIBASE_ANALYTICS_ENABLED", "false")
            .current_dir(home.path())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut keycloak = Keycloak { process, home };
        wait_within(STARTUP_TIMEOUT, "Keycloak is ready", || {
            let log = fs::read_to_string(keycloak.home.path().join("log")).unwrap();
            assert!(keycloak.process.try_wait().unwrap().is_none(), "Keycloak has exited:\n{log}");
            log.contains("Listening on:") && log.contains("Import finished successfully")
        });
        keycloak
    }
}

impl Drop for Keycloak {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn install(home: &Path, site: &Site) {
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--file"]).arg(archive()).current_dir(home);
    assert!(tar.status().unwrap().success());
    fs::create_dir_all(home.join("data/import")).unwrap();
    fs::write(home.join(format!("data/import/{REALM}-realm.json")), realm(site).to_string()).unwrap();
    let file = format!("data/import/{}-realm.json", site_session::REALM);
    fs::write(home.join(file), site_session::realm().to_string()).unwrap();
    fs::write(home.join("tls.crt"), &site.certificate.certificate).unwrap();
    fs::write(home.join("tls.key"), &site.certificate.key).unwrap();
}

#[test]
fn a_browser_logs_in_refreshes_and_logs_out() {
    if !Browser::is_usable() {
        return;
    }
    let site = Site::new();
    let _keycloak = Keycloak::start(&site);
    for engine in Engine::ALL {
        site.check_login(engine, &format!("https://localhost:{}/realms/{REALM}", site.provider_port));
        // Keycloak takes minutes to start, so this is no test of its own.
        site_session::check(&site, engine);
    }
}
