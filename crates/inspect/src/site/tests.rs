//! Whole commands on folders, judged by the trace of requests.

mod deprecated;
mod hand_edits;
mod names;
mod paths;
mod sequences;
mod single_sign_on;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;

use super::fields::Fields;
use super::*;
use crate::init::{AcmeSettings, CertificateSource};
use crate::offline::{Offline, ServingOptions};
use crate::trace::{Explainer, RequestQuery};

const HOST: &str = "app.example.com";
const INSIDE: &str = "10.0.0.1";
const OUTSIDE: &str = "192.0.2.1";

struct Sites(TempDir);

fn site(host: &str, certificate: CertificateSource) -> Site {
    let backend = "3000".parse().unwrap();
    Site {
        host: host.parse().unwrap(),
        aliases: Vec::new(),
        backend,
        http_port: 80,
        https_port: 443,
        certificate,
    }
}

fn password(path: &str, user: &str) -> Settings {
    let passwords = Passwords {
        paths: vec![path.parse().unwrap()],
        users: vec![user.to_owned()],
        passwords: vec!["secret".to_owned()],
        hash: Some(PasswordHash::Sha1),
    };
    Settings { passwords: Some(passwords), ..Settings::default() }
}

fn allow(network: &str) -> Settings {
    Settings { allow_list: vec![network.parse().unwrap()], ..Settings::default() }
}

fn application(text: &str) -> Settings {
    Settings { applications: vec![text.parse().unwrap()], ..Settings::default() }
}

fn www() -> Settings {
    Settings { www: true, ..Settings::default() }
}

impl Sites {
    /// A folder with the first site, as `init` writes it.
    fn new() -> Sites {
        Sites::with(&site(HOST, CertificateSource::LocalCa))
    }

    fn with(first: &Site) -> Sites {
        let sites = Sites(tempfile::tempdir().unwrap());
        first.write(sites.root()).unwrap();
        sites
    }

    fn root(&self) -> &Path {
        self.0.path()
    }

    /// Returns what is printed, or the error, without the folder's path.
    fn run(&self, request: Request<'_>) -> Result<String, String> {
        self.apply(Plan::for_site(self.root(), SiteChange::new(request)))
    }

    fn apply(&self, plan: Result<Plan<'_>, FatalError>) -> Result<String, String> {
        let result = plan.and_then(|plan| plan.write(Paint::PLAIN));
        let relative = |text: String| text.replace(&format!("{}/", self.root().display()), "");
        result.map(relative).map_err(|error| relative(error.to_string()))
    }

    fn set(&self, settings: &Settings) -> Result<String, String> {
        self.run(Request::Set(&HOST.parse().unwrap(), settings))
    }

    fn unset(&self, edit: Edit) -> Result<String, String> {
        self.apply(Plan::for_site(self.root(), SiteChange::unset(&HOST.parse().unwrap()).edits(&[edit])))
    }

    /// Returns what is printed, or the error with its hint.
    fn change(&self, edits: &[Edit]) -> Result<String, String> {
        let host = HOST.parse().unwrap();
        let settings = Settings::default();
        let plan = Plan::for_site(self.root(), SiteChange::new(Request::Set(&host, &settings)).edits(edits));
        let result = plan.and_then(|plan| plan.write(Paint::PLAIN));
        result
            .map_err(|error| format!("{error}\nhint: {}", error.hint_text().expect("every error has a hint")))
    }

    fn remove(&self, host: &str) {
        self.run(Request::Remove(&host.parse().unwrap())).unwrap();
    }

