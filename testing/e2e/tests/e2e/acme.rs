//! Automatic certificates: `init --acme` and `run` against Pebble, with both challenges on both engines.

pub(crate) mod dns;
mod pebble;
mod upgrade;

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::{Backend, Engine, Portcullis, files, ports, program};
use portcullis_testkit::{CertificateBuilder, wait_for};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tempfile::TempDir;

use pebble::Pebble;

const HOST: &str = "app.example.test";

/// Seconds. A renewal is due after 10 to 20 of them.
const SHORT_LIFETIME: u32 = 30;
const LONG_LIFETIME: u32 = 90 * 24 * 60 * 60;

/// Denies every request to the Gateway's HTTP listener.
const DENY_HTTP: &str = "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: deny}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web, sectionName: http}]
  authorization: {defaultAction: Deny}
";

type TlsConnection = Connection<StreamOwned<ClientConnection, TcpStream>>;

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// A verified connection after a full handshake, and the server's certificate.
fn connect(
    address: SocketAddr,
    name: &'static str,
    roots: &Arc<RootCertStore>,
) -> io::Result<(TlsConnection, CertificateDer<'static>)> {
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions();
    let config = config.unwrap().with_root_certificates(Arc::clone(roots)).with_no_client_auth();
    let mut session = ClientConnection::new(Arc::new(config), name.try_into().unwrap()).unwrap();
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.set_nodelay(true)?;
    while session.is_handshaking() {
        session.complete_io(&mut stream)?;
    }
    let leaf = session.peer_certificates().unwrap()[0].clone();
    Ok((Connection::over(StreamOwned::new(session, stream)), leaf))
}

/// An application, its CA, and the manifests that `init` has written for them.
struct Site {
    folder: TempDir,
    pebble: Pebble,
    roots: Arc<RootCertStore>,
    envoy: Option<PathBuf>,
    _app: Backend,
}

impl Site {
    /// `None` if a program is unavailable and the test may be skipped.
    fn init(engine: Engine, challenge: &str, lifetime: u32) -> Option<Site> {
        Site::with_ca(engine, challenge, |folder| Pebble::start(folder, lifetime, None))
    }

    fn with_ca(engine: Engine, challenge: &str, start: impl FnOnce(&Path) -> Pebble) -> Option<Site> {
        Site::written_by(program::binary(), engine, challenge, start)
    }

