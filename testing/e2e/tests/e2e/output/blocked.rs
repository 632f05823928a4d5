//! A blocked log output stops no request, reload, health check or shutdown.

use std::fs::File;
use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Write};
use std::process::Command;
use std::sync::mpsc::channel;
use std::time::Duration;

use portcullis_e2e::{Backend, configured_gateway, manifests, ports};
use portcullis_testkit::wait_for;
use serde_json::Value;

use crate::output::process::{Process, access_log, get};

const ACCESS_LOG_LOST: &str = "portcullis_access_log_lost_total";
const LOG_LOST: &str = "portcullis_log_lost_total";
const PATHS: &str = "{type: Text, text: '%REQ(:PATH)%'}";

/// A pipe of Linux's default size, full of empty lines.
fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(&vec![b'\n'; 64 << 10]).unwrap();
    (reader, writer)
}

/// Checks that a new route is served, the process is ready, and it exits on SIGTERM.
fn assert_reloads_and_exits(process: &mut Process, resources: &str, port: u16) {
    let backend = Backend::named("new");
    process.signal("-HUP");
    process.reload(&(resources.to_owned() + &manifests::prefix("new", "/new", backend.address.port())));
    wait_for("the reload", || (get(port, "/new", "").text() == "new").then_some(()));
    process.wait_for("/readyz");
    process.terminate();
}

#[test]
fn full_pipes_as_standard_output_and_error_stop_nothing() {
    let port = ports::free();
    let ((_unread, stdout), (_unread_too, stderr)) = (full_pipe(), full_pipe());
    let resources = manifests::served(port);
    let mut process = Process::run(&resources, &["--echo", "--access-log", "text"], |command| {
        command.stdout(stdout).stderr(stderr);
    });
    assert_eq!(get(port, "/", "").status, 200);
    assert_reloads_and_exits(&mut process, &resources, port);
}

#[test]
fn a_proxy_without_a_controller_ends_though_its_log_is_a_full_pipe() {
    let (_unread, stderr) = full_pipe();
    let controller = format!("127.0.0.1:{}", ports::free());
    let arguments = ["proxy", "--controller", &controller, "--cluster", "c", "--node-id", "n"];
    let arguments = [&arguments[..], &["--state-dir", ".", "--certificates", "."]].concat();
    let mut process = Process::start(&arguments, "", |command| {
        command.stderr(stderr);
    });
    process.wait_for("/livez");
    process.terminate();
}

#[test]
fn a_log_on_a_full_disk_counts_its_losses() {
    let port = ports::free();
    let resources = manifests::served(port);
    let mut process = Process::run(&resources, &["--echo"], |command| {
        command.stderr(File::options().write(true).open("/dev/full").unwrap());
    });
    wait_for("a loss", || (process.metric(LOG_LOST) > 0).then_some(()));
    assert_reloads_and_exits(&mut process, &resources, port);
}

#[test]
fn a_log_that_overflowed_reports_it_when_it_is_read_again() {
    let (port, (reader, stderr)) = (ports::free(), full_pipe());
    let options = ["--limit", "failure-log-interval=0s"];
    let process = Process::run(&manifests::served(port), &options, |command| {
        command.stderr(stderr);
    });
    let mut connection = portcullis_e2e::http::Connection::open(crate::output::process::local(port)).unwrap();
    // Each request logs a line of more than 100 bytes, and the queue holds 4 MiB.
    for _ in 0..42 {
        if process.metric(LOG_LOST) == 0 {
            (0..1000).for_each(|_| assert_eq!(connection.get("a.test", "/").unwrap().status, 503));
        }
    }
    let lost = process.metric(LOG_LOST);
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut lines = BufReader::new(reader).lines().map_while(Result::ok);
        sender.send(lines.find(|line| line.contains("log lines were lost")))
    });
    let report = receiver.recv_timeout(Duration::from_secs(60)).unwrap().unwrap();
    assert!(
        report.ends_with(&format!("path=/dev/stderr lost={lost} cause=\"the queue is full\"")),
        "{report}"
    );
}

#[test]
fn an_access_log_on_a_full_disk_counts_and_logs_its_losses() {
    let port = ports::free();
    let resources = manifests::served(port);
    let mut process = Process::run(&resources, &["--echo", "--access-log", "text=/dev/full"], |_| {});
    (0..7).for_each(|_| assert_eq!(get(port, "/", "").status, 200));
    wait_for("seven losses", || (process.metric(ACCESS_LOG_LOST) == 7).then_some(()));
    process.wait_for_log("access log lines were lost path=/dev/full");
    process.wait_for_log("No space left on device");
    assert_reloads_and_exits(&mut process, &resources, port);
}

#[test]
fn an_access_log_that_is_not_read_queues_no_more_than_its_limit() {
    let (port, (_unread, stdout)) = (ports::free(), full_pipe());
    let resources = manifests::served(port);
    let mut process = Process::run(&resources, &["--echo", "--access-log", "json"], |command| {
        command.stdout(stdout);
    });
    let agent = format!("User-Agent: {}\r\n", "x".repeat(60_000));
    (0..400).for_each(|_| assert_eq!(get(port, "/", &agent).status, 200));
    // The queue holds 16 MiB, and each line has a 60,000-byte User-Agent.
    let most_queued = (16 << 20) / 60_000;
    wait_for("the losses", || (process.metric(ACCESS_LOG_LOST) >= 400 - most_queued).then_some(()));
    process.wait_for_log("access log lines were lost path=/dev/stdout lost=1 cause=\"the queue is full\"");
    assert_reloads_and_exits(&mut process, &resources, port);
}

#[test]
fn a_fifo_without_a_reader_stops_nothing() {
    let port = ports::free();
    let resources = configured_gateway::gateway_manifests(&access_log(PATHS, "configured"), port);
    let mut process = Process::run(&resources, &["--echo", "--access-log", "text=own"], |command| {
        let folder = command.get_current_dir().unwrap();
        let made = Command::new("mkfifo").args(["configured", "own"]).current_dir(folder).status();
        assert!(made.unwrap().success());
    });
    assert_eq!(get(port, "/x", "").status, 200);
    wait_for("a loss in each log", || (process.metric(ACCESS_LOG_LOST) == 2).then_some(()));
    process.wait_for_log("path=configured lost=1 cause=\"the FIFO has no reader\"");
    assert_reloads_and_exits(&mut process, &resources, port);
}

#[test]
fn json_logs_on_the_standard_streams_are_only_json() {
    for (settings, option) in [("{}", &["--access-log", "json"][..]), ("{telemetry: {accessLog: {}}}", &[])] {
        let port = ports::free();
        let options = [&["--echo", "--log", "info", "--log-format", "json"], option].concat();
        let mut process =
            Process::run(&configured_gateway::gateway_manifests(settings, port), &options, |_| {});
        assert_eq!(get(port, "/x", "").status, 200);
        process.terminate();
        let [stdout, stderr] = ["stdout", "stderr"].map(|name| process.read(name));
        for line in stdout.lines().chain(stderr.lines()) {
            assert!(serde_json::from_str::<Value>(line).is_ok_and(|it| it.is_object()), "{line}");
        }
        assert_eq!(stdout.lines().count(), 1, "{stdout}");
        assert!(stderr.contains("Serving. Try:"), "{stderr}");
    }
}