    fn add(&self, host: &str, settings: &Settings) {
        self.run(Request::Add(&site(host, CertificateSource::LocalCa), settings)).unwrap();
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.root().join(name), text).unwrap();
    }

    fn edit(&self, name: &str, edit: impl FnOnce(&str) -> String) {
        self.write(name, &edit(&self.files()[name]));
    }

    /// The text of every file, by its path in the folder.
    fn files(&self) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        let mut pending: Vec<PathBuf> = vec![self.root().to_owned()];
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            } else {
                let name = path.strip_prefix(self.root()).unwrap().display().to_string();
                files.insert(name, fs::read_to_string(&path).unwrap());
            }
        }
        files
    }

    fn names(&self) -> String {
        self.files().into_keys().collect::<Vec<_>>().join(" ")
    }

    /// What `run` would serve. It must have no error and no warning.
    fn gateway(&self) -> Gateway {
        let offline = Offline::read(&[self.root().to_owned()], false, ServingOptions::default());
        let mut found = offline.diagnostics();
        found.retain(|found| found.is_error() || found.severity() == portcullis_api::Severity::Warning);
        assert_eq!(found.iter().map(|it| &it.message).collect::<Vec<_>>(), [""; 0]);
        let explainer = Explainer::new(&offline.resolver.resolved().model);
        Gateway { explainer, folder: Folder::read(self.root()).unwrap() }
    }
}

struct Gateway {
    explainer: Explainer,
    folder: Folder,
}

impl Gateway {
    fn explain(&self, url: &str, client: &str) -> Value {
        let mut query = RequestQuery::new("GET", url, &[]).unwrap();
        query.peer = Some(client.parse().unwrap());
        serde_json::to_value(self.explainer.explain(&query)).unwrap()
    }

    /// The status of the gateway's own response; or else the application's port, and the users who may reach it.
    fn fate(&self, path: &str, client: &str) -> String {
        self.fate_on(HOST, path, client)
    }

    fn fate_on(&self, host: &str, path: &str, client: &str) -> String {
        let explained = self.explain(&format!("https://{host}{path}"), client);
        if explained.has("/status") {
            return explained["status"].to_string();
        }
        let address = explained.text("/backends/0/endpoints/0/address").unwrap();
        let fields = explained.items("/policies").iter().flat_map(|policy| policy.items("/fields"));
        let secret =
            fields.filter(|field| field["path"] == "basicAuth.users.name").find_map(|it| it.text("/value"));
        let secret =
            secret.map(|name| self.folder.manifests_of_kind("Secret").find(|it| it.id.name == name).unwrap());
        let mut users = secret.map_or_default(|secret| users::names(&self.folder, &secret.id));
        users.sort();
        users.insert(0, address.trim_start_matches("localhost:").to_owned());
        users.join(" ")
    }
}

#[test]
fn no_spelling_of_a_path_gets_round_its_password_and_the_allow_list_stays() {
    let sites = Sites::new();
    for settings in [password("/admin", "ann"), application("/admin/api=4000"), allow("10.0.0.0/8")] {
        sites.set(&settings).unwrap();
    }
    let gateway = sites.gateway();
    for (path, expected) in [
        ("/", "3000"),
        ("/administrator", "3000"),
        ("/admin", "3000 ann"),
        ("/ADMIN/", "3000 ann"),
        ("/%41dmin", "3000 ann"),
        ("/x/../aDmin", "3000 ann"),
        ("/Admin/api/1", "4000 ann"),
        ("//ADMIN", "400"),
        ("/ADMIN;x", "400"),
        ("/ADMIN%2Fx", "400"),
    ] {
        assert_eq!(gateway.fate(path, INSIDE), expected, "{path}");
    }
    assert_eq!(["/", "/admin", "/admin/api"].map(|path| gateway.fate(path, OUTSIDE)), ["403"; 3]);
}

#[test]
fn a_password_is_never_asked_for_in_plaintext() {
    let sites = Sites::new();
    sites.set(&Settings { www: true, ..password("/", "ann") }).unwrap();
    let gateway = sites.gateway();
    for url in [format!("http://{HOST}/a"), format!("http://www.{HOST}/a"), format!("https://www.{HOST}/a")] {
        let explained = gateway.explain(&url, OUTSIDE);
        assert_eq!(explained.text("/location"), Some(&*format!("https://{HOST}/a")), "{url}");
        assert!(!explained["filters"].to_string().contains("BasicAuth"), "{url}");
    }
}

