//! The log of `portcullis run`: one line for each reload and its result, and one for each cause of a problem.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use portcullis_e2e::files::replace;
use portcullis_e2e::{configured_gateway, manifests, ports, program};
use portcullis_testkit::CertificateBuilder;

/// A running process and its log lines, without timestamps.
struct LoggingProcess {
    child: Child,
    lines: Receiver<String>,
}

impl LoggingProcess {
    fn run(path: &Path, options: &[&str]) -> LoggingProcess {
        let mut child = Command::new(program::binary())
            .arg("run")
            .arg(path)
            .args(["--bind", "127.0.0.1", "--admin", "off"])
            .args(options)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = BufReader::new(child.stderr.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                let (_time, rest) = line.split_once(' ').unwrap_or(("", &line));
                if sender.send(rest.trim().to_owned()).is_err() {
                    break;
                }
            }
        });
        LoggingProcess { child, lines }
    }

    /// Asserts the next lines.
    fn expect<const N: usize>(&self, expected: [&str; N]) {
        let next = |_| self.lines.recv_timeout(Duration::from_secs(10)).expect("the log goes on");
        assert_eq!(expected.each_ref().map(next), expected);
    }
}

impl Drop for LoggingProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Listeners by name and port, and a route that names this parent.
fn resources(listeners: &[(&str, u16)], parent: &str) -> String {
    let listener = |(name, port): &(&str, u16)| format!("{{name: {name}, protocol: HTTP, port: {port}}}");
    let listeners = listeners.iter().map(listener).collect::<Vec<_>>().join(", ");
    let route = manifests::ROUTE.replace("name: web", &format!("name: {parent}"));
    format!("{}{route}{}", manifests::gateway(&listeners), manifests::SERVICE)
}

#[test]
fn a_reload_logs_what_changed_and_the_result() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    let (one, two) = (ports::free(), ports::free());
    let (one, two) = (one.min(two), one.max(two));
    let both = [("a", one), ("b", two)];
    fs::write(&file, resources(&both, "wbe")).unwrap();
    let running = LoggingProcess::run(folder.path(), &[]);
    running.expect([
        &format!("INFO listening local=127.0.0.1:{one} transport=tcp"),
        &format!("INFO listening local=127.0.0.1:{two} transport=tcp"),
        &format!(
            "WARN parent Gateway wbe does not exist or belongs to another controller object=HTTPRoute/default/r code=\"PC0404\" \
             place={}:17:16",
            file.display()
        ),
    ]);
    replace(&file, &resources(&both, "web"));
    running.expect([
        "INFO reloaded: 1 changed (HTTPRoute/default/r)",
        "INFO resolved: parent Gateway wbe does not exist or belongs to another controller object=HTTPRoute/default/r code=\"PC0404\"",
    ]);
    replace(&file, &resources(&both[..1], "web"));
    running.expect([
        "INFO reloaded: 1 changed (Gateway/default/web)",
        &format!("INFO no longer listening local=127.0.0.1:{two} transport=tcp"),
    ]);
    fs::remove_file(&file).unwrap();
    running.expect([
        &format!(
            "WARN no .yaml, .yml or .json file here place={}:1:1 code=\"PC0107\" \
             hint=\"pass a directory that contains .yaml, .yml or .json files\"",
            folder.path().display()
        ),
        "INFO reloaded: 4 removed (GatewayClass/portcullis, Gateway/default/web, HTTPRoute/default/r, and 1 more)",
        &format!("INFO no longer listening local=127.0.0.1:{one} transport=tcp"),
    ]);
}

