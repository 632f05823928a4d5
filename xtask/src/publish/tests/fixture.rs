//! A real registry on loopback, with TLS and a password, and the real programs, set up to use it and the mock GitHub.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;
use xtask::process::{self, Failure};

use super::mock_github::{self, MockGitHub};
use crate::publish::registry::Credentials;
use crate::publish::release::Release;
use crate::publish::{COSIGN, Programs, Publisher};

pub(super) const TOKEN: &str = "token-of-the-test";
/// The user, and the bcrypt hash of the token.
const HTPASSWD: &str = "user:$2b$04$b5tj49gM4wwHH3O8eobh8O9pBMlENunhjm0bjoQmKZbg5GJh0qdl2";

const REGISTRY_CONFIGURATION: &str = "
version: 0.1
log: {accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: storage}}
auth: {htpasswd: {realm: test, path: htpasswd}}
http: {addr: '127.0.0.1:0', tls: {certificate: tls.crt, key: tls.key}}
";

pub(super) struct Fixture {
    directory: TempDir,
    registry: Child,
    pub(super) host: String,
    pub(super) github: MockGitHub,
    pub(super) programs: Programs,
}

/// A release, and the directory with its files.
pub(super) struct Build {
    pub(super) release: Release,
    pub(super) directory: PathBuf,
    /// Of the image's index.
    pub(super) digest: String,
}

impl Fixture {
    pub(super) fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let (registry, host) = start_registry(path);
        let github = MockGitHub::start(&path.join("github.sock"));
        fs::write(path.join("config.yml"), format!("http_unix_socket: {}/github.sock", path.display()))
            .unwrap();

        let real = Programs::install().unwrap();
        shell(path, &format!("COSIGN_PASSWORD= {} generate-key-pair", real.cosign.display()));
        // A key instead of the workflow's identity, and no public service.
        let with_key =
            format!("--key {}/cosign.key --use-signing-config=false --tlog-upload=false", path.display());
        let programs = Programs {
            cosign: wrap(path, &real.cosign, &with_key),
            gh: wrap(path, &real.gh, ""),
            helm: wrap(path, &real.helm, ""),
            skopeo: wrap(path, &real.skopeo, ""),
        };
        Self { directory, registry, host, github, programs }
    }

    /// Makes small files with the names and formats of `cargo xtask release`. `build` makes their content differ.
    pub(super) fn build(&self, version: &str, build: &str) -> Build {
        let directory = self.directory.path().join(format!("{version}-{build}"));
        let layout = directory.join("layout");
        let digest = write_image(&layout, &format!("{version} {build}"));
        shell(&layout, &format!("tar -cf ../portcullis-{version}-image.tar *"));
        fs::remove_dir_all(layout).unwrap();
        let mut package = Command::new(&self.programs.helm);
        package.args(["package", "--version", version]).arg(process::root().join("deploy/helm"));
        process::run(package.current_dir(&directory)).unwrap();
        shell(&directory, &format!("echo {build} > install.sh && sha256sum * > SHA256SUMS"));
        let release = Release {
            version: version.parse().unwrap(),
            changes: "Changes.".to_owned(),
            server: mock_github::SERVER.to_owned(),
            repository: "Owner/Repository".to_owned(),
            registry: self.host.clone(),
        };
        Build { release, directory, digest }
    }

    pub(super) fn publisher<'a>(&'a self, build: &'a Build, token: &str) -> Result<Publisher<'a>, Failure> {
        let credentials = Credentials { user: "user".to_owned(), token: token.to_owned() };
        Publisher::new(&build.release, &build.directory, &self.programs, &credentials)
    }

    /// The tags in a repository of the registry, without those of signatures, each with its digest.
    pub(super) fn tags(&self, repository: &str) -> Vec<(String, String)> {
        let repositories = self.directory.path().join("storage/docker/registry/v2/repositories");
        let entries =
            fs::read_dir(repositories.join(repository).join("_manifests/tags")).into_iter().flatten();
        let tag = |entry: fs::DirEntry| {
            let digest = fs::read_to_string(entry.path().join("current/link")).unwrap();
            (entry.file_name().into_string().unwrap(), digest)
        };
        let mut tags: Vec<_> =
            entries.flatten().map(tag).filter(|(tag, _)| !tag.starts_with("sha256-")).collect();
        tags.sort();
        tags
    }

    /// Runs `cosign verify` or `cosign verify-blob` with the public key.
    pub(super) fn verify(&self, arguments: &str) {
        let cosign = COSIGN.install().unwrap();
        let mut options = "--key cosign.pub --insecure-ignore-tlog".to_owned();
        if arguments.starts_with("verify ") {
            options += &format!(" --registry-username user --registry-password {TOKEN}");
        }
        shell(
            self.directory.path(),
            &format!("SSL_CERT_FILE=tls.crt {} {arguments} {options}", cosign.display()),
        );
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.registry.kill().unwrap();
        self.registry.wait().unwrap();
    }
}

