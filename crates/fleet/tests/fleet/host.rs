//! Starts, drains and kills a real Envoy. The xDS server's tests cover what it serves.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::core::v3::{Address, SocketAddress, address};
use envoy_types::pb::envoy::config::listener::v3::filter::ConfigType;
use envoy_types::pb::envoy::config::listener::v3::{Filter, FilterChain, Listener};
use envoy_types::pb::envoy::extensions::filters::network::echo::v3::Echo;
use envoy_types::pb::google::protobuf::Any;
use portcullis_ads::{Audience, Resource, ResourceType, Server, Snapshot, SnapshotUpdate};
use portcullis_fleet::bootstrap::{Bootstrap, Discovery, Metrics, RemoteDiscovery};
use portcullis_fleet::ca::CertificateAuthority;
use portcullis_fleet::host::{Envoy, HostError, Options, Paths, ShutdownTimeouts, State};
use prost::{Message, Name};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::time::timeout;

/// Longer than any successful step takes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// An xDS server with one echo listener.
struct Fixture {
    port: u16,
    options: Options,
    _folder: TempDir,
}

fn fixture() -> Fixture {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("discovery.sock");
    let (server, _) = Server::new();
    let port = portcullis_testkit::ports::free();
    server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(echo(port))));
    let listener = UnixListener::bind(&socket).unwrap();
    tokio::spawn(async move { server.serve_unix(listener).await });
    let mut options = Options::new("test", "tests", socket);
    options.concurrency = std::num::NonZeroU32::new(1);
    Fixture { port, options, _folder: folder }
}

fn echo(port: u16) -> Snapshot {
    let address = SocketAddress {
        address: "127.0.0.1".to_owned(),
        port_specifier: Some(PortSpecifier::PortValue(port.into())),
        ..SocketAddress::default()
    };
    let config = Any { type_url: Echo::type_url(), value: Echo::default().encode_to_vec() };
    let filter = Filter { name: "echo".to_owned(), config_type: Some(ConfigType::TypedConfig(config)) };
    let listener = Listener {
        name: "echo".to_owned(),
        address: Some(Address { address: Some(address::Address::SocketAddress(address)) }),
        filter_chains: vec![FilterChain { filters: vec![filter], ..FilterChain::default() }],
        ..Listener::default()
    };
    let resource = Arc::new(Resource::new("echo".into(), &listener, Vec::new()));
    let mut snapshot = Snapshot::default();
    snapshot.replace(ResourceType::Listener, Arc::new([("echo".into(), resource)].into()));
    snapshot
}

async fn round_trip(stream: &mut TcpStream) -> std::io::Result<[u8; 2]> {
    stream.write_all(b"hi").await?;
    let mut reply = [0; 2];
    stream.read_exact(&mut reply).await?;
    Ok(reply)
}

/// Envoy itself accepts the bootstrap, whatever the options.
#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_the_bootstrap() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let paths = Paths::new(folder.path());
    let mut options = Options::new("test", "tests", folder.path().join("discovery.sock"));
    options.runtime.insert("overload.something".to_owned(), 7.into());
    fs::write(paths.bootstrap(), options.bootstrap(&paths).json().to_string()).unwrap();
    let mut command = Command::new(program);
    command.args(["--mode", "validate", "--log-level", "error", "-c"]).arg(paths.bootstrap());
    let validated = command.stdin(Stdio::null()).output().unwrap();
    assert!(validated.status.success(), "{}", String::from_utf8_lossy(&validated.stderr));
}

/// A pod's bootstrap has a remote controller and loads its certificate from files.
#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_the_bootstrap_of_a_pod() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let issued = CertificateAuthority::new(SystemTime::now())
        .unwrap()
        .for_fleet("edge/web", None, SystemTime::now())
        .unwrap();
    for (file, text) in
        [("tls.crt", &issued.chain), ("tls.key", &issued.key), ("ca.crt", &issued.authorities)]
    {
        fs::write(folder.path().join(file), text).unwrap();
    }
    for host in ["portcullis.portcullis.svc", "192.0.2.1"] {
        let remote = RemoteDiscovery {
            host: host.to_owned(),
            port: 18_000,
            certificates: folder.path().to_owned(),
            files: folder.path().to_owned(),
        };
        for (file, json) in remote.files() {
            fs::write(remote.files.join(file), json.to_string()).unwrap();
        }
        let bootstrap = Bootstrap {
            node: None,
            admin: folder.path().join("admin.sock"),
            discovery: Discovery::Certified(remote),
            max_connections: 1,
            observed_at: Some(([0, 0, 0, 0], 19_001).into()),
            metrics: Metrics::default(),
            runtime: serde_json::Map::new(),
        };
        let file = folder.path().join("bootstrap.json");
        fs::write(&file, bootstrap.json().to_string()).unwrap();
        let mut command = Command::new(&program);
        command.args(["--mode", "validate", "--log-level", "error", "--service-node", "a"]);
        command.args(["--service-cluster", "edge/web", "-c"]).arg(&file);
        let validated = command.stdin(Stdio::null()).output().unwrap();
        assert!(validated.status.success(), "{}", String::from_utf8_lossy(&validated.stderr));
    }
}

