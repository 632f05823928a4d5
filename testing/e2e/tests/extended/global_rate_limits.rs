//! Global rate limits on both engines at once, with Envoy's rate limit service and Redis.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{Portcullis, http, manifests, ports, program, transcript};
use portcullis_testkit::wait_for;

/// Limits per year, so that no window ends during the test.
const POLICY: &str = "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: other}
spec:
  parentRefs: [{name: web}]
  rules: [{matches: [{path: {value: /other}}], backendRefs: [{name: a, port: 80}]}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: limits}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  rateLimit:
    global:
      rules:
      - clientSelectors:
        - headers: [{name: x-user, type: Distinct}]
          methods: [{value: GET}]
          sourceCIDR: {type: Distinct, value: 127.0.0.0/8}
        limit: {requests: 3, unit: Year}
      - clientSelectors: [{headers: [{name: x-team, type: Distinct}]}]
        limit: {requests: 4, unit: Year}
        cost: {request: {from: Number, number: 2}}
        shared: true
      - clientSelectors: [{headers: [{name: x-trial, value: a}]}]
        limit: {requests: 1, unit: Year}
        shadowMode: true
      - clientSelectors: [{headers: [{name: x-job, type: Distinct}]}]
        limit: {requests: 9, unit: Year}
        cost: {request: {from: Number, number: 0}, response: {from: Number, number: 10}}
";

/// A process that is killed when this is dropped.
struct Process(Child);