    fn written_by(
        program: &Path,
        engine: Engine,
        challenge: &str,
        start: impl FnOnce(&Path) -> Pebble,
    ) -> Option<Site> {
        let envoy = if engine == Engine::Envoy { Some(portcullis_envoy::for_test()?) } else { None };
        let folder = portcullis_golang::is_usable().then(|| tempfile::tempdir().unwrap())?;
        let (pebble, app) = (start(folder.path()), Backend::named("app"));
        let options = [
            ("--host", HOST),
            ("--to", &app.address.to_string()),
            ("--acme-directory", &pebble.directory),
            ("--acme-ca-bundle", pebble.ca_bundle.to_str().unwrap()),
            ("--acme-challenge", challenge),
            ("--acme-email", "admin@example.com"),
            ("--http-port", &pebble.http_port.to_string()),
            ("--https-port", &pebble.https_port.to_string()),
        ];
        let manifests = folder.path().join("site");
        let command = ["init", manifests.to_str().unwrap(), "--acme"];
        let output = Command::new(program)
            .args(command)
            .args(options.into_iter().flat_map(<[_; 2]>::from))
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Some(Site { roots: pebble.roots(), folder, pebble, envoy, _app: app })
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    /// Starts `run`, which logs to the file `log`.
    fn run(&self, log: &str, options: &[&str]) -> Portcullis {
        self.run_binary(program::binary(), log, options)
    }

    fn run_binary(&self, program: &Path, log: &str, options: &[&str]) -> Portcullis {
        let (site, state) = (self.path("site"), self.path("state"));
        let mut arguments =
            vec!["run", &site, "--state-dir", &state, "--bind", "127.0.0.1", "--workers", "1"];
        arguments.extend(self.envoy.iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]));
        let mut running =
            Portcullis::begin_binary(program, self.path(log).as_ref(), arguments.iter().chain(options));
        running.wait_until_ready();
        running
    }

    fn log(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn connect(&self) -> io::Result<(TlsConnection, CertificateDer<'static>)> {
        connect(loopback(self.pebble.https_port), HOST, &self.roots)
    }

    /// Fetches the application on a new connection, and returns the certificate.
    fn fetch(&self) -> CertificateDer<'static> {
        let (mut connection, certificate) = self.connect().unwrap();
        assert_eq!(connection.get(HOST, "/").unwrap().text(), "app");
        certificate
    }

    /// A file of the state directory, below that of the CA.
    fn state_file(&self, name: &str) -> PathBuf {
        let issuer = fs::read_dir(self.path("state/acme/v1")).unwrap().next().unwrap().unwrap();
        issuer.path().join(name)
    }

    fn stored_certificate(&self) -> PathBuf {
        self.state_file(&format!("certificates/{HOST}/certificate.pem"))
    }

    /// Runs a command on the manifests, with the admin address of `running`. Returns its exit code and output.
    fn inspect(&self, running: &Portcullis, command: &[&str]) -> (Option<i32>, String) {
        let (site, admin) = (self.path("site"), running.admin.to_string());
        let engine = self.envoy.as_ref().map(|_| "--envoy");
        let output =
            program::output(command.iter().copied().chain([&*site, "--admin", &admin]).chain(engine));
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    /// Sends requests on new and on lasting connections until a certificate other than `old` is served. None may fail.
    fn load_until_renewed(&self, old: &CertificateDer<'_>) -> CertificateDer<'static> {
        let mut https = self.connect().unwrap().0;
        let mut http = Connection::open(loopback(self.pebble.http_port)).unwrap();
        let (status, start) = (http.get(HOST, "/").unwrap().status, Instant::now());
        wait_for("the renewal", || {
            let served = self.fetch();
            assert_eq!(https.get(HOST, "/").unwrap().text(), "app", "after {:?}", start.elapsed());
            assert_eq!(http.get(HOST, "/").unwrap().status, status);
            (served != *old).then_some(served)
        })
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for log in ["first.log", "second.log", "pebble.log"].into_iter().filter(|_| thread::panicking()) {
            eprintln!("--- {log}\n{}", fs::read_to_string(self.path(log)).unwrap_or_default());
        }
    }
}

/// The first certificate, its renewal under load, and its reuse by the next process.
fn issue_renew_and_restart(engine: Engine, challenge: &str) {
    let Some(mut site) = Site::init(engine, challenge, SHORT_LIFETIME) else { return };
    let mut running = site.run("first.log", &["--drain-timeout", "1s"]);
    let first = wait_for("the first certificate", || site.connect()).1;
    // Only a pending token is exempt from the redirect.
    let other =
        http::get(loopback(site.pebble.http_port), HOST, "/.well-known/acme-challenge/other").unwrap();
    let location = format!("https://{HOST}:{}/.well-known/acme-challenge/other", site.pebble.https_port);
    assert_eq!(other.header("location"), Some(&*location));

    let renewed = site.load_until_renewed(&first);
    assert_eq!(CertificateDer::from_pem_file(site.stored_certificate()).unwrap(), renewed);
    for file in [site.stored_certificate(), site.state_file("account.json")] {
        assert_eq!(fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
    }
    running.terminate();
    assert_eq!(running.wait(), Some(0));
    let log = site.log("first.log");
    assert!(!log.contains("order failed") && !log.contains("PRIVATE KEY"), "{log}");

    // Without a CA, the certificate can only come from the state directory.
    site.pebble.stop();
    let _running = site.run("second.log", &[]);
    assert_eq!(site.fetch(), renewed);
}

#[test]
fn a_certificate_is_issued_renewed_under_load_and_reused_after_a_restart() {
    thread::scope(|scope| {
        for engine in Engine::ALL {
            for challenge in ["http-01", "tls-alpn-01"] {
                let thread = thread::Builder::new().name(format!("{engine:?} {challenge}"));
                thread.spawn_scoped(scope, move || issue_renew_and_restart(engine, challenge)).unwrap();
            }
        }
    });
}

/// RFC 8555 §7.3.4. No CA is contacted while the Secret is missing, and a corrected one is tried at once.
#[test]
fn a_ca_that_requires_an_external_account_issues_with_its_key() {
    const KEY: &str = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ1-_";
    let start = |folder: &Path| Pebble::start(folder, LONG_LIFETIME, Some(KEY));
    let Some(site) = Site::with_ca(Engine::Native, "http-01", start) else { return };
    let gateway = fs::read_to_string(site.path("site/gateway.yaml")).unwrap();
    let option = "        options:\n          portcullis.dev/acmeExternalAccount: account\n";
    fs::write(site.path("site/gateway.yaml"), gateway.replace("        options:\n", option)).unwrap();
    let _running = site.run("first.log", &[]);
    wait_for("the error", || {
        site.log("first.log").contains("acmeExternalAccount: Secret/default/account does not exist")
    });
    assert_eq!(site.pebble.logged("/sign-me-up"), 0);
    let set_key = |key: &str| {
        fs::write(site.path("key"), key).unwrap();
        let secret =
            program::output(["secret", "account", "--acme-key-id", "kid", "--from-file", &site.path("key")]);
        files::replace(site.path("site/account.yaml").as_ref(), &String::from_utf8(secret.stdout).unwrap());
    };
    set_key(&KEY.replace('z', "y"));
    wait_for("the refusal", || site.log("first.log").contains("order failed"));
    set_key(KEY);
    wait_for("the certificate", || site.connect());
    assert!(!site.log("first.log").contains(&KEY[1..]));
}

/// RFC 9773: the CA's window moves a renewal forward. The new process of a hot restart takes it over with the account.
#[test]
fn a_successor_renews_early_when_the_ca_asks_and_no_policy_stops_the_challenge() {
    let Some(site) = Site::init(Engine::Native, "http-01", LONG_LIFETIME) else { return };
    fs::write(site.path("site/deny.yaml"), DENY_HTTP).unwrap();
    let takeover = ["--takeover", &site.path("takeover.sock")];
    let mut predecessor = site.run("first.log", &takeover);
    let first = wait_for("the first certificate", || site.connect()).1;
    let other =
        http::get(loopback(site.pebble.http_port), HOST, "/.well-known/acme-challenge/other").unwrap();
    assert_eq!(other.status, 403);

    let stored = fs::read_to_string(site.stored_certificate()).unwrap();
    site.pebble.ask_for_renewal(&stored[stored.find("-----BEGIN CERTIFICATE").unwrap()..]);
    let _successor = site.run("second.log", &takeover);
    assert_eq!(predecessor.wait(), Some(0));
    site.load_until_renewed(&first);
    assert_eq!(site.pebble.logged("Issued certificate serial"), 2);
    assert_eq!(site.pebble.logged("accounts in memory"), 1);
}

/// The CA's reason reaches the status, the log and the commands. Correcting the manifest orders again, without waiting for the backoff.
#[test]
fn offline_commands_order_nothing_and_a_failed_validation_is_reported() {
    let Some(site) = Site::init(Engine::Native, "http-01", LONG_LIFETIME) else { return };
    let url = format!("https://{HOST}:{}/", site.pebble.https_port);
    for (command, expected) in
        [(&["check", "--notes"][..], "PC0626"), (&["explain", &url, "--from"], "forward")]
    {
        let output = program::output(command.iter().copied().chain([&*site.path("site")]));
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && text.contains(expected), "{command:?}: {text}");
    }
    assert_eq!(site.pebble.logged("GET /dir"), 0);

    let gateway = PathBuf::from(site.path("site/gateway.yaml"));
    let correct = fs::read_to_string(&gateway).unwrap();
    let wrong_port = correct.replace(&site.pebble.http_port.to_string(), &ports::free().to_string());
    fs::write(&gateway, wrong_port).unwrap();
    let running = site.run("first.log", &[]);
    let failure = format!(
        "ResolvedRefs=False/InvalidCertificateRef: cannot obtain a certificate for {HOST}: the CA says:"
    );
    let line = wait_for("the failure", || {
        site.log("first.log").lines().find(|line| line.contains(&failure)).map(str::to_owned)
    });
    assert!(line.contains("connection refused (connection)"), "{line}");
    assert!(site.connect().is_err());
    let reason = format!("cannot obtain a certificate for {HOST}: the CA says:");
    for (command, code, expected) in [
        (&["check"][..], 1, "error[PC0624]"),
        (&["status", "-o", "table"], 0, "\nFailing   Gateway/default/web "),
        (&["status", "-o", "text"], 0, "InvalidCertificateRef"),
        (&["explain", &url, "--from"], 0, "has no usable certificate"),
    ] {
        let (exit, text) = site.inspect(&running, command);
        assert!(
            exit == Some(code) && text.contains(expected) && text.contains(&reason),
            "{command:?}: {text}"
        );
    }

    files::replace(&gateway, &correct.replace("http-01", "tls-alpn-01"));
    wait_for("the certificate", || site.connect());
    site.fetch();
}

/// The stored certificate has expired, and the CA is down.
fn report_an_expired_certificate(engine: Engine) {
    let Some(mut site) = Site::init(engine, "http-01", LONG_LIFETIME) else { return };
    site.pebble.stop();
    let issuer = site.pebble.directory.trim_start_matches("https://").replace([':', '/'], "-");
    let folder = site.path(&format!("state/acme/v1/{issuer}/certificates/{HOST}"));
    let expired = CertificateBuilder::new(&[HOST]).not_after(2020, 1, 1).self_signed();
    fs::create_dir_all(&folder).unwrap();
    fs::write(format!("{folder}/certificate.pem"), expired.key + &expired.certificate).unwrap();
    let running = site.run("first.log", &[]);

    let mut report = wait_for("the failed renewal", || {
        let body = http::get(running.admin, "localhost", "/ui/acme.json").ok()?.body;
        let report: serde_json::Value = serde_json::from_slice(&body).ok()?;
        report["certificates"][0]["error"].is_string().then_some(report)
    });
    let error = report["certificates"][0]["error"].take();
    let expected = serde_json::json!({"gateway": "default/web", "hostname": HOST, "directory": site.pebble.directory,
        "challenge": "http-01", "notAfter": "2020-01-01T00:00:00Z", "error": null});
    assert_eq!(report, serde_json::json!({"certificates": [expected]}));

    let url = format!("https://{HOST}:{}/", site.pebble.https_port);
    let reason = format!("cannot renew the certificate for {HOST}: {}", error.as_str().unwrap());
    let expiry = "the ACME certificate of listener https expired at 2020-01-01T00:00:00Z";
    let hints = ["check PATH --admin ADDR lists them", "PC0625: check that this machine reaches the CA"];
    let cases: [(&[&str], i32, &[&str]); 4] = [
        (
            &["status", "-o", "table"],
            0,
            &["\nFailing   Gateway/default/web ", expiry, &reason, hints[0], hints[1]],
        ),
        (&["status", "-o", "text"], 0, &[expiry, &reason]),
        (&["check"], 1, &["error[PC0713]", "warning[PC0625]", expiry, &reason]),
        (&["explain", &url, "--from"], 0, &["it has expired, so clients reject it", &reason]),
    ];
    // With Envoy, only `status` takes `--admin`.
    for (command, code, expected) in
        cases.iter().filter(|(command, ..)| engine == Engine::Native || command[0] == "status")
    {
        let (exit, text) = site.inspect(&running, command);
        assert!(
            exit == Some(*code) && expected.iter().all(|part| text.contains(part)),
            "{command:?}: {text}"
        );
    }
    let failure = "the certificate order failed, and the served certificate expired at 2020-01-01T00:00:00Z";
    files::wait_for_line(site.path("first.log").as_ref(), &["WARN", failure]);

    let errors = |options: &[&str]| {
        String::from_utf8(program::output([&["status", &site.path("site")], options].concat()).stderr)
            .unwrap()
    };
    assert_eq!(
        errors(&[]),
        "note: ACME certificates are assumed to be valid; add --admin ADDR to see their state\n"
    );
    let other_server = loopback(site.pebble.http_port).to_string();
    let expected = format!(
        "error: cannot query {other_server} for its ACME certificates: it responds with status 404\n"
    );
    let refused = errors(&["--admin", &other_server]);
    assert!(refused.starts_with(&expected), "{refused}");
}

#[test]
fn commands_show_an_expired_certificate_and_why_it_is_not_renewed() {
    Engine::ALL.into_iter().for_each(report_an_expired_certificate);
}

#[test]
fn a_certificate_is_still_served_when_its_ca_bundle_is_lost() {
    let Some(site) = Site::init(Engine::Native, "http-01", LONG_LIFETIME) else { return };
    let _running = site.run("first.log", &[]);
    let first = wait_for("the first certificate", || site.connect()).1;
    let gateway = PathBuf::from(site.path("site/gateway.yaml"));
    let manifest = fs::read_to_string(&gateway).unwrap();
    let option = manifest.lines().find(|line| line.contains("portcullis.dev/acmeCABundle:")).unwrap();
    let (name, _) = option.split_once(':').unwrap();
    files::replace(&gateway, &manifest.replace(option, &format!("{name}: absent")));
    wait_for("the error", || {
        assert_eq!(site.fetch(), first);
        site.log("first.log").contains("acmeCABundle: ConfigMap/default/absent does not exist")
    });
    assert_eq!(site.fetch(), first);
    assert_eq!(site.pebble.logged("Issued certificate serial"), 1);
}