#[test]
fn www_gets_a_certificate_from_where_the_site_has_its_own() {
    let sites = Sites::new();
    sites.set(&www()).unwrap();
    let explained = sites.gateway().explain(&format!("https://www.{HOST}/"), OUTSIDE);
    assert_eq!(explained.text("/tls/certificate/names/0"), Some(&*format!("www.{HOST}")));
    let mode =
        fs::metadata(sites.root().join("web-www-certificate.secret.yaml")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let sites = Sites::with(&site(HOST, CertificateSource::Acme(AcmeSettings::default())));
    sites.set(&www()).unwrap();
    assert_eq!(sites.files()["gateway.yaml"].matches("acmeDirectory").count(), 2);

    let sites = Sites::new();
    fs::remove_file(sites.root().join("ca.key")).unwrap();
    let error = format!("Secret app-certificate in certificate.yaml has no certificate for www.{HOST}");
    assert_eq!(sites.set(&www()), Err(format!("{error}; nothing was written")));
}

#[test]
fn a_www_that_served_the_application_redirects_and_serves_it_again() {
    let aliases = vec![format!("www.{HOST}").parse().unwrap()];
    let sites = Sites::with(&Site { aliases, ..site(HOST, CertificateSource::LocalCa) });
    sites.set(&password("/admin", "ann")).unwrap();
    let before = sites.files();
    sites.set(&Settings { www: true, ..password("/admin", "ann") }).unwrap();
    assert_eq!(sites.gateway().explain(&format!("https://www.{HOST}/admin"), OUTSIDE)["status"], 301);
    sites.unset(Edit::NoWww).unwrap();
    assert_eq!(sites.files(), before);
}

#[test]
fn a_secret_stays_out_of_git_in_a_folder_that_had_none() {
    let sites = Sites::with(&site(HOST, CertificateSource::Acme(AcmeSettings::default())));
    sites.write(".gitignore", "notes.txt");
    sites.set(&password("/", "ann")).unwrap();
    assert_eq!(sites.files()[".gitignore"], "notes.txt\n*.secret.yaml\n");
}

#[test]
fn the_last_user_is_not_removed() {
    let sites = Sites::new();
    sites.set(&password("/admin", "ann")).unwrap();
    sites.set(&password("/ADMIN", "bob")).unwrap();
    let remove = |user: &str| sites.unset(Edit::NoUser("/admin".parse().unwrap(), user.to_owned()));
    remove("ann").unwrap();
    assert_eq!(remove("bob").unwrap_err(), "bob is the last user of /admin; nothing was written");
    assert_eq!(sites.gateway().fate("/admin", INSIDE), "3000 bob");
}

#[test]
fn removing_a_site_removes_what_only_it_used() {
    let sites = Sites::new();
    sites.set(&Settings { www: true, ..password("/admin", "ann") }).unwrap();
    sites.add("blog.test", &password("/", "bob"));
    sites.add(&format!("api.{HOST}"), &Settings::default());
    sites.edit("blog.test/app.yaml", |text| {
        text.replace("        - name: blog-test\n", "        - name: app\n")
    });
    sites.write("notes.yaml", "# mine\n{apiVersion: v1, kind: ConfigMap, metadata: {name: app}}\n");
    let others =
        |sites: &Sites| sites.files().into_iter().filter(|(name, _)| name.contains('/')).collect::<Vec<_>>();
    let before = others(&sites);

    sites.remove(HOST);
    assert_eq!(others(&sites), before);
    let own: Vec<String> = sites.files().into_keys().filter(|name| !name.contains('/')).collect();
    assert_eq!(own, [".gitignore", "app.yaml", "ca.crt", "ca.key", "class.yaml", "notes.yaml"]);
    let kept = sites.gateway().folder;
    let kept = kept.manifests().filter(|it| it.file == sites.root().join("app.yaml"));
    assert_eq!(kept.map(|it| it.id.kind.as_str()).collect::<Vec<_>>(), ["Service", "EndpointSlice"]);

    sites.edit("blog.test/app.yaml", |text| {
        text.replace("        - name: app\n", "        - name: blog-test\n")
    });
    sites.remove("blog.test");
    sites.remove(&format!("api.{HOST}"));
    assert_eq!(sites.names(), ".gitignore app.yaml class.yaml notes.yaml");
    assert!(!sites.root().join("blog.test").exists());
}

#[test]
fn the_users_own_ca_is_neither_used_nor_deleted() {
    let sites = Sites::new();
    let ca = portcullis_testkit::TestCa::default();
    let pair = ca.issue(&[HOST]);
    let identity = init::pem_files::PemIdentity { chain: pair.certificate, key: pair.key };
    sites.write("certificate.yaml", &init::manifests::certificate_secret("app-certificate", None, &identity));
    sites.write("ca.crt", &ca.pem());
    assert!(sites.set(&www()).unwrap_err().contains("has no certificate for www."));
    sites.remove(HOST);
    assert_eq!(sites.names(), ".gitignore ca.crt ca.key class.yaml");
}

#[test]
fn protections_are_written_before_what_they_cover_and_removed_after_it() {
    let sites = Sites::new();
    let written = |plan: Result<Plan<'_>, FatalError>| -> Vec<String> {
        let plan = plan.unwrap();
        plan.write(Paint::PLAIN).unwrap();
        let names =
            plan.files.iter().map(|file| file.path.strip_prefix(sites.root()).unwrap().display().to_string());
        names.filter(|name| name.ends_with(".yaml")).collect()
    };
    let host = HOST.parse().unwrap();
    let settings = Settings { applications: application("/a=4000").applications, ..password("/", "ann") };
    assert_eq!(
        written(Plan::for_site(sites.root(), SiteChange::new(Request::Set(&host, &settings)))),
        ["web-users.secret.yaml", "gateway.yaml", "app.yaml"]
    );
    let both = [Edit::NoPassword(SitePath::ROOT), Edit::NoApplication("/a".parse().unwrap())];
    assert_eq!(
        written(Plan::for_site(sites.root(), SiteChange::unset(&host).edits(&both))),
        ["app.yaml", "gateway.yaml", "web-users.secret.yaml"]
    );
    let names = written(Plan::for_site(
        sites.root(),
        SiteChange::new(Request::Add(&site("b.test", CertificateSource::LocalCa), &settings)),
    ));
    assert_eq!(names.last().unwrap(), "b.test/gateway.yaml");
}

