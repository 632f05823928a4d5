//! The fallbacks for Linux-only calls. `PORTCULLIS_PROGRAM` must name a binary with the `portable` feature, as in
//! `cargo xtask test --all`. Where `/proc` shows it, a test also checks that the Linux call was not used.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::collections::HashSet;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use portcullis_e2e::{Portcullis, http, manifests, ports, program};
use portcullis_testkit::{backend, wait_for};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

fn at(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn directory_with(manifests: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("all.yaml"), manifests).unwrap();
    directory
}

/// A `TCP` or `UDP` listener with a route to a loopback port.
fn l4(protocol: &str, port: u16, backend: u16) -> String {
    let gateway = manifests::gateway(&format!("{{name: l4, protocol: {protocol}, port: {port}}}"));
    let route = manifests::ROUTE.replace("HTTP", protocol);
    let service =
        manifests::service("a", backend).replace("{port:", &format!("{{protocol: {protocol}, port:"));
    gateway + &route + &service
}

/// How many descriptors of the process have this in their name.
fn descriptors(running: &Portcullis, kind: &str) -> usize {
    let entries = fs::read_dir(format!("/proc/{}/fd", running.pid())).unwrap();
    let names = entries.filter_map(|entry| fs::read_link(entry.unwrap().path()).ok());
    names.filter(|name| name.to_string_lossy().contains(kind)).count()
}

#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn a_tunnel_relays_bulk_data_without_splice() {
    let echo = backend::spawn(|stream| drop(io::copy(&mut &stream, &mut &stream)));
    let port = ports::free();
    let directory = directory_with(&l4("TCP", port, echo.port()));
    let running = Portcullis::run(directory.path(), ["--workers", "2"]);
    let pipes = descriptors(&running, "pipe:");

    let sent: Vec<u8> = (0..2_000_000_u32).flat_map(u32::to_be_bytes).collect();
    let client = TcpStream::connect(at(port)).unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut received = Vec::new();
    thread::scope(|scope| {
        scope.spawn(|| (&client).write_all(&sent).and_then(|()| client.shutdown(Shutdown::Write)).unwrap());
        (&client).read_to_end(&mut received).unwrap();
    });
    assert!(received == sent, "{} of {} bytes", received.len(), sent.len());
    assert_eq!(descriptors(&running, "pipe:"), pipes, "splice opens a pipe");
}

/// Bursts of equal datagrams are what enables GRO on Linux.
#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn bursts_of_datagrams_are_forwarded_without_gro_and_gso() {
    let [backend, client] = [(); 2].map(|()| UdpSocket::bind(at(0)).unwrap());
    let port = ports::free();
    let directory = directory_with(&l4("UDP", port, backend.local_addr().unwrap().port()));
    let _running = Portcullis::run(directory.path(), ["--workers", "2"]);
    let burst = |from: &UdpSocket, address: SocketAddr, to: &UdpSocket| {
        to.set_read_timeout(Some(TIMEOUT)).unwrap();
        for number in 0..8 {
            from.send_to(&[number; 1000], address).unwrap();
        }
        let mut buffer = [0; 2000];
        let senders = (0..8).map(|number| {
            let (length, sender) = to.recv_from(&mut buffer).unwrap();
            assert_eq!(buffer[..length], [number; 1000]);
            sender
        });
        senders.collect::<Vec<_>>()
    };
    for _ in 0..10 {
        let flow = burst(&client, at(port), &backend)[0];
        assert_eq!(burst(&backend, flow, &client), [at(port); 8]);
    }
}

#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn workers_share_one_listening_socket() {
    let port = ports::free();
    let directory = directory_with(&manifests::served(port));
    let _running = Portcullis::run(directory.path(), ["--echo", "--workers", "3"]);
    for _ in 0..10 {
        assert_eq!(http::get(at(port), "a", "/").unwrap().status, 200);
    }
    // The table may repeat a line while it changes. 0A is the state LISTEN, and the tenth column the inode.
    let (table, listening) =
        (fs::read_to_string("/proc/net/tcp").unwrap(), format!(":{port:04X} 00000000:0000 0A"));
    let inodes =
        table.lines().filter(|line| line.contains(&listening)).map(|line| line.split_whitespace().nth(9));
    assert_eq!(inodes.collect::<HashSet<_>>().len(), 1);
}

#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn a_file_that_is_edited_in_place_is_reloaded_without_inotify_or_a_warning() {
    let port = ports::free();
    let directory = directory_with(&manifests::http(port));
    let (file, log) = (directory.path().join("all.yaml"), directory.path().join("log"));
    let mut running =
        Portcullis::begin(&log, ["run", file.to_str().unwrap(), "--echo", "--bind", "127.0.0.1"]);
    running.wait_until_ready();
    let status = || http::get(at(port), "a", "/").ok().map(|response| response.status);
    assert_eq!(status(), Some(500), "the Service is missing");
    fs::OpenOptions::new()
        .append(true)
        .open(&file)
        .unwrap()
        .write_all(manifests::SERVICE.as_bytes())
        .unwrap();
    wait_for("the Service is served", || status() == Some(200));
    assert_eq!(descriptors(&running, "inotify"), 0);
    let log = fs::read_to_string(log).unwrap();
    assert!(!log.contains("PC0108"), "{log}");
}

/// The process IDs and names of a process's children.
fn children(parent: u32) -> Vec<(u32, String)> {
    let ps = Command::new("ps").args(["-o", "pid=,comm=", "--ppid", &parent.to_string()]).output().unwrap();
    let child =
        |line: &str| line.trim().split_once(' ').map(|(pid, name)| (pid.parse().unwrap(), name.to_owned()));
    String::from_utf8(ps.stdout).unwrap().lines().filter_map(child).collect()
}

/// Whether a process is gone or a zombie.
fn has_exited(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).map_or(true, |stat| stat.contains(") Z "))
}

#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn a_watchdog_stops_envoy_when_portcullis_is_killed() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let directory = directory_with(&manifests::served(ports::free()));
    let running = Portcullis::run(directory.path(), ["--echo", "--envoy", envoy.to_str().unwrap()]);
    let [(envoy, _)] = children(running.pid())[..] else { panic!("Envoy is the only child") };
    let [(watchdog, name)] = &children(envoy)[..] else { panic!("the watchdog is Envoy's only child") };
    assert_eq!(name, "sh");
    drop(running);
    wait_for("Envoy and the watchdog exit", || has_exited(envoy) && has_exited(*watchdog));
}

#[test]
#[ignore = "needs a binary with the `portable` feature"]
fn the_watchdog_exits_with_its_program() {
    let parent = std::process::id().to_string();
    let mut launch = Command::new(program::binary());
    let mut cat = launch.args(["launch", &parent, "cat"]).stdin(Stdio::piped()).spawn().unwrap();
    let watchdog = wait_for("the watchdog starts", || children(cat.id()).pop()).0;
    assert_eq!(cat.wait().unwrap().code(), Some(0), "`wait` closes the input");
    wait_for("the watchdog exits", || has_exited(watchdog));
}