/// Without a controller it never becomes ready.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn is_ready_once_it_serves() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let fixture = fixture();
    let without_controller = Options::new("test", "tests", "/nowhere/discovery.sock");
    let waiting = Envoy::start(&program, without_controller).await.unwrap();
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    assert_eq!(envoy.version().to_string(), portcullis_envoy::VERSION);
    timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap();
    let mut client = TcpStream::connect(("127.0.0.1", fixture.port)).await.unwrap();
    assert_eq!(round_trip(&mut client).await.unwrap(), *b"hi");
    assert_eq!(*waiting.state().borrow(), State::Starting);
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn its_directory_is_private_and_deleted_on_shutdown() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let fixture = fixture();
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap();
    let folder = envoy.admin().socket().parent().unwrap().to_owned();
    assert_eq!(fs::metadata(&folder).unwrap().permissions().mode() & 0o777, 0o700);
    envoy.drain(ShutdownTimeouts { at_least: Duration::ZERO, at_most: Duration::ZERO }).await;
    assert!(!folder.exists());
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn is_restarted_after_it_exits() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let fixture = fixture();
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap();
    let mut state = envoy.state();
    let _ = envoy.admin().post("/quitquitquit").await; // it may exit before responding
    let died = timeout(TIMEOUT, state.wait_for(|state| matches!(state, State::Died { .. }))).await.unwrap();
    assert!(matches!(&*died.unwrap(), State::Died { reason } if reason.contains("exit status: 0")));
    timeout(TIMEOUT, state.wait_for(|state| *state == State::Ready)).await.unwrap().unwrap();
    let mut client = TcpStream::connect(("127.0.0.1", fixture.port)).await.unwrap();
    assert_eq!(round_trip(&mut client).await.unwrap(), *b"hi");
}

/// Here the error is an unknown argument.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn its_last_errors_are_reported() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let mut fixture = fixture();
    fixture.options.extra_args.push("--no-such-option".to_owned());
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    let error = timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap_err().to_string();
    assert!(error.starts_with("Envoy exited: exit status: 1; "), "{error}");
    assert!(error.contains("--no-such-option"), "{error}");
}

/// A draining Envoy lets a connection finish, and then exits.
#[tokio::test]
#[ignore = "needs Envoy"]
async fn draining_lets_connections_finish() {
    let Some(program) = portcullis_envoy::for_test() else { return };
    let fixture = fixture();
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap();
    let mut state = envoy.state();
    let mut client = TcpStream::connect(("127.0.0.1", fixture.port)).await.unwrap();
    round_trip(&mut client).await.unwrap();
    let timeouts = ShutdownTimeouts { at_least: Duration::from_millis(200), at_most: TIMEOUT * 10 };
    let draining = tokio::spawn(envoy.drain(timeouts));
    timeout(TIMEOUT, state.wait_for(|state| *state == State::Draining)).await.unwrap().unwrap();
    tokio::time::sleep(timeouts.at_least * 2).await;
    assert_eq!(round_trip(&mut client).await.unwrap(), *b"hi");
    assert!(!draining.is_finished());
    drop(client);
    timeout(TIMEOUT, draining).await.unwrap().unwrap();
    assert_eq!(*state.borrow(), State::Ended);
}

#[tokio::test]
#[ignore = "needs Envoy"]
async fn draining_waits_for_a_stalled_envoy_until_the_maximum_drain_time() {
    /// Longer than the timeout of other requests to the admin endpoint.
    const STALL: Duration = Duration::from_secs(6);
    let Some(program) = portcullis_envoy::for_test() else { return };
    let fixture = fixture();
    let envoy = Envoy::start(&program, fixture.options).await.unwrap();
    timeout(TIMEOUT, envoy.ready()).await.unwrap().unwrap();
    let mut client = TcpStream::connect(("127.0.0.1", fixture.port)).await.unwrap();
    round_trip(&mut client).await.unwrap();
    let admin = envoy.admin();
    let peer = UnixStream::connect(admin.socket()).await.unwrap().peer_cred().unwrap();
    let pid = Pid::from_raw(peer.pid().unwrap()).unwrap();
    let drain_within = |at_most| admin.drain(ShutdownTimeouts { at_least: Duration::ZERO, at_most });

    kill_process(pid, Signal::STOP).unwrap();
    let mut long_drain = Box::pin(drain_within(TIMEOUT * 10));
    let short_drain = drain_within(Duration::from_secs(1));
    let (long, short) = tokio::join!(timeout(STALL, &mut long_drain), timeout(TIMEOUT, short_drain));
    assert!(long.is_err(), "the drain ended with a connection open");
    assert_eq!(short, Ok(()));

    kill_process(pid, Signal::CONT).unwrap();
    assert_eq!(round_trip(&mut client).await.unwrap(), *b"hi");
    drop(client);
    assert_eq!(timeout(TIMEOUT, long_drain).await, Ok(()));
}

#[tokio::test]
async fn other_programs_and_old_versions_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let old = folder.path().join("envoy");
    let script = "#!/bin/sh\necho 'envoy  version: abc/1.37.4/Clean/RELEASE/BoringSSL'\n";
    fs::write(&old, script).unwrap();
    fs::set_permissions(&old, fs::Permissions::from_mode(0o700)).unwrap();
    let start = async |program: PathBuf| {
        let started = Envoy::start(&program, Options::new("test", "tests", "/nowhere")).await;
        started.expect_err("expected the start to fail")
    };
    let too_old = start(old.clone()).await;
    assert_eq!(
        too_old.to_string(),
        format!("{} is Envoy 1.37.4, and 1.40.0 or later is needed", old.display())
    );
    assert!(matches!(start("/bin/true".into()).await, HostError::NoEnvoy { .. }));
    assert!(matches!(start("/nowhere/envoy".into()).await, HostError::Run { .. }));
}