#[test]
fn a_file_that_was_edited_meanwhile_is_not_overwritten() {
    let sites = Sites::new();
    let host = HOST.parse().unwrap();
    let settings = password("/admin", "ann");
    let plan = Plan::for_site(sites.root(), SiteChange::new(Request::Set(&host, &settings))).unwrap();
    sites.edit("app.yaml", |text| format!("{text}# mine\n"));
    let before = sites.files();
    let error = plan.write(Paint::PLAIN).unwrap_err().to_string();
    assert!(error.ends_with("app.yaml changed meanwhile; nothing was written"), "{error}");
    assert_eq!(sites.files(), before);
}

#[test]
fn routes_require_the_password_and_the_allow_list_for_as_long_as_they_have_them() {
    let sites = Sites::new();
    let before = sites.files();
    let required = || -> Vec<String> {
        let folder = Folder::read(sites.root()).unwrap();
        let field = fields::annotation("portcullis.dev/require");
        folder.manifests().filter_map(|object| object.value.text(&field)).map(str::to_owned).collect()
    };
    sites.set(&password("/admin", "ann")).unwrap();
    assert_eq!(required(), ["password-admin: authentication"]);
    sites.set(&allow("10.0.0.0/8")).unwrap();
    assert_eq!(required(), ["authorization; password-admin: authentication"]);
    sites.set(&password("/", "bob")).unwrap();
    assert_eq!(required(), ["authentication, authorization"]);
    sites.unset(Edit::NoPassword("/".parse().unwrap())).unwrap();
    sites.unset(Edit::NoAllowList).unwrap();
    assert_eq!(required(), ["password-admin: authentication"]);
    sites.unset(Edit::NoPassword("/admin".parse().unwrap())).unwrap();
    assert_eq!(sites.files(), before);
}