impl Process {
    /// Starts it and waits until it listens on `port`.
    fn start(command: &mut Command, port: u16) -> Process {
        let spawned = command.stdout(Stdio::null()).spawn();
        let process = Process(spawned.unwrap_or_else(|error| panic!("{command:?}: {error}")));
        wait_for("a listening socket", || TcpStream::connect(loopback(port)).is_ok());
        process
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn get(port: u16, path: &str, header: &str) -> http::Response {
    let mut connection = http::Connection::open(loopback(port)).unwrap();
    connection.send(format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n{header}\r\n\r\n").as_bytes()).unwrap();
    connection.receive("GET").unwrap()
}

fn start_redis(directory: &Path, port: u16) -> Process {
    let mut command = Command::new("redis-server");
    command.current_dir(directory).args(["--bind", "127.0.0.1", "--save", "", "--port", &port.to_string()]);
    Process::start(&mut command, port)
}

fn start_service(port: u16, redis_port: u16, xds_port: u16) -> Process {
    let mut command = Command::new(portcullis_golang::rate_limit_service().unwrap());
    command.envs(["HOST", "GRPC_HOST", "DEBUG_HOST"].map(|name| (name, "127.0.0.1")));
    let own_ports = [("GRPC_PORT", port), ("PORT", ports::free()), ("DEBUG_PORT", ports::free())];
    command.envs(own_ports.map(|(name, port)| (name, port.to_string())));
    command.envs([("USE_STATSD", "false"), ("REDIS_SOCKET_TYPE", "tcp"), ("CONFIG_TYPE", "GRPC_XDS_SOTW")]);
    command.env("REDIS_URL", loopback(redis_port).to_string());
    command.env("CONFIG_GRPC_XDS_SERVER_URL", loopback(xds_port).to_string());
    Process::start(&mut command, port)
}

/// `portcullis run` with the policy, and the port of its listener.
struct Gateway {
    port: u16,
    _running: Portcullis,
}

impl Gateway {
    fn start(directory: &Path, service_port: u16, options: [&str; 2]) -> Gateway {
        let port = ports::free();
        let file = directory.join(format!("{port}/all.yaml"));
        fs::create_dir(file.parent().unwrap()).unwrap();
        fs::write(&file, manifests::served(port) + POLICY).unwrap();
        let service = format!("--rate-limit-service={}", loopback(service_port));
        let common = ["--echo", &service, "--rate-limit-timeout=10s", "--rate-limit-fail-closed"];
        Gateway { port, _running: Portcullis::run(file.parent().unwrap(), common.into_iter().chain(options)) }
    }

    fn get(&self, path: &str, header: &str) -> http::Response {
        get(self.port, path, header)
    }

    /// The status and the remaining quota.
    fn quota(&self, path: &str, header: &str) -> String {
        let response = self.get(path, header);
        format!("{} {}", response.status, response.header("x-ratelimit-remaining").unwrap_or("-"))
    }
}

#[test]
fn both_engines_count_in_the_same_counters() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let directory = tempfile::tempdir().unwrap();
    let [redis_port, service_port, xds_port] = [(); 3].map(|()| ports::free());
    let _redis = start_redis(directory.path(), redis_port);
    let xds_address = loopback(xds_port).to_string();
    let native = Gateway::start(directory.path(), service_port, ["--rate-limit-xds-listen", &xds_address]);
    let service = start_service(service_port, redis_port, xds_port);
    let envoy = Gateway::start(directory.path(), service_port, ["--envoy", envoy.to_str().unwrap()]);
    for gateway in [&native, &envoy] {
        let limit = wait_for("a limit from the service", || {
            gateway.get("/", "x-user: probe").header("x-ratelimit-limit").map(str::to_owned)
        });
        assert_eq!(limit, "3, 3;w=31536000");
    }

    // Sends four requests, to each engine in turn. Each result is the status and the remaining quota.
    let alternating = |paths: [&str; 4], header: &str| -> Vec<String> {
        let gateways = [&native, &envoy].into_iter().cycle();
        gateways.zip(paths).map(|(gateway, path)| gateway.quota(path, header)).collect()
    };
    let two_routes = ["/", "/other", "/other", "/"];
    assert_eq!(alternating(["/"; 4], "x-user: ann"), ["200 2", "200 1", "200 0", "429 0"]);
    assert_eq!(alternating(two_routes, "x-user: bob"), ["200 2", "200 2", "200 1", "200 1"], "per route");
    assert_eq!(alternating(two_routes, "x-team: red"), ["200 2", "200 0", "429 0", "429 0"], "shared");
    assert_eq!(alternating(["/"; 4], "x-trial: a"), ["200 0"; 4], "shadow mode");
    assert_eq!(alternating(["/"; 4], "x-other: a"), ["200 -"; 4], "not selected");
    for (gateway, job) in [(&native, "x-job: 1"), (&envoy, "x-job: 2")] {
        assert_eq!(gateway.quota("/", job), "200 9");
        wait_for("the response's cost", || gateway.quota("/", job) == "429 0");
    }

    for gateway in [&native, &envoy] {
        let has_retry_after = || {
            let response = gateway.get("/", "x-user: ann");
            assert_eq!(response.status, 429);
            response.header("retry-after").is_some()
        };
        assert!(has_retry_after());
        let policy = manifests::policy(
            "ClientTrafficPolicy",
            "Gateway",
            "web",
            "headers: {disableRetryAfterHeader: true}",
        );
        fs::write(directory.path().join(format!("{}/client.yaml", gateway.port)), policy).unwrap();
        wait_for("a 429 without Retry-After", || !has_retry_after());
    }

    drop(service);
    assert_eq!(alternating(["/"; 4], "x-user: eve"), ["500 -"; 4], "fails closed");
}

/// Runs the commands in the example's header, with its fixed ports.
#[test]
fn the_example_behaves_as_its_header_says() {
    let text = fs::read_to_string(program::root().join("examples/global-rate-limit.yaml")).unwrap();
    let header: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("#   ")).collect();
    let binaries = [program::binary().to_path_buf(), portcullis_golang::rate_limit_service().unwrap()];
    let directory = tempfile::tempdir().unwrap();
    for (binary, name) in binaries.iter().zip(["portcullis", "ratelimit"]) {
        std::os::unix::fs::symlink(binary, directory.path().join(name)).unwrap();
    }
    let path = format!("{}:{}", directory.path().display(), std::env::var("PATH").unwrap());
    let start = |(line, port): (&&str, u16)| {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {line}")]).env("PATH", &path).current_dir(program::root());
        Process::start(&mut shell, port)
    };
    let _processes: Vec<Process> = header.iter().zip([16379, 18080, 19080, 18081]).map(start).collect();
    for port in [18080, 19080] {
        wait_for("a limit from the service", || {
            get(port, "/", "x-api-key: probe").header("x-ratelimit-limit").is_some()
        });
    }
    let steps = transcript::steps(header);
    assert_eq!(steps.len(), 3);
    for step in steps {
        assert_eq!(step.run(), step.answer, "$ {}", step.command);
    }
}
