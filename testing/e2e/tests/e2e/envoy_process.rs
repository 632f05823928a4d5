//! EnvoyProxy settings for the Envoy process: startup, bootstrap and shutdown.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use portcullis_e2e::program::{binary, output};
use portcullis_e2e::{Engine, Engines, Portcullis, echo, files, http, manifests, ports};
use portcullis_testkit::Stopwatch;
use portcullis_testkit::{backend, wait_for};

fn resources(port: u16, settings: &str) -> String {
    format!(
        r"
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: any}}
spec:
  controllerName: portcullis.dev/gateway-controller
  parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p, namespace: default}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{name: p}}
spec: {settings}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{name: web}}
spec:
  gatewayClassName: any
  listeners: [{{name: web, port: {port}, protocol: HTTP}}]
"
    )
}

/// Concurrency, arguments and log levels come from the EnvoyProxy. On shutdown Envoy exits after the health check
/// delay and the minimum drain duration.
#[test]
fn envoy_starts_and_stops_as_the_envoy_proxy_configures() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (file, log) = (folder.path().join("all.yaml"), folder.path().join("envoy.log"));
    let settings = format!(
        "{{concurrency: 3, extraArgs: [--log-path, {}], logging: {{level: {{default: warn, upstream: debug}}}}, \
         shutdown: {{healthCheckFailureDelay: 500ms, minDrainDuration: 1s, drainTimeout: 9s}}}}",
        log.display()
    );
    fs::write(&file, resources(ports::free(), &settings)).unwrap();
    let mut running = Portcullis::run(&file, ["--envoy", envoy.to_str().unwrap()]);
    let metrics = running.admin_get("/metrics").unwrap().text();
    assert!(metrics.lines().any(|line| line == "envoy_server_concurrency{} 3"), "{metrics}");
    let log_text = fs::read_to_string(&log).unwrap();
    assert!(log_text.contains("upstream") && !log_text.contains("starting main dispatch loop"), "{log_text}");
    let terminated_at = Instant::now();
    let stopwatch = Stopwatch::start();
    running.terminate();
    assert_eq!(running.wait(), Some(0));
    let took = terminated_at.elapsed();
    assert!(took >= Duration::from_millis(1500), "{took:?}");
    stopwatch.assert_sooner_than(Duration::from_secs(9));
}

/// Envoy's hundred `info` lines at startup would bury the banner.
#[test]
fn by_default_envoy_logs_only_warnings_and_what_scripts_say() {
    let script =
        "lua: [{type: Inline, inline: \"function envoy_on_request(r) r:logInfo('from a script') end\"}]";
    let site = |_, port| {
        let policy = manifests::policy("EnvoyExtensionPolicy", "HTTPRoute", "a", script);
        manifests::http_gateway(port) + &echo::service("app") + &manifests::route("a", "") + &policy
    };
    let Some(engines) = Engines::start_each(&[Engine::Envoy], |_| Vec::new(), site) else { return };
    assert_eq!(http::get(engines.address(Engine::Envoy), "a.test", "/a").unwrap().status, 200);
    engines.wait_for_log(Engine::Envoy, "from a script");
    let log = engines.log(Engine::Envoy);
    let of_envoy =
        log.lines().filter(|line| line.contains(" INFO ")).filter_map(|line| line.split_once(" component="));
    let components: BTreeSet<_> = of_envoy.map(|(_, component)| component).collect();
    assert_eq!(components, ["\"lua\""].into(), "{log}");
}

/// Bootstrap merges and patches are applied, and Envoy accepts the result.
#[test]
fn bootstrap_merges_and_patches_are_applied() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let changes = [
        "{type: Merge, value: \"stats_config: {stats_tags: [{tag_name: shop, fixed_value: corner}]}\"}",
        "{type: JSONPatch, jsonPatches: [{op: add, path: /stats_config, value: {stats_tags: [{tag_name: shop, fixed_value: corner}]}}, \
          {op: replace, jsonPath: \"$..connect_timeout\", value: 7s}, \
          {op: copy, from: /static_resources/clusters/0/name, path: /static_resources/clusters/0/alt_stat_name}]}",
    ];
    for change in changes {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("all.yaml");
        fs::write(&file, resources(ports::free(), &format!("{{bootstrap: {change}}}"))).unwrap();
        let running = Portcullis::run(&file, ["--envoy", envoy.to_str().unwrap()]);
        let metrics = running.admin_get("/metrics").unwrap().text();
        assert!(metrics.contains("shop=\"corner\""), "{metrics}");
    }
}