/// Returns the process and its address.
fn start_registry(directory: &Path) -> (Child, String) {
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key";
    shell(
        directory,
        &format!("openssl req -x509 {key} -subj /CN=test -addext subjectAltName=IP:127.0.0.1 -out tls.crt"),
    );
    fs::write(directory.join("htpasswd"), HTPASSWD).unwrap();
    fs::write(directory.join("registry.yml"), REGISTRY_CONFIGURATION).unwrap();
    let mut serve = Command::new("docker-registry");
    serve.args(["serve", "registry.yml"]).current_dir(directory).stderr(Stdio::piped());
    let mut registry = process::spawn(&mut serve).unwrap();
    let mut log = BufReader::new(registry.stderr.take().unwrap()).lines().map_while(Result::ok);
    let host = log.find_map(|line| Some(line.split_once("listening on ")?.1.split(',').next()?.to_owned()));
    std::thread::spawn(move || log.count()); // a full pipe would block the registry
    (registry, host.unwrap())
}

/// Writes a script that runs a program with the test's settings, and with `arguments` after the caller's.
fn wrap(directory: &Path, program: &Path, arguments: &str) -> PathBuf {
    let script = directory.join(program.file_name().unwrap());
    let home = directory.display();
    let gh =
        format!("GH_CONFIG_DIR={home} GH_ENTERPRISE_TOKEN={TOKEN} GH_NO_UPDATE_NOTIFIER=1 DO_NOT_TRACK=1");
    let environment = format!("HOME={home} SSL_CERT_FILE={home}/tls.crt COSIGN_PASSWORD= {gh}");
    fs::write(&script, format!("#!/bin/sh\n{environment} exec {} \"$@\" {arguments}\n", program.display()))
        .unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    script
}

/// Writes an OCI layout with an index of two architectures, and returns the digest of that.
fn write_image(layout: &Path, author: &str) -> String {
    let blobs = layout.join("blobs/sha256");
    fs::create_dir_all(&blobs).unwrap();
    let blob = |kind: &str, mut content: Value| {
        let media_type = format!("application/vnd.oci.image.{kind}.v1+json");
        content["schemaVersion"] = 2.into();
        content["mediaType"] = media_type.clone().into();
        fs::write(blobs.join("new"), content.to_string()).unwrap();
        let hash = shell(&blobs, "sha256sum new | head -c 64");
        fs::rename(blobs.join("new"), blobs.join(&hash)).unwrap();
        json!({"mediaType": media_type, "digest": format!("sha256:{hash}"), "size": content.to_string().len()})
    };
    let manifests = ["amd64", "arm64"].map(|architecture| {
        let config = blob("config", json!({"author": author, "architecture": architecture, "os": "linux"}));
        let mut manifest = blob("manifest", json!({"config": config, "layers": []}));
        manifest["platform"] = json!({"architecture": architecture, "os": "linux"});
        manifest
    });
    let index = blob("index", json!({"manifests": manifests}));
    fs::write(layout.join("index.json"), json!({"schemaVersion": 2, "manifests": [index]}).to_string())
        .unwrap();
    fs::write(layout.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#).unwrap();
    index["digest"].as_str().unwrap().to_owned()
}

fn shell(directory: &Path, script: &str) -> String {
    process::output(Command::new("sh").args(["-c", script]).current_dir(directory)).unwrap()
}