#[test]
fn an_expired_secret_is_logged_once_when_it_is_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let (file, port) = (folder.path().join("all.yaml"), ports::free());
    let tls = "tls: {certificateRefs: [{name: cert}]}";
    let gateway = manifests::gateway(&format!("{{name: a, protocol: HTTPS, port: {port}, {tls}}}"));
    let expiring = |year| {
        let certificate = CertificateBuilder::new(&["a.test"]).not_after(year, 1, 1).self_signed();
        format!("{gateway}---\n{}", certificate.secret("cert"))
    };
    let warning = |year: i32| {
        format!(
            "WARN the certificate expired at {year}-01-01T00:00:00Z, so clients reject it \
             object=Secret/default/cert code=\"PC0710\""
        )
    };
    fs::write(&file, expiring(2020)).unwrap();
    let running = LoggingProcess::run(folder.path(), &[]);
    // Another thread binds the port, so either line may come first.
    let mut first = [(); 2].map(|()| running.lines.recv_timeout(Duration::from_secs(10)).unwrap());
    first.sort();
    assert_eq!(first, [format!("INFO listening local=127.0.0.1:{port} transport=tcp"), warning(2020)]);
    for (year, is_logged) in [(2020, false), (2021, true), (2999, false), (2021, true)] {
        replace(&file, &expiring(year));
        running.expect(["INFO reloaded: 1 changed (Secret/default/cert)"]);
        if is_logged {
            running.expect([&warning(year)]);
        }
    }
}

/// A port in use is logged once, however many conditions it changes.
#[test]
fn a_port_in_use_is_logged_once() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    let other = folder.path().join("all.yaml");
    fs::write(&other, resources(&[("a", port)], "web")).unwrap();
    let first = LoggingProcess::run(folder.path(), &[]);
    first.expect([&format!("INFO listening local=127.0.0.1:{port} transport=tcp")]);
    let second = LoggingProcess::run(folder.path(), &[]);
    second.expect([&format!(
        "WARN cannot listen on 127.0.0.1:{port}: the port is in use; another process is using the port (see `ss -lntup`): stop it, or choose another port"
    )]);
    // Nothing else was logged: the next line is about the next event.
    replace(&other, &resources(&[("a", port)], "wbe"));
    second.expect(["INFO reloaded: 1 changed (HTTPRoute/default/r)"]);
}

/// Warnings for PROXY protocol options that are unsafe or have no effect.
#[test]
fn suspicious_proxy_protocol_options_are_logged() {
    let folder = tempfile::tempdir().unwrap();
    let (port, other) = (ports::free(), ports::free());
    fs::write(folder.path().join("all.yaml"), resources(&[("a", port)], "web")).unwrap();
    let (port_text, other_text) = (port.to_string(), other.to_string());
    let without_trusted_proxies = LoggingProcess::run(folder.path(), &["--proxy-protocol", &port_text]);
    without_trusted_proxies.expect([
        "WARN --proxy-protocol without --trusted-proxies: any client that reaches the port can spoof its address; set --trusted-proxies to the load balancers' CIDRs",
        &format!("INFO listening local=127.0.0.1:{port} transport=tcp"),
    ]);
    drop(without_trusted_proxies);
    let trust = ["--trusted-proxies", "127.0.0.0/8", "--proxy-protocol"];
    let mistyped = LoggingProcess::run(folder.path(), &[&trust[..], &[&other_text]].concat());
    mistyped.expect([
        &format!("INFO listening local=127.0.0.1:{port} transport=tcp"),
        &format!("WARN --proxy-protocol {other}: no listener has this port"),
    ]);
}

#[test]
fn the_log_level_comes_from_the_envoy_proxy_unless_an_option_sets_it() {
    for (options, has_info) in [(&[][..], false), (&["--log", "info"], true)] {
        let folder = tempfile::tempdir().unwrap();
        let resources =
            configured_gateway::gateway_manifests("{logging: {level: {default: warn}}}", ports::free());
        fs::write(folder.path().join("all.yaml"), resources).unwrap();
        // The warning that no listener has this port is the last line at startup.
        let log = LoggingProcess::run(folder.path(), &[options, &["--proxy-protocol", "1"]].concat());
        let lines: Vec<String> =
            log.lines.iter().take_while(|line| !line.contains("no listener has")).collect();
        assert_eq!(lines.iter().any(|line| line.starts_with("INFO")), has_info, "{lines:?}");
    }
}