/// Supplying the printed default bootstrap as a replacement changes nothing.
#[test]
fn the_printed_bootstrap_is_the_default() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    fs::write(&file, resources(ports::free(), "{ipFamily: IPv4}")).unwrap();
    let printed = || {
        let printed = output(["translate", "--to", "bootstrap", file.to_str().unwrap()]);
        assert!(printed.status.success(), "{printed:?}");
        String::from_utf8(printed.stdout).unwrap()
    };
    let default = printed();
    let proxy: serde_json::Value = serde_saphyr::from_str(&default).unwrap();
    assert_eq!(
        (&proxy["kind"], &proxy["spec"]["bootstrap"]["type"]),
        (&"EnvoyProxy".into(), &"Replace".into())
    );
    fs::write(&file, resources(ports::free(), &proxy["spec"].to_string())).unwrap();
    assert_eq!(printed(), default);
    drop(Portcullis::run(&file, ["--envoy", envoy.to_str().unwrap()]));
}

/// After a response with `connection: close` the connection closes promptly, even while Envoy is draining (RFC 9112
/// §9.6).
#[test]
fn a_draining_envoy_closes_after_its_last_response() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (notify_arrival, arrived) = mpsc::channel();
    let (release, released) = mpsc::channel();
    let backend = waiting_backend(notify_arrival, released);
    let folder = tempfile::tempdir().unwrap();
    let (file, port) = (folder.path().join("all.yaml"), ports::free());
    fs::write(&file, manifests::http(port) + &manifests::service("a", backend)).unwrap();
    let running = Portcullis::run(&file, ["--envoy", envoy.to_str().unwrap(), "--drain-timeout", "20s"]);
    let address = (Ipv4Addr::LOCALHOST, port).into();

    let mut client = TcpStream::connect(address).unwrap();
    client.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client.write_all(b"GET /slow HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").unwrap();
    arrived.recv_timeout(Duration::from_secs(10)).unwrap();
    running.terminate();
    while http::get(address, "a", "/").unwrap().header("connection") != Some("close") {}
    release.send(()).unwrap();
    let stopwatch = Stopwatch::start();
    let mut all = String::new();
    client.read_to_string(&mut all).unwrap();
    assert!(all.starts_with("HTTP/1.1 200 OK\r\n") && all.ends_with("\r\n\r\nok"), "{all}");
    stopwatch.assert_sooner_than(Duration::from_secs(5)); // Envoy delays a close by one second
}

/// Starts a backend that reports a request for `/slow` and holds its response until released. Returns its port.
fn waiting_backend(notify_arrival: Sender<()>, released: Receiver<()>) -> u16 {
    let (slow, slow_streams) = mpsc::channel::<TcpStream>();
    thread::spawn(move || {
        while let Ok(mut stream) = slow_streams.recv() {
            notify_arrival.send(()).unwrap();
            if released.recv().is_ok() {
                stream.write_all(OK_RESPONSE).unwrap();
            }
        }
    });
    backend::spawn(move |stream| serve(stream, &slow)).port()
}

const OK_RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

fn serve(mut stream: TcpStream, slow: &Sender<TcpStream>) {
    let mut lines = BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok);
    while let Some(request) = lines.next() {
        if lines.by_ref().find(String::is_empty).is_none() {
            return;
        }
        if request.starts_with("GET /slow ") {
            slow.send(stream.try_clone().unwrap()).unwrap();
        } else if stream.write_all(OK_RESPONSE).is_err() {
            return;
        }
    }
}

/// `run --envoy` whose standard output is a pipe that the test may read.
struct PipedProcess(Child);

impl PipedProcess {
    fn start(file: &std::path::Path, envoy: &std::path::Path) -> PipedProcess {
        let mut command = Command::new(binary());
        command.arg("run").arg(file).arg("--envoy").arg(envoy);
        command.args(["--echo", "--workers", "1", "--bind", "127.0.0.1", "--admin", "off"]);
        PipedProcess(command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap())
    }

    fn terminate(&self) {
        assert!(Command::new("kill").args(["-TERM", &self.0.id().to_string()]).status().unwrap().success());
    }
}

impl Drop for PipedProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Settings that log to these files in this format, with additional arguments and no shutdown delay.
fn logging(format: &str, paths: &[&str], arguments: &str) -> String {
    let sinks: Vec<_> = paths.iter().map(|path| format!("{{type: File, file: {{path: {path}}}}}")).collect();
    format!(
        "{{extraArgs: [--file-flush-interval-msec, '10'{arguments}], shutdown: {{minDrainDuration: 0s}}, \
         telemetry: {{accessLog: {{settings: [{{format: {format}, sinks: [{}]}}]}}}}}}",
        sinks.join(", ")
    )
}

fn await_status(port: u16, path: &str, status: u16) {
    let get = || http::get((Ipv4Addr::LOCALHOST, port).into(), "a.test", path);
    wait_for(&format!("status {status}"), || get().is_ok_and(|response| response.status == status));
}

/// Nothing reads the FIFOs of Envoy's log and access log, or standard output, which gets ten times a pipe's
/// capacity.
#[test]
fn unread_logs_block_neither_reload_nor_shutdown() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let [file, envoy_log, access_log] =
        ["all.yaml", "own.fifo", "access.fifo"].map(|name| folder.path().join(name));
    assert!(Command::new("mkfifo").args([&envoy_log, &access_log]).status().unwrap().success());
    let paths = [access_log.to_str().unwrap(), "/dev/stdout"];
    let settings = logging(
        "{type: Text, text: '%REQ(:PATH)%'}",
        &paths,
        &format!(", --log-path, {}", envoy_log.display()),
    );
    fs::write(&file, resources(port, &settings)).unwrap();
    let mut running = PipedProcess::start(&file, &envoy);
    (0..20).for_each(|_| await_status(port, &"/a".repeat(16_384), 404));
    files::replace(&file, &(resources(port, &settings) + manifests::ROUTE + manifests::SERVICE));
    await_status(port, "/", 200);
    running.terminate();
    assert_eq!(running.0.wait().unwrap().code(), Some(0));
}

/// Standard output contains only log lines, including the last, and each value is escaped once.
#[test]
fn a_json_log_on_standard_output_is_only_json() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let file = folder.path().join("all.yaml");
    let format = r#"{type: JSON, json: {alone: '%REQ(X-SAID)%', 'with"text': '"\ %REQ(X-SAID)%'}}"#;
    let all = resources(port, &logging(format, &["/dev/stdout"], "")) + manifests::ROUTE + manifests::SERVICE;
    fs::write(&file, all).unwrap();
    let mut running = PipedProcess::start(&file, &envoy);
    await_status(port, "/", 200);
    let value = "a\"b\\c\té";
    let mut connection = http::Connection::open((Ipv4Addr::LOCALHOST, port).into()).unwrap();
    connection.send(format!("GET / HTTP/1.1\r\nHost: a.test\r\nX-Said: {value}\r\n\r\n").as_bytes()).unwrap();
    assert_eq!(connection.receive("GET").unwrap().status, 200);
    drop(connection);
    running.terminate();
    let lines = BufReader::new(running.0.stdout.take().unwrap()).lines();
    let lines: Vec<serde_json::Value> =
        lines.map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect();
    assert_eq!(
        lines.last(),
        Some(&serde_json::json!({"alone": value, "with\"text": format!("\"\\ {value}")}))
    );
}
